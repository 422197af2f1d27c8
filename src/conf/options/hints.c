/* hints.c - advice about unknown options. */
#include "conf/options/hints.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "base/duration.h"
#include "base/nearest.h"
#include "base/text.h"
#include "proc/child/child.h"

#define TAKES (FOR_ACQUIRE | FOR_RUN)
#define WAITS (TAKES | FOR_WAIT | FOR_PAUSE | LINE_ACQUIRE | LINE_WAIT)

enum { MAX_BUNDLED_LETTERS = 3 }; /* short options in one word, as in -xnq */

#define NO_PASSWORD \
    "never put a password on the command line: use --password-file or VLOCK_PASSWORD"

#define CRONTAB_IS_FILTER "it only converts text: crontab -l | vlock crontab >new"

/* This advice omits --yes on purpose: the hint may be a wrong guess, and without --yes, `vlock
 * stop` first says what it would do. */
#define END_HOLDER   "to end a holder that hangs: vlock stop NAME"
#define END_OR_BREAK END_HOLDER "; to free the lock of a dead one: vlock break NAME"

#define OWNER_IS_NOTE "to tell others who holds the lock: --note TEXT"

#define TIMEOUT_IS_TTL "for the time to live, which redis-py calls timeout: -t TTL"

#define NO_RETRY                                                                                  \
    "vlock itself never repeats a command, and --tries N only caps its failures; let cron try "   \
    "until it succeeds: 30 2-4 * * * vlock run -w 10m -E 0 --max-runtime 2h --once '30 2 * * *' " \
    "NAME -- CMD"

#define SEE_FLOCK "see docs/flock.md (FILES in 'man vlock')"

/* Options of other lock tools and of timeout(1), with advice on vlock's equivalent. A hint is
 * limited to the commands that accept what it advises. The first matching row is used. */
