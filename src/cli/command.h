/* command.h - the commands: their names, operands and help, and their functions.
 *
 * The table only describes the commands, so any of them may read it. main.c calls their functions.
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
    /* The rest of its help, which is wrapped when it is printed. An empty line ends a paragraph,
     * and -h shows only the first paragraph. */
    const char *text;
    const char *example; /* a command line */
};

extern const struct command command_rows[]; /* COMMAND_COUNT rows */

/* The topics of `vlock help` that are not commands. */
enum help_topic { TOPIC_EXIT, TOPIC_STORE, TOPIC_FORMATS, TOPICS };

extern const char *const help_topics[TOPICS];

/* Returns the command called `name`, or NULL. */
const struct command *command_find(const char *name);

/* Sets `why` to an "unknown command" error that suggests what the user probably meant. Always
 * returns FAILED/64. */
enum outcome command_unknown(const char *name, struct error *why);

/* Returns true if command_unknown() knows what `name` stands for, such as a synonym or a URL. */
bool command_has_advice(const char *name);

/* Prints the overview of commands on stderr, when vlock is run without arguments. Returns the exit
 * status. */
int help_print_overview(void);

/* Runs a command whose options and operands have been checked, and returns its exit status. */
typedef int command_fn(const struct options *options, const struct startup_state *found);

command_fn cmd_acquire, cmd_release, cmd_extend, cmd_reacquire, cmd_owned, cmd_locked, cmd_run,
    cmd_script, cmd_status, cmd_history, cmd_queue, cmd_list, cmd_wait, cmd_session, cmd_break,
    cmd_stop, cmd_pause, cmd_resume, cmd_forget, cmd_doctor, cmd_repair, cmd_config, cmd_crontab,
    cmd_help, cmd_completion, cmd_version;

#endif
