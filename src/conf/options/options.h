/* options.h - every option in one table: its names, its commands, its help.
 *
 * src/conf holds what the user asked for: the options and the URL of the store.
 *
 * The parser, `vlock help` and the shell completions use the table. CONTRIBUTING.md has the steps
 * to add an option. */
#ifndef VLOCK_CONF_OPTIONS_OPTIONS_H
#define VLOCK_CONF_OPTIONS_OPTIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/outcome.h"

/* clang-format off */
#define COMMANDS(X) \
    /* take the name of a lock: */ \
    X(ACQUIRE) X(RELEASE) X(EXTEND) X(REACQUIRE) X(OWNED) X(LOCKED) X(RUN) X(STATUS) X(WAIT) \
    X(BREAK) X(STOP) X(FORGET) X(PAUSE) X(RESUME) X(SCRIPT) X(HISTORY) X(QUEUE) \
    /* work on many locks: */ X(SESSION) X(LIST) X(REPAIR) \
    /* use the store's settings: */ X(CONFIG) X(DOCTOR) X(CRONTAB) \
    /* the others: */ X(HELP) X(COMPLETION) X(VERSION)

enum command_number {
#define X(name) NUMBER_##name,
    COMMANDS(X)
#undef X
    COMMAND_COUNT
};

_Static_assert(COMMAND_COUNT <= 31, "too many commands: enum command_bit has only 31 bits");

/* One bit for each command, and the masks of the groups in COMMANDS. */
enum command_bit {
#define X(name) FOR_##name = 1 << NUMBER_##name,
    COMMANDS(X)
#undef X
    FOR_NAMES = FOR_SESSION - 1, /* every command that takes the name of a lock */
    FOR_LOCKS = FOR_CONFIG - 1,  /* every command that works on locks */
    /* every command that acts with the token of an earlier acquire */
    FOR_OWNERS = FOR_RELEASE | FOR_EXTEND | FOR_REACQUIRE | FOR_OWNED,
    /* every command that needs to know which store is configured */
    FOR_STORES = FOR_HELP - 1,
    FOR_ALL = (int)((1U << COMMAND_COUNT) - 1)
};
/* clang-format on */

/* Where an option may be used. The lower 32 bits are for enum command_bit alone, and the upper 32
 * for the flags below, so a new command never moves a flag. */
typedef uint64_t option_uses;

#define OPTION_FLAG(number) ((option_uses)1 << (32 + (number)))

#define OF_STORE  OPTION_FLAG(0) /* the option says where the store is or how to reach it */
#define IN_CONFIG OPTION_FLAG(1) /* its name is a key of configuration files, see config.h */

/* Each LINE_ flag says that this request line of `vlock session` accepts the option. */
#define LINE_ACQUIRE   OPTION_FLAG(2)
#define LINE_EXTEND    OPTION_FLAG(3)
#define LINE_REACQUIRE OPTION_FLAG(4)
#define LINE_WAIT      OPTION_FLAG(5)
#define LINE_OTHER     OPTION_FLAG(6) /* the requests that take no options */