static const struct {
    const char *word;
    option_uses commands;
    const char *hint;
} hints[] = {
    {"timeout", FOR_RUN,
     "to bound the wait: -w DUR; CMD: --max-runtime DUR; one connection: --connect-timeout "
     "DUR; " TIMEOUT_IS_TTL},
    {"timeout", FOR_ACQUIRE | LINE_ACQUIRE, "to bound the wait: -w DUR; " TIMEOUT_IS_TTL},
    {"timeout", FOR_REACQUIRE | LINE_REACQUIRE, TIMEOUT_IS_TTL},
    {"timeout", FOR_EXTEND | LINE_EXTEND, "write the DUR after the name of the lock"},
    {"timeout", WAITS | FOR_STOP | FOR_RELEASE, "to bound the wait: -w DUR"},
    {"timeout", FOR_STORES, "to bound one connection: --connect-timeout DUR"},
    {"c", FOR_ACQUIRE, "to run a shell command: vlock run NAME -c 'COMMAND'"},
    {"command", FOR_ACQUIRE, "to run a shell command: vlock run NAME -c 'COMMAND'"},
    {"x", TAKES, "a lock is exclusive by default: leave it out"},
    {"exclusive", TAKES, "a lock is exclusive by default: leave it out"},
    {"e", TAKES, "a lock is exclusive by default: leave it out"},
    {"semaphore", TAKES, "for at most N holders: --slots N"},
    {"limit", TAKES, "for at most N holders: --slots N"},
    {"nb", WAITS, "use -n or --nonblock"},
    {"non-blocking", WAITS, "use -n or --nonblock"},
    {"nonblocking", WAITS, "use -n or --nonblock"},
    {"no-wait", WAITS, "use -n or --nonblock"},
    {"nowait", WAITS, "use -n or --nonblock"},
    {"block", WAITS, "vlock waits by default: leave it out"},
    {"blocking", WAITS, "vlock waits by default; to give up at once: -n"},
    {"no-blocking", WAITS, "use -n or --nonblock"},
    {"blocking-timeout", WAITS, "to bound the wait: -w DUR"},
    {"blocking_timeout", WAITS, "to bound the wait: -w DUR"},
    {"replace-ttl", FOR_EXTEND | LINE_EXTEND, "use --replace"},
    {"replace_ttl", FOR_EXTEND | LINE_EXTEND, "use --replace"},
    {"additional-time", FOR_EXTEND | LINE_EXTEND, "write the DUR after the name of the lock"},
    {"additional_time", FOR_EXTEND | LINE_EXTEND, "write the DUR after the name of the lock"},
    {"replace-ttl", FOR_NAMES, "to set the time that is left: vlock extend --replace NAME DUR"},
    {"sleep", WAITS,
     "a release wakes the next waiter, so there is no interval to set: leave it out"},
    {"local", FOR_STORES,
     "for this user's locks: -u local:; for those of several users: -u local:/DIR"},
    {"dir", FOR_STORES, "for a local store: -u local:/DIR"},
    {"j", FOR_STORES & ~FOR_CRONTAB, "use --json"},
    {"y", FOR_BREAK | FOR_STOP | FOR_FORGET | FOR_QUEUE, "use --yes"},
    {"f", FOR_FORGET, "use --yes"},
    {"f", FOR_BREAK | FOR_STOP, "for one grant only: --fence N; for whoever holds the lock: --yes"},
    {"unlock", FOR_ALL & ~FOR_RELEASE, "use vlock release"},
    {"o", FOR_RUN, "leave it out, or use --leave-children if CMD starts a daemon"},
    {"close", FOR_RUN, "leave it out, or use --leave-children if CMD starts a daemon"},
    {"F", FOR_RUN, "CMD runs under vlock, which renews the lease: leave it out"},
    {"k", FOR_RUN, "for the time from TERM to KILL: --kill-after DUR; for the lease: --ttl TTL"},
    {"preserve-status", FOR_RUN,
     "run returns CMD's status, but 124 after --max-runtime and 79 if the lock was lost: leave it "
     "out"},
    {"foreground", FOR_RUN, "CMD can use the terminal under vlock run as without it: leave it out"},
    {"f", FOR_RUN, "CMD can use the terminal under vlock run as without it: leave it out"},
    {"max-time", FOR_RUN, "use --max-runtime DUR"},
    {"reentrant", FOR_RUN, "use --reenter"},
    {"token-env", FOR_OWNERS,
     "put the token into VLOCK_TOKEN, as in VLOCK_TOKEN=$VAR before the command"},
    {"keepalive", FOR_ACQUIRE | FOR_SESSION, "use --keep-alive PID"},
    {"p", FOR_STORES, "put the port into the URL: -u valkey://host:port"},
    {"port", FOR_STORES, "put the port into the URL: -u valkey://host:port"},
    {"host", FOR_STORES, "put the host into the URL: -u valkey://host"},
    {"db", FOR_STORES, "put the database into the URL: -u valkey://host/7"},
    {"a", TAKES, NO_PASSWORD},
    {"pass", FOR_STORES, NO_PASSWORD},
    {"password", FOR_STORES, NO_PASSWORD},
    {"sentinel-password", FOR_STORES,
     "never put a password on the command line: use --sentinel-password-file or "
     "VLOCK_SENTINEL_PASSWORD"},
    {"sentinel", FOR_STORES, "use -u valkey+sentinel://host,host,host/SERVICE"},
    {"cluster", FOR_STORES, "use -u valkey+cluster://host,host"},
    {"force", FOR_BREAK | FOR_STOP | FOR_FORGET | FOR_QUEUE, "use --yes"},
    {"n", FOR_STOP, "to return at once: -w 0"},
    {"nonblock", FOR_STOP, "to return at once: -w 0"},
    {"preempt", FOR_ACQUIRE, "only vlock run has it; to drop older waiters, use --latest"},
    {"once", FOR_ACQUIRE, "only a run has a result: vlock run --once '0 4 * * *' NAME -- CMD"},
    {"take", FOR_ACQUIRE,
     "only a run takes several slots: vlock run --slots N --take K NAME -- CMD"},
    {"retry", FOR_RUN, NO_RETRY},
    {"retries", FOR_RUN, NO_RETRY},
    {"every", FOR_RUN, "for one success in each period: --once '0 4 * * *'"},
    {"daily", FOR_RUN, "use --once day"},
    {"force", FOR_RUN, "to run a job that is done, leave out --once; " END_HOLDER},
    {"force", FOR_NAMES, END_OR_BREAK},
    {"f", FOR_RELEASE, END_OR_BREAK},
    {"owner", FOR_ACQUIRE, OWNER_IS_NOTE},
    {"owner", FOR_RUN, OWNER_IS_NOTE "; to use a lock that you have acquired: vlock run --owned"},
    {"t", FOR_WAIT | FOR_STOP | LINE_WAIT, "to bound the wait: -w DUR"},
    {"t", FOR_EXTEND | LINE_EXTEND, "write the DUR after the name of the lock"},
    {"ttl", FOR_EXTEND | LINE_EXTEND, "write the DUR after the name of the lock"},
    {"t", FOR_RELEASE | FOR_OWNED, "pass the token in VLOCK_TOKEN, or with --token"},
    {"t", FOR_PAUSE, "use --for DUR"},
    {"ttl", FOR_PAUSE, "use --for DUR"},
    {"until", FOR_PAUSE, "use --for DUR"},
    {"for", FOR_ACQUIRE, "for how long the lock lasts: -t DUR"},
    {"reason", TAKES | FOR_PAUSE | FOR_RESUME | FOR_BREAK | FOR_STOP, "use --note TEXT"},
    {"message", TAKES | FOR_PAUSE | FOR_RESUME | FOR_BREAK | FOR_STOP, "use --note TEXT"},
    {"pause-on-failure", FOR_ACQUIRE | FOR_RELEASE,
     "use 'vlock acquire --pause-unless-done DUR', or after a failure 'vlock release --pause DUR'"},
    {"keep-on-failure", FOR_RUN, "use --pause-unless-done DUR"},
    {"slot", TAKES,
     "vlock chooses the slot; for a certain device, give each a lock of its own: --any a,b,c "
     "takes one that is free, and vlock pause takes one out"},
    {"secure", FOR_STORES, "use -u valkeys://host: see 'vlock help store'"},
    {"server", FOR_STORES, "put the host into the URL: -u valkey://host"},
    {"priority", TAKES | FOR_SCRIPT | LINE_ACQUIRE,
     "waiters get the lock in the order of their arrival; to put one first while it waits: vlock "
     "queue --promote HOST:PID NAME"},
    {"priority", FOR_QUEUE, "use --promote HOST:PID"},
    {"cancel", FOR_QUEUE, "use --remove HOST:PID"},
    {"skip", TAKES, "to give up if the lock is held: -n"},
    {"min-runtime", FOR_RUN, "to keep the lock for a minimum time: --hold-for DUR"},
    {"l", FOR_CRONTAB, CRONTAB_IS_FILTER},
    {"e", FOR_CRONTAB, CRONTAB_IS_FILTER},
    {"held", FOR_LIST, "list shows held locks by default: leave it out"},
    {"failed", FOR_STATUS | FOR_LIST, "to see what has failed: vlock history --failed"},
    {"metrics", FOR_LIST, "use --openmetrics"},
    {"o", FOR_STATUS | FOR_LIST, "for JSON: --json"},
    {"output", FOR_STATUS | FOR_LIST, "for JSON: --json"},
    {"export", FOR_ACQUIRE, "to print variables for eval: --format shell"},
    {"tls", FOR_STORES, "use -u valkeys://host"},
};

