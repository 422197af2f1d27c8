/* command.c - the table of commands, and the other words that people use for them. */
#include "cli/command.h"

#include <stddef.h>
#include <string.h>

#include "base/nearest.h"
#include "base/text.h"

const struct command command_rows[] = {
    {"acquire", FOR_ACQUIRE, "[OPTION...] NAME", 1, 1, "acquire a lock and print its token",
     "Waits for ever unless -n or -w is given. The lock stays held when vlock ends: it is released "
     "by 'vlock release', or expires with its time to live. With --keep-alive a background process "
     "renews the lock until it is released or process PID ends.",
     "vlock acquire -t 10m --token-file deploy.token deploy", cmd_acquire},
    {"release", FOR_RELEASE, "[OPTION...] NAME", 1, 1, "release a lock",
     "Needs the token. Removes the token file.", "vlock release --token-file deploy.token deploy",
     cmd_release},
    {"extend", FOR_EXTEND, "[OPTION...] NAME DUR", 2, 2, "add DUR to a lock's time to live",
     "Needs the token. A lock that never expires cannot be extended (65).",
     "vlock extend --token-file deploy.token deploy 5m", cmd_extend},
    {"reacquire", FOR_REACQUIRE, "[OPTION...] NAME", 1, 1,
     "set a lock's time to live back to the full",
     "Needs the token. The time to live is that of -t, else the token file's, else VLOCK_TTL's.",
     "vlock reacquire --token-file deploy.token deploy", cmd_reacquire},
    {"owned", FOR_OWNED, "[OPTION...] NAME", 1, 1,
     "exit 0 if the lock is held with our token, else 1", "Without a token the answer is 1.",
     "vlock owned --token-file deploy.token deploy || exit", cmd_owned},
    {"locked", FOR_LOCKED, "[OPTION...] NAME", 1, 1, "exit 0 if anybody holds the lock, else 1", "",
     "vlock locked deploy && echo 'a deployment is running'", cmd_locked},
    {"run", FOR_RUN, "[OPTION...] [NAME] [--] CMD [ARG...]", 0, 1,
     "run a command while holding a lock",
     "Options come before NAME. If NAME is left out, write the --: VLOCK_NAME names the lock. "
     "vlock renews the lease until CMD ends, then stops what CMD left in the background, releases "
     "the lock, and returns CMD's own status. If the lock cannot be renewed, vlock stops CMD and "
     "all that it started before the lease ends. If the lock is taken away, it stops them at once. "
     "Then it returns 79. With -l it takes several locks, with --slots or -s it is one of several "
     "holders.",
     "vlock run -w 5m deploy -- make deploy", cmd_run},
    {"status", FOR_STATUS, "[OPTION...] NAME", 1, 1, "show who holds a lock and who waits for it",
     "Shows the holder, since when, the time to live, the fence, the note, the waiters in order, "
     "the store, and how the last run has ended. Exits 0 also if the lock is free.",
     "vlock status deploy", cmd_status},
    {"list", FOR_LIST, "[OPTION...] [PATTERN]", 0, 1, "show the locks that are held or waited for",
     "PATTERN is for NAME, as in a shell: *, ?, [a-z]. Looks at all keys of a server, in steps of "
     "about a millisecond. Exits 0 also if there is none. With --late, exits 1 if a job is "
     "overdue.",
     "vlock list 'deploy*'", cmd_list},
    {"wait", FOR_WAIT, "[OPTION...] NAME", 1, 1, "wait until a lock is free, without acquiring it",
     "Waits for ever unless -n or -w is given: then 75 if the lock is still held. As soon as vlock "
     "has seen the lock free, somebody else may acquire it.",
     "vlock wait -w 10m deploy", cmd_wait},
    {"session", FOR_SESSION, "[OPTION...]", 0, 0, "hold many locks through one pipe, for a program",
     "Reads requests from stdin, one a line: 'ID acquire [OPTION...] NAME', 'ID release NAME' and "
     "so on. Writes a line for each answer and event. Renews the locks, and releases all of them "
     "when stdin ends. See vlock-session(1).",
     "echo '1 acquire deploy' | vlock session", cmd_session},
    {"break", FOR_BREAK, "[OPTION...] NAME", 1, 1, "take a lock from its holder",
     "Shows the holder and asks you to confirm, then hands the lock to the first waiter. The old "
     "command may still run when the next one starts: 'vlock stop' avoids that. If several hold "
     "the lock, --fence N chooses one. With --yes or --fence N it does not ask; without a terminal "
     "it needs one of them.",
     "vlock break --yes deploy", cmd_break},
    {"stop", FOR_STOP, "[OPTION...] NAME", 1, 1, "stop a lock's holder, then hand the lock on",
     "Shows the holder and asks you to confirm. The holder loses the lock at once, but nobody else "
     "gets it until a 'vlock run' has stopped its command, or else until the lease ends. Waits for "
     "that; if -w ends first, the status is 75 and the stop goes on. If several hold the lock, "
     "--fence N chooses one. With --yes or --fence N it does not ask; without a terminal it needs "
     "one of them.",
     "vlock stop --yes --note 'it hangs' deploy", cmd_stop},
    {"forget", FOR_FORGET, "[OPTION...] NAME", 1, 1, "remove what is known of a lock's runs",
     "Removes the last run, the skips, the last success, and the serial. So a job that is done "
     "runs again. Holders, "
     "waiters and the fence stay. Shows all that and asks, as break does; without a terminal --yes "
     "is needed.",
     "vlock forget --yes deploy", cmd_forget},
    {"doctor", FOR_DOCTOR, "[OPTION...]", 0, 0, "check whether the store is fit for locks",
     "Says what is wrong, why that matters, and what to do. Tries a lock of its own, and changes "
     "nothing else. Exits 0 if all is well, 1 if there are warnings, else with the status of the "
     "first error.",
     "vlock doctor", cmd_doctor},
    {"repair", FOR_REPAIR, "[OPTION...]", 0, 0,
     "copy locks to the members of a quorum that lack them",
     "Run it before and after you replace a member. It is safe while clients run: it changes no "
     "holder, and shortens no lease. Exits 0 if every member has all that was written before it "
     "began. With a member down it still repairs the others, and exits 69.",
     "vlock repair", cmd_repair},
    {"config", FOR_CONFIG, "[OPTION...]", 0, 0, "show the settings, and where each comes from",
     "They come from the command line, from variables, and from configuration files: see "
     "vlock.conf(5). Passwords are not shown.",
     "vlock config", cmd_config},
    {"help", FOR_HELP, "[OPTION...] [COMMAND]", 0, 1, "explain vlock or one of its commands",
     "Other subjects: exit (the exit statuses), store (URLs, options of the store and TLS), "
     "formats (NAME, DUR, what acquire prints).",
     "vlock help run", cmd_help},
    {"completion", FOR_COMPLETION, "[OPTION...] bash|zsh|fish", 1, 1,
     "print a completion script for a shell",
     "Packages install these scripts. Without one, a shell reads them as in the example.",
     ". <(vlock completion bash)", cmd_completion},
    {"version", FOR_VERSION, "[OPTION...]", 0, 0, "print the version of vlock",
     "With -v also what it was built from. --version does the same.", "vlock version -v",
     cmd_version},
};