enum option {
    OPT_NONBLOCK,
    OPT_WAIT,
    OPT_TTL,
    OPT_SHARED,
    OPT_SLOTS,
    OPT_TAKE,
    OPT_LOCK,
    OPT_ANY,
    OPT_COMMAND,
    OPT_LATEST,
    OPT_SERIAL,
    OPT_PREEMPT,
    OPT_ONCE,
    OPT_TRIES,
    OPT_OVERLAP,
    OPT_TOKEN,
    OPT_TOKEN_ENV,
    OPT_TOKEN_FILE,
    OPT_FORMAT,
    OPT_NOTE,
    OPT_CONFLICT,
    OPT_IF_HELD,
    OPT_PAUSE,
    OPT_REPLACE,
    OPT_RECOVER,
    OPT_SIGNAL,
    OPT_KILL_AFTER,
    OPT_MAX_RUNTIME,
    OPT_HOLD_FOR,
    OPT_PAUSE_ON_FAILURE,
    OPT_PAUSE_UNLESS_DONE,
    OPT_DURING_PAUSE,
    OPT_LEAVE_CHILDREN,
    OPT_WAIT_CHILDREN,
    OPT_STOP_CHILDREN,
    OPT_HIDE_STORE,
    OPT_KEEP_OUTPUT,
    OPT_REENTER,
    OPT_OWNED,
    OPT_ON_LOST,
    OPT_KEEP_ALIVE,
    OPT_ALL,
    OPT_RUNS,
    OPT_LATE,
    OPT_SORT,
    OPT_FAILED,
    OPT_SINCE,
    OPT_JSON,
    OPT_PLAIN_NAMES,
    OPT_OPENMETRICS,
    OPT_FOR,
    OPT_MATCH,
    OPT_NO_REPLACE,
    OPT_FENCE,
    OPT_FOREIGN,
    OPT_PROMOTE,
    OPT_REMOVE,
    OPT_CLEAR,
    OPT_YES,
    OPT_AS,
    OPT_NO_RENEW,
    OPT_GRACE,
    OPT_PROGRESS,
    OPT_TOKENS,
    OPT_URL,
    OPT_PREFIX,
    OPT_USER,
    OPT_PASSWORD, /* only in files and as a variable, never on the command line */
    OPT_PASSWORD_FILE,
    OPT_SENTINEL_USER,
    OPT_SENTINEL_PASSWORD, /* only in files and as a variable */
    OPT_SENTINEL_PASSWORD_FILE,
    OPT_MIN_REPLICAS,
    OPT_RESTART_GRACE,
    OPT_MAP_ADDRESS,
    OPT_CACERT,
    OPT_CERT,
    OPT_KEY,
    OPT_SNI,
    OPT_INSECURE,
    OPT_CONNECT_TIMEOUT,
    OPT_REPLY_TIMEOUT,
    OPT_CONFIG,
    OPT_PROFILE,
    OPT_CHECK,
    OPT_SYSTEM,
    OPT_NO_SYSTEM,
    OPT_ZONE,
    OPT_UNDO,
    OPT_LOG,
    OPT_QUIET,
    OPT_VERBOSE,
    OPT_HELP,
    OPT_VERSION,
    OPTIONS
};

/* What an option's value is. settings.h has one parser for each of the last three types. */
enum option_type {
    TYPE_FLAG,     /* no value on the command line; yes or no in a variable or a file */
    TYPE_TEXT,     /* any text, or one with a syntax of its own, such as a URL or a schedule */
    TYPE_PATH,     /* the path of a file */
    TYPE_NUMBER,   /* a whole number from `min` to `max` */
    TYPE_DURATION, /* a DUR of at least `min` ms, which is 0 or 1 */
    TYPE_CHOICE    /* one of `choices`; a command follows a choice that ends with ':' */
};

struct option_row {
    const char *name; /* the long option without its dashes, such as "url" */
    char letter;      /* the short option, 'u' for -u; 0 if there is none */
    bool may_be_none; /* TYPE_DURATION: the value "none" means no limit */
    enum option_type type;
    uint64_t min, max;
    const char *advice;   /* what the refusal of a number or a duration ends with, or NULL */
    const char *argument; /* the value's name in the help text; NULL for TYPE_FLAG */
    const char *choices;  /* the values that shells complete, separated by blanks, or NULL */
    const char *variable; /* the environment variable for it, or NULL */
    option_uses commands; /* the commands that accept the option, and its flags */
    const char *help;
    /* required with IN_CONFIG: the default as `vlock config` shows it, such as "no" or "none" */
    const char *shown_default;
};

extern const struct option_row option_rows[OPTIONS];

enum { RUN_LOCKS_MAX = 32 }; /* how many locks, or slots, one run takes at most */