struct typed_option {
    const char *name; /* without dashes and value: "no-such", "Z" */
    size_t length;
    char display[64]; /* with its dashes: "--no-such", "-Z" */
};

/* Extracts the option's name from the argument `typed`: the short option `letter` or, if that is 0,
 * the whole word up to its value. The value is left out because it may contain a password. */
static void parse_typed_option(struct typed_option *word, const char *typed, char letter) {
    int dashes = letter || typed[1] != '-' ? 1 : 2;

    if (letter) {
        word->name = strchr(typed + 1, letter);
        word->length = 1;
    } else {
        word->name = typed + dashes;
        word->length = strcspn(word->name, "=:@");
    }
    snprintf(word->display, sizeof word->display, "%.*s%.*s", dashes, "--",
             (int)(word->length < 60 ? word->length : 60), word->name);
}

const char *hint_lookup(const char *name, size_t length, option_uses commands) {
    if (commands == FOR_SCRIPT)
        commands = FOR_RUN;
    for (size_t i = 0; i < sizeof hints / sizeof *hints; i++)
        if (strlen(hints[i].word) == length && strncmp(hints[i].word, name, length) == 0 &&
            hints[i].commands & commands)
            return hints[i].hint;
    return NULL;
}

bool hint_name_is_program(const struct options *options) {
    return options->operand_count > 0 &&
           child_check_executable(options->operands[0], &(struct error){0}) == DONE;
}