const unsigned command_count = sizeof command_rows / sizeof *command_rows;

const char *const help_topics[TOPICS] =
    {[TOPIC_EXIT] = "exit", [TOPIC_STORE] = "store", [TOPIC_FORMATS] = "formats"};

const struct command *command_find(const char *name) {
    for (unsigned i = 0; i < command_count; i++)
        if (strcmp(command_rows[i].name, name) == 0)
            return &command_rows[i];
    return NULL;
}

/* Returns the command that other tools, or people, call `word`; NULL if there is none. */
static const char *synonym(const char *word) {
    static const struct {
        const char *word, *command;
    } synonyms[] = {
        {"lock", "acquire"},   {"unlock", "release"},     {"exec", "run"},
        {"do", "run"},         {"with", "run"},           {"info", "status"},
        {"show", "status"},    {"who", "status"},         {"ls", "list"},
        {"locks", "list"},     {"force-unlock", "break"}, {"steal", "break"},
        {"held", "locked"},    {"kill", "stop"},          {"renew", "extend"},
        {"refresh", "extend"}, {"cancel", "stop"},        {"clear", "forget"},
    };

    for (size_t i = 0; i < sizeof synonyms / sizeof *synonyms; i++)
        if (strcmp(synonyms[i].word, word) == 0)
            return synonyms[i].command;
    return NULL;
}

enum outcome command_unknown(const char *name, struct error *why) {
    struct nearest nearest = {.typed = name, .length = strlen(name), .best = synonym(name)};

    if (text_is_url(name)) /* it may hold a password */
        return error_set(why, FAILED, EXIT_USAGE,
                         "a URL is not a command: use vlock -u URL COMMAND, see 'vlock help'");
    if (*name == '/') /* as in flock FILE CMD */
        return error_set(
            why, FAILED, EXIT_USAGE,
            "unknown command '%s': vlock locks names, not files: use vlock run NAME -- CMD", name);
    for (unsigned i = 0; i < command_count && !synonym(name); i++)
        nearest_try(&nearest, command_rows[i].name);
    if (nearest.best)
        return error_set(why, FAILED, EXIT_USAGE, "unknown command '%s': did you mean '%s'?", name,
                         nearest.best);
    return error_set(why, FAILED, EXIT_USAGE, "unknown command '%s': see 'vlock help'", name);
}