/* The parsed command line. Its strings point into argv. */
struct options {
    /* each option's value in the configuration files (config.h); NULL if there are no files */
    const struct setting *files;
    const struct config *config; /* what config_load() has read, or NULL */
    /* Each option's last value on the command line. NULL if the option was not given, and "" if it
     * was given and takes no value. */
    const char *value[OPTIONS];
    bool by_letter[OPTIONS];         /* the short form was used: -u, not --url */
    bool separate_value[OPTIONS];    /* the value was the next word: -u URL */
    enum option last_separate_value; /* the last option whose value was the next word */
    int verbose;                     /* how often -v was given */
    const char *command;             /* the first operand, or NULL */
    char **operands;                 /* the remaining operands, in order, then NULL */
    unsigned operand_count;
    char **run;     /* for `run`: the command and its arguments, then NULL; otherwise NULL */
    char *shell[4]; /* with -c, `run` points here: the shell, "-c" and TEXT */
    char *locks[RUN_LOCKS_MAX]; /* with -l or --any: all NAMEs, in the order as typed */
    unsigned lock_count;
    bool lock_is_operand; /* the last NAME was an operand, not the value of -l */
    /* The run was started by `vlock script`, so it reenters the lock if a calling process holds
     * it. */
    bool is_script;
    struct options_inherited {  /* variables inherited from an earlier vlock */
        const char *name;       /* VLOCK_NAME, or NULL */
        bool in_run, has_token; /* VLOCK_HELD and VLOCK_TOKEN are set */
    } inherited;
    bool ignores_empty_token; /* an empty VLOCK_TOKEN is no error for this command */

    /* The argument that contains an unknown option, for hint_unknown_option(); NULL if there was
     * none. */
    const char *unknown;
    /* the unknown short option in the argument `unknown`; 0 if it is a long option */
    char unknown_letter;
    /* the argument `unknown` comes after the NAME of `vlock run` */
    bool unknown_after_name;
    const char *before_command; /* the argument before `command`, or NULL */
    bool is_malformed;          /* a known option was written wrongly, and its value is set to "" */
    char **unread;              /* after a failure: the words that were not parsed */
};

/* Parses the command line into *out; reorders `argv` in place. For `run`, options may follow
 * NAME only if "--" ends them; --token-file implies --owned, which implies --reenter. Returns
 * FAILED with exit status 64 if a word is not understood. If an option is unknown, out->unknown is
 * set, and hint_unknown_option() has a better message. */
enum outcome options_parse(char **argv, struct options *out, struct error *why);

/* Return the option called --`name` (`length` bytes) or -`letter`; OPTIONS if there is none. */
enum option options_find(const char *name, size_t length);
enum option options_find_letter(char letter);

/* Returns true if `vlock run` has this option, which may be OPTIONS. */
bool options_is_of_run(enum option option);

/* Returns true if the value of the option is a password. */
bool options_is_password(enum option option);

/* Writes the option's name as the user typed it, "--url" or "-u". For an implied option, writes the
 * option that implies it. */
enum { OPTION_DISPLAY_BYTES = 32 };
void options_display_name(const struct options *options, enum option option,
                          char display[OPTION_DISPLAY_BYTES]);

/* Returns the option that probably consumed an operand as its value, as in `acquire --keep-alive
 * NAME`, or OPTIONS if none did. If `only_malformed_values` is true, considers only options whose
 * value has the wrong form. */
enum option options_find_operand_consumer(const struct options *options,
                                          bool only_malformed_values);

/* Returns FAILED with exit status 64 if an option was given that the command does not accept.
 * `name` is the command's name, and `command` its FOR_ or LINE_ bit. */
enum outcome options_reject_unsupported(const struct options *options, const char *name,
                                        option_uses command, struct error *why);

/* Implements --token-env VAR: sets --token to the value of VAR. Returns FAILED with exit status 64
 * if VAR is not set, or if --token is given too. */
enum outcome options_resolve_token_env(struct options *options, struct error *why);

#define OPTIONS_SEVERAL_URLS "several URLs behind one -u: put them in quotes, or repeat -u"

#define OPTIONS_EMPTY_TOKEN                                                                    \
    "the token is empty, probably after a failed 'vlock acquire': acquire the lock first; if " \
    "acquire had --token-file, give that option here instead"

#endif