bool hint_is_user_switch(const char *name) {
    return text_is_in_list(text_basename(name), "doas pkexec run0 runuser su sudo systemd-run");
}

/* Returns the long option that was probably meant, out of those that the command takes; or NULL. */
static const char *find_similar_option(const struct typed_option *word, option_uses command) {
    struct nearest nearest = {.typed = word->name, .length = word->length};

    for (int i = 0; i < OPTIONS; i++)
        if (option_rows[i].commands & (command ? command : FOR_ALL))
            nearest_try_candidate(&nearest, option_rows[i].name);
    return nearest.best;
}

/* Reports an option after NAME, as in `run NAME -x`. A command's name never begins with a dash, so
 * either the option is misplaced, or the command stands in the place of NAME: `run rsync -av`. */
static enum outcome hint_option_after_name(const struct options *options,
                                           const struct typed_option *word, struct error *why) {
    enum option option = options->unknown_letter ? options_find_letter(options->unknown_letter)
                                                 : options_find(word->name, word->length);
    const char *hint = hint_lookup(word->name, word->length, FOR_RUN);
    bool is_bundle = options->unknown_letter && options->unknown[2];
    bool is_program = hint_name_is_program(options);

    if (hint_is_user_switch(options->operands[0]))
        return error_set(why, FAILED, EXIT_USAGE, "NAME is missing: write vlock run NAME -- %s ...",
                         options->operands[0]);
    if (option == OPT_HELP)
        return error_set(why, FAILED, EXIT_USAGE,
                         "'%s' after NAME: for help on run: vlock help run", word->display);
    if (options_is_of_run(option))
        return error_set(why, FAILED, EXIT_USAGE, "'%s' after NAME: put options before NAME%s",
                         word->display, is_program ? "; " HINT_NO_NAME : "");
    /* A long option that has a hint was probably meant for vlock, whatever the lock is called. */
    if (is_bundle || (is_program && (options->unknown_letter || !hint)))
        hint = HINT_NO_NAME;
    return error_set(why, FAILED, EXIT_USAGE, "'%s' after NAME: run does not have this option: %s",
                     word->display, hint ? hint : "see 'vlock help run'");
}

