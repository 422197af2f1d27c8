/* command.h - the commands: one table for dispatch, help and completion.
 *
 * src/cli is for the commands, one cmd_*.c each, and for what only they need.
 *
 * CONTRIBUTING.md says how to add a command. */
#ifndef VLOCK_CLI_COMMAND_H
#define VLOCK_CLI_COMMAND_H

#include <stdio.h>

#include "conf/options/options.h"
#include "proc/child/child.h"

struct command {
    const char *name;
    unsigned bit;                        /* FOR_... */
    const char *usage;                   /* what follows its name: "[OPTION...] NAME DUR" */
    unsigned min_operands, max_operands; /* how many operands it takes */
    const char *summary; /* one line, for completions and as the first sentence of its help */
    const char *text;    /* the other sentences of its help, wrapped when they are printed */
    const char *example; /* a command line */
    int (*run)(const struct options *options, const struct startup_state *found);
};

extern const struct command command_rows[];
extern const unsigned command_count;

/* The topics of `vlock help` that are not commands. */
enum help_topic { TOPIC_EXIT, TOPIC_STORE, TOPIC_FORMATS, TOPICS };

extern const char *const help_topics[TOPICS];

/* Returns the command called `name`, or NULL. */
const struct command *command_find(const char *name);

/* Sets `why` to an "unknown command" error that suggests what the user probably meant. Always
 * returns FAILED/64. */
enum outcome command_unknown(const char *name, struct error *why);

/* Prints the overview of commands on stderr, when vlock is run without arguments. Returns the exit
 * status. */
int help_print_overview(void);

int cmd_acquire(const struct options *options, const struct startup_state *found);
int cmd_release(const struct options *options, const struct startup_state *found);
int cmd_extend(const struct options *options, const struct startup_state *found);
int cmd_reacquire(const struct options *options, const struct startup_state *found);
int cmd_owned(const struct options *options, const struct startup_state *found);
int cmd_locked(const struct options *options, const struct startup_state *found);
int cmd_run(const struct options *options, const struct startup_state *found);
int cmd_script(const struct options *options, const struct startup_state *found);
int cmd_status(const struct options *options, const struct startup_state *found);
int cmd_list(const struct options *options, const struct startup_state *found);
int cmd_wait(const struct options *options, const struct startup_state *found);
int cmd_config(const struct options *options, const struct startup_state *found);
int cmd_doctor(const struct options *options, const struct startup_state *found);
int cmd_session(const struct options *options, const struct startup_state *found);
int cmd_break(const struct options *options, const struct startup_state *found);
int cmd_stop(const struct options *options, const struct startup_state *found);
int cmd_forget(const struct options *options, const struct startup_state *found);
int cmd_history(const struct options *options, const struct startup_state *found);
int cmd_pause(const struct options *options, const struct startup_state *found);
int cmd_resume(const struct options *options, const struct startup_state *found);
int cmd_repair(const struct options *options, const struct startup_state *found);
int cmd_crontab(const struct options *options, const struct startup_state *found);
int cmd_help(const struct options *options, const struct startup_state *found);
int cmd_completion(const struct options *options, const struct startup_state *found);
int cmd_version(const struct options *options, const struct startup_state *found);

#endif