enum outcome hint_unknown_option(const struct options *options, option_uses command,
                                 struct error *why) {
    bool names_command = command && options->command;
    const char *hint = NULL, *near;
    struct typed_option word, whole;

    parse_typed_option(&word, options->unknown, options->unknown_letter);
    parse_typed_option(&whole, options->unknown, 0);
    if (options->unknown_after_name)
        return hint_option_after_name(options, &word, why);
    if (command == FOR_EXTEND && options->operand_count == 1 && options->unknown_letter &&
        strchr(".0123456789", options->unknown_letter))
        return error_set(why, FAILED, EXIT_USAGE, "bad DUR '%s': %s", options->unknown,
                         duration_error_advice(options->unknown, false, DURATION_FORM));
    /* Skip the hint for a letter inside a longer word, which is unlikely to be a short option. */
    if (word.name == whole.name || whole.length <= MAX_BUNDLED_LETTERS)
        hint = hint_lookup(word.name, word.length, command ? command : FOR_ALL);
    if (hint)
        return error_set(why, FAILED, EXIT_USAGE, "unknown option '%s': %s", word.display, hint);
    near = options->unknown_letter && whole.length <= MAX_BUNDLED_LETTERS
               ? NULL
               : find_similar_option(&whole, command);
    if (near)
        return error_set(why, FAILED, EXIT_USAGE, "unknown option '%s': did you mean '--%s'?",
                         whole.display, near);
    if (command > FOR_ALL) /* a request line of `vlock session`, which has its own options */
        return error_set(why, FAILED, EXIT_USAGE, "unknown option '%s': see vlock-session(1)",
                         word.display);
    return error_set(why, FAILED, EXIT_USAGE, "unknown option '%s': see 'vlock help%s%s'",
                     word.display, names_command ? " " : "", names_command ? options->command : "");
}

static bool is_fd_number(const char *word) {
    return word && *word && !word[strspn(word, "0123456789")];
}

/* Returns true if `word` looks like the path of a lock file. A word with ':' or '@' is excluded,
 * because it may contain a password and the message quotes it. */
static bool looks_like_lock_file(const char *word) {
    return word && !strpbrk(word, ":@") && (strchr(word, '/') || strstr(word, ".lock"));
}

static bool is_option_of_flock(const struct typed_option *word) {
    static const char *const words[] = {"-x",      "-e",        "-o",       "-F",
                                        "-c",      "--nb",      "--unlock", "--exclusive",
                                        "--close", "--no-fork", "--timeout"};

    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        if (strcmp(words[i], word->display) == 0)
            return true;
    return false;
}

void hint_foreign_syntax(const struct options *options, struct error *why) {
    /* In `flock -u 9`, vlock takes the 9 for a URL. */
    const char *operand = options->command ? options->command : options->value[OPT_URL];
    const char *option = options->before_command ? options->before_command : "";
    char before[sizeof why->text];
    struct typed_option word;

    if (options->by_letter[OPT_ALL] && *option == '-' && option[strlen(option) - 1] == 'a') {
        error_set(why, FAILED, EXIT_USAGE, "the word after '-a' is not a command: " NO_PASSWORD);
    } else if (strcmp(option, "-h") == 0 && options->unknown) {
        error_set(why, FAILED, EXIT_USAGE, HINT_NO_HOST);
    } else if (is_fd_number(operand)) {
        error_set(why, FAILED, EXIT_USAGE,
                  "vlock locks names, not descriptors: for 'flock %s', " SEE_FLOCK, operand);
    } else if (looks_like_lock_file(options->command)) {
        error_set(why, FAILED, EXIT_USAGE,
                  "unknown command '%s': vlock locks names, not files: use vlock run NAME -- CMD, "
                  "and " SEE_FLOCK,
                  options->command);
    } else if (options->unknown || options->value[OPT_COMMAND]) {
        parse_typed_option(&word, options->unknown ? options->unknown : "-c",
                           options->unknown_letter);
        if (!is_option_of_flock(&word))
            return;
        memcpy(before, why->text, sizeof before);
        error_set(why, FAILED, EXIT_USAGE, "%s; for the lines of flock, " SEE_FLOCK, before);
    }
}
