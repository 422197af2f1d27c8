/* options.c - parses the command line. */
#include "conf/options/options.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/duration.h"
#include "base/text.h"
#include "conf/options/conflicts.h"
#include "conf/options/hints.h"
#include "proc/child/child.h"

static enum outcome add_lock(struct options *out, char *name, struct error *why) {
    if (out->lock_count == RUN_LOCKS_MAX)
        return error_set(why, FAILED, EXIT_USAGE, "too many locks: a run takes %d at most",
                         RUN_LOCKS_MAX);
    out->locks[out->lock_count++] = name;
    return DONE;
}

/* Appends `word` to the value of a repeated option. Several -u form the list of a quorum's members,
 * and several --map-address form one map. */
static enum outcome append_to_list_option(struct options *out, enum option option, const char *word,
                                          struct error *why) {
    static char *lists[OPTIONS]; /* static, because the values must live as long as argv */
    char *longer;

    if (!*word || !*out->value[option])
        return error_set(why, FAILED, EXIT_USAGE, "one of several %s is empty: name a server",
                         option == OPT_URL ? "-u" : "--map-address");
    if (asprintf(&longer, "%s %s", out->value[option], word) < 0)
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    free(lists[option]);
    out->value[option] = lists[option] = longer;
    return DONE;
}

/* Returns false for the "shell" of a service account, which would run nothing. */
static bool is_usable_shell(const char *path) {
    return *path && !text_is_in_list(text_basename(path), "false nologin true");
}

/* Stores the TEXT of -c as a shell command. Unlike with other options, a second -c is an error,
 * because replacing the first would drop a command. */
static enum outcome set_shell_command(struct options *out, char *text, struct error *why) {
    static char standard[] = "/bin/sh", option[] = "-c";
    char *shell = getenv("SHELL");

    if (*out->shell)
        return error_set(why, FAILED, EXIT_USAGE,
                         "-c is given twice: join the commands, as in -c 'first && second'");
    out->shell[0] = shell && is_usable_shell(shell) ? shell : standard;
    out->shell[1] = option;
    out->shell[2] = text;
    return DONE;
}

/* Returns true for `--on-lost warn` after `--on-lost stop-if-taken`. Some converted crontabs have
 * both, and mean the first (cli/crontab/line.c), so the caller ignores that `warn`. */
static bool is_warn_after_stop_if_taken(const struct options *out, enum option option,
                                        const char *value) {
    return option == OPT_ON_LOST && value && out->value[option] && strcmp(value, "warn") == 0 &&
           strcmp(out->value[option], "stop-if-taken") == 0;
}

/* Returns FAILED with exit status 64 for `-h HOST`, the syntax of valkey-cli. Printing the help
 * would exit with 0 although no lock was acquired. */
static enum outcome reject_dash_h_with_host(struct error *why) {
    return error_set(why, FAILED, EXIT_USAGE, HINT_NO_HOST);
}

/* Returns the advice for an option whose first value must not be dropped in silence, or NULL. */
static const char *advice_for_repeated_option(enum option option) {
    if (option == OPT_ANY)
        return "join the lists, as in --any a,b,c";
    if (option == OPT_MATCH)
        return "use one command for each pattern";
    return option == OPT_ONCE ? "a name has one schedule, so give each schedule a line with its "
                                "own name, and all of them a common lock with -l"
                              : NULL;
}

/* Stores an option's value, which is NULL if the option takes none. If an option is given twice,
 * the last value wins, as in timeout(1). -u, -l and --map-address accumulate. */
static enum outcome set_option(struct options *out, enum option option, char *value,
                               struct error *why) {
    if ((option == OPT_URL || option == OPT_MAP_ADDRESS) && value && out->value[option])
        return append_to_list_option(out, option, value, why);
    if (out->value[option] && advice_for_repeated_option(option))
        return error_set(why, FAILED, EXIT_USAGE, "--%s is given twice: %s",
                         option_rows[option].name, advice_for_repeated_option(option));
    if (out->by_letter[OPT_HELP] && (option == OPT_ANY || option == OPT_LOCK ||
                                     option == OPT_COMMAND || option == OPT_TOKEN_FILE))
        /* Like an operand, these options show that the user meant -h as a host and not as a request
         * for help. */
        return reject_dash_h_with_host(why);
    if (is_warn_after_stop_if_taken(out, option, value))
        return DONE;
    if (option == OPT_VERBOSE)
        out->verbose++;
    out->value[option] = value ? value : "";
    if (option == OPT_COMMAND)
        return set_shell_command(out, value, why);
    return option == OPT_LOCK ? add_lock(out, value, why) : DONE;
}

/* Returns true if the word looks like a field of a cron schedule, or like a file name to which the
 * shell has expanded a `*`. */
static bool may_be_cron_field(const char *word) {
    static const char names[] =
        "jan feb mar apr may jun jul aug sep oct nov dec sun mon tue wed thu fri sat";
    struct stat file;

    if (lstat(word, &file) == 0 && !strchr(word, '/'))
        return true;
    for (const char *at = word; *(at += strspn(at, "0123456789*?,-/")); at += 3) {
        char name[4] = "";

        if (!text_copy(name, sizeof name, at, strnlen(at, 3)) || strlen(name) < 3 ||
            strchr(name, ' ') || !strcasestr(names, name))
            return false;
    }
    return *word && *word != '-';
}

static bool is_command_option(const char *word) {
    return text_begins(word, "-c") || text_begins(word, "--command=") ||
           (word && strcmp(word, "--command") == 0);
}

/* Returns FAILED with exit status 64 for an unquoted schedule such as `--once 30 4 * * * NAME --
 * CMD`, which would otherwise mean a period of 30 s for the lock `4`. `at` points to the words
 * after the value. */
static enum outcome reject_unquoted_cron_schedule(const char *value, char **at, struct error *why) {
    enum { MORE_FIELDS = 4 };
    char **fields = at;
    struct error cannot;

    if (!*value || value[strspn(value, "0123456789")])
        return DONE;
    for (int i = 0; i < MORE_FIELDS; i++, at++)
        if (!*at || !may_be_cron_field(*at))
            return DONE;
    /* Look for a later "--" or -c. A -c could also be an option of CMD, so it counts only if the
     * word that would be CMD is not an executable program. */
    while (*at && strcmp(*at, "--") != 0 &&
           !(is_command_option(*at) && child_check_executable(fields[1], &cannot) != DONE))
        at++;
    return !*at ? DONE
                : error_set(why, FAILED, EXIT_USAGE,
                            "--once %s is followed by what looks like the rest of a schedule: put "
                            "the five fields in quotes, as in --once '0 4 * * *', or write %ss for "
                            "seconds",
                            value, value);
}

/* Records that an option was given with bad syntax, so that options_reject_unsupported() still sees
 * it. */
static void mark_option_malformed(struct options *out, enum option option) {
    out->is_malformed = true;
    out->value[option] = "";
}

/* Stores the next word, **at, as the value of an option. */
static enum outcome set_option_from_next_word(struct options *out, enum option option, char ***at,
                                              struct error *why) {
    char display[OPTION_DISPLAY_BYTES];

    if (!**at) {
        mark_option_malformed(out, option);
        options_display_name(out, option, display);
        return error_set(why, FAILED, EXIT_USAGE, "option '%s' needs a value: %s %s", display,
                         display, option_rows[option].argument);
    }
    out->separate_value[option] = true;
    out->last_separate_value = option;
    return set_option(out, option, *(*at)++, why);
}

static enum outcome unknown_option_error(struct options *out, const char *word, char letter,
                                         struct error *why) {
    out->unknown = word;
    out->unknown_letter = letter;
    return error_set(why, FAILED, EXIT_USAGE, "unknown option");
}

/* Parses --name, --name=value and --name value. Advances *at past the words that it has used. */
static enum outcome parse_long_option(char ***at, struct options *out, struct error *why) {
    char *word = *(*at)++ + 2, *equals = strchr(word, '=');
    enum option option = options_find(word, equals ? (size_t)(equals - word) : strlen(word));

    if (option == OPTIONS || options_is_password(option))
        return unknown_option_error(out, word - 2, 0, why);
    out->by_letter[option] = false;
    out->separate_value[option] = false;
    if (option == OPT_ONCE && (equals || **at) &&
        reject_unquoted_cron_schedule(equals ? equals + 1 : **at, *at + !equals, why) != DONE)
        return FAILED;
    if (option_rows[option].argument)
        return equals ? set_option(out, option, equals + 1, why)
                      : set_option_from_next_word(out, option, at, why);
    if (!equals)
        return set_option(out, option, NULL, why);
    mark_option_malformed(out, option);
    return error_set(why, FAILED, EXIT_USAGE, "option '--%s' takes no value",
                     option_rows[option].name);
}

/* Returns FAILED with exit status 64 for a short option that is written with '=', as in -w=5. The
 * message does not repeat a value that may hold a password. */
static enum outcome short_option_equals_error(struct options *out, enum option option,
                                              const char *value, struct error *why) {
    char letter = option_rows[option].letter;

    mark_option_malformed(out, option);
    if (option == OPT_URL || option == OPT_COMMAND || text_cut_password(value) != value)
        value = option_rows[option].argument;
    return error_set(why, FAILED, EXIT_USAGE,
                     "'-%c=%s': short options take their value as -%c %s or -%c%s", letter, value,
                     letter, value, letter, value);
}

/* Returns FAILED with exit status 64 if `letters` is a long option written with one dash, as in
 * -ttl 30s or -timeout=5, which some other tools accept. */
static enum outcome reject_long_option_with_one_dash(struct options *out, const char *letters,
                                                     struct error *why) {
    size_t length = strcspn(letters, "=");
    enum option option = options_find(letters, length);

    if (length < 2 || (option == OPTIONS && !hint_lookup(letters, length, FOR_ALL)))
        return DONE;
    /* the option would be invalid with two dashes too */
    if (option == OPTIONS || options_is_password(option))
        return unknown_option_error(out, letters - 1, 0, why);
    mark_option_malformed(out, option);
    return error_set(why, FAILED, EXIT_USAGE, "'-%.*s': long options take two dashes: --%.*s",
                     (int)length, letters, (int)length, letters);
}

/* Parses -n, -nq, -w5 and -w 5. */
static enum outcome parse_short_options(char ***at, struct options *out, struct error *why) {
    char *word = *(*at)++, *letters = word + 1;
    enum outcome outcome = reject_long_option_with_one_dash(out, letters, why);

    while (*letters && outcome == DONE) {
        char letter = *letters++;
        enum option option = options_find_letter(letter);
        if (option == OPTIONS)
            return unknown_option_error(out, word, letter, why);
        if (option == OPT_HELP && strlen(letters) > 1)
            return reject_dash_h_with_host(why);
        out->by_letter[option] = true;
        out->separate_value[option] = false;
        if (!option_rows[option].argument)
            outcome = set_option(out, option, NULL, why);
        else if (*letters == '=')
            return short_option_equals_error(out, option, letters + 1, why);
        else
            return *letters ? set_option(out, option, letters, why)
                            : set_option_from_next_word(out, option, at, why);
    }
    return outcome;
}

static bool is_option_word(const char *word) {
    return word && *word == '-' && word[1] && strcmp(word, "--") != 0;
}

/* Returns true if `next` is the value of the last option in `word`, as after -nw or --wait. An
 * option that `run` lacks will be refused, so any word without a dash may count as its value. */
static bool is_value_of_option_word(const char *word, const char *next) {
    bool is_long = word[1] == '-';
    const char *name = word + 1 + is_long, *rest = name + strcspn(name, "=");
    enum option option = options_find(name, (size_t)(rest - name));

    if (option == OPTIONS && !is_long) {
        rest = name;
        do
            option = options_find_letter(*rest++);
        while (*rest && options_is_of_run(option) && !option_rows[option].argument);
    }
    return options_is_of_run(option) ? option_rows[option].argument && !*rest : *next != '-';
}

/* Turns `NAME OPTION... --` at `at` into `OPTION... NAME --`, so that both orders have the same
 * result. Returns false, and changes nothing, if there are no such options or NAME may be missing:
 * as in `run rm -r -- DIR`, or without the "--", as in `run sh -n -c TEXT`. */
static bool move_name_behind_options(char **at) {
    char *name = *at, **end = at + 1;

    if (!is_option_word(*end) || hint_is_user_switch(name))
        return false;
    if ((*end)[1] != '-' && !options_is_of_run(options_find_letter((*end)[1])))
        return false;
    while (is_option_word(*end))
        end += end[1] && is_value_of_option_word(*end, end[1]) ? 2 : 1;
    if (!*end || strcmp(*end, "--") != 0)
        return false;
    memmove(at, at + 1, (size_t)(end - at - 1) * sizeof *at);
    end[-1] = name;
    return true;
}

/* Parses the rest of `vlock run NAME [-c TEXT] ...`: an optional "--", and then the command to
 * run. */
static enum outcome parse_run_command(char **at, struct options *out, struct error *why) {
    if (*at && strcmp(*at, "--") == 0) {
        at++;
    } else if (*at && **at == '-' && (*at)[1]) {
        out->unknown_after_name = true;
        return unknown_option_error(out, *at, (*at)[1] == '-' ? '\0' : (*at)[1], why);
    } else if (*at && text_is_url(*at) && text_is_url(out->operands[0])) {
        return error_set(why, FAILED, EXIT_USAGE, OPTIONS_SEVERAL_URLS);
    } else if (out->lock_count && !*out->shell) {
        return DONE; /* -l requires "--" before the command: finish_lock_list() rejects this */
    }
    out->run = at;
    return DONE;
}

/* Sets the command of `vlock run -c TEXT` to the shell with the arguments -c and TEXT. The messages
 * quote no argument, because it may be secret. */
static enum outcome use_shell_text_as_command(struct options *out, struct error *why) {
    if (out->run && *out->run)
        return error_set(why, FAILED, EXIT_USAGE,
                         "there is a command besides the TEXT of -c: put all of it into one pair "
                         "of quotes, as in vlock run NAME -c 'first && second'%s",
                         hint_name_is_program(out) ? "; " HINT_NO_NAME : "");
    if (!out->shell[2][strspn(out->shell[2], " \t\n")])
        return error_set(why, FAILED, EXIT_USAGE,
                         "the TEXT of -c is empty: write a command, or check its variable");
    out->run = out->shell;
    return DONE;
}

/* Completes out->locks, the list of lock names given with -l, by appending the NAME operand if
 * there is one. Then sets out->operands to just the first name in that list, as if it had been
 * given as NAME. */
static enum outcome finish_lock_list(struct options *out, struct error *why) {
    if (out->operand_count > 1)
        return DONE; /* only `vlock script` gets here; the caller rejects the extra operands */
    if (!out->run && strcmp(out->command, "run") == 0)
        return error_set(why, FAILED, EXIT_USAGE,
                         "with -l, write -- before the command, and -l before each NAME: "
                         "vlock run -l NAME -l NAME -- CMD");
    if (out->operand_count && add_lock(out, out->operands[0], why) != DONE)
        return FAILED;
    out->lock_is_operand = out->operand_count > 0;
    out->operands[0] = out->locks[0]; /* may overwrite the command's slot in argv */
    out->operand_count = 1;
    return DONE;
}

/* Splits the LIST of --any into the lock names in out->locks. Then sets out->operands to just the
 * first of these names, as if it had been given as NAME. */
static enum outcome split_any_option_into_locks(struct options *out, struct error *why) {
    static char *list; /* static, because the names must live as long as argv */
    char *rest;

    if (out->lock_count)
        return conflicts_check(out, why); /* reports that --any conflicts with -l */
    if (out->operand_count)
        return error_set(why, FAILED, EXIT_USAGE,
                         "the LIST of --any stands in place of NAME: write it without blanks%s",
                         strcmp(out->command, "run") == 0 ? ", and write -- before the command"
                                                          : "");
    free(list);
    rest = list = strdup(out->value[OPT_ANY]);
    if (!list)
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    while (rest) {
        char *name = strsep(&rest, ",");

        if (!*name || *name == ' ' || name[strlen(name) - 1] == ' ')
            return error_set(why, FAILED, EXIT_USAGE,
                             "the LIST of --any has an empty name, or a blank beside a comma: "
                             "write it as in a,b,c");
        if (add_lock(out, name, why) != DONE)
            return FAILED;
    }
    out->operands[0] = out->locks[0]; /* overwrites the command's slot in argv */
    out->operands[out->operand_count = 1] = NULL;
    return DONE;
}

enum outcome options_parse(char **argv, struct options *out, struct error *why) {
    char **at = argv, **operands = argv;
    enum outcome outcome = DONE;
    bool ended = false;

    *out = (struct options){.operands = argv};
    while (*at && outcome == DONE) {
        bool runs = out->command && strcmp(out->command, "run") == 0;
        bool is_operand = ended || (*at)[0] != '-' || !(*at)[1];

        if (runs && is_operand && !ended && !out->operand_count && move_name_behind_options(at))
            continue;
        if (out->by_letter[OPT_HELP] && out->command && strcmp(out->command, "help") != 0 &&
            (is_operand || (strcmp(*at, "--") == 0 && at[1]))) {
            outcome = reject_dash_h_with_host(why);
            break;
        }
        if (runs && out->operand_count == 1 && (ended || !is_command_option(*at))) {
            outcome = parse_run_command(at, out, why);
            break;
        }
        if (is_operand && !out->command) {
            out->before_command = at > argv ? at[-1] : NULL;
            out->command = *at++;
        } else if (is_operand) {
            operands[out->operand_count++] = *at++;
        } else if (strcmp(*at, "--") == 0) {
            at++;
            ended = true;
            if (runs) { /* run -- CMD: NAME comes from the environment */
                out->run = at;
                break;
            }
        } else {
            outcome = (*at)[1] == '-' ? parse_long_option(&at, out, why)
                                      : parse_short_options(&at, out, why);
        }
    }
    out->unread = at;
    if (!out->run && at > operands + out->operand_count)
        operands[out->operand_count] = NULL;
    if (outcome != DONE || !out->command || out->value[OPT_HELP])
        return outcome;
    if (strcmp(out->command, "run") != 0 && strcmp(out->command, "script") != 0)
        return out->value[OPT_ANY] && strcmp(out->command, "acquire") == 0
                   ? split_any_option_into_locks(out, why)
                   : DONE;
    if (strcmp(out->command, "run") == 0 && (out->value[OPT_TOKEN_FILE] || out->value[OPT_OWNED]))
        out->value[OPT_OWNED] = out->value[OPT_REENTER] = "";
    if (*out->shell && use_shell_text_as_command(out, why) != DONE)
        return FAILED;
    if (out->value[OPT_ANY])
        return split_any_option_into_locks(out, why);
    return out->lock_count ? finish_lock_list(out, why) : DONE;
}

enum outcome options_reject_unsupported(const struct options *options, const char *name,
                                        option_uses command, struct error *why) {
    char display[OPTION_DISPLAY_BYTES];
    const char *hint;

    for (int i = 0; i < OPTIONS; i++)
        if (options->value[i] && !(option_rows[i].commands & command)) {
            options_display_name(options, (enum option)i, display);
            hint = hint_lookup(display + 1 + !options->by_letter[i],
                               options->by_letter[i] ? 1 : strlen(display) - 2, command);
            return error_set(why, FAILED, EXIT_USAGE, "'%s' takes no option '%s'%s%s", name,
                             display, hint ? ": " : "", hint ? hint : "");
        }
    return DONE;
}

/* The message does not repeat the variable's name: a user may have typed the token instead. */
enum outcome options_resolve_token_env(struct options *options, struct error *why) {
    const char *variable = options->value[OPT_TOKEN_ENV];

    if (!variable)
        return DONE;
    if (options->value[OPT_TOKEN])
        return conflicts_check(options, why); /* reports that --token conflicts with --token-env */
    options->value[OPT_TOKEN] = getenv(variable);
    if (options->value[OPT_TOKEN])
        return DONE;
    return error_set(why, FAILED, EXIT_USAGE,
                     "the variable of --token-env is not set: export it, and write its name "
                     "without a $");
}

/* Returns true if `value` does not have the form that the option requires. */
static bool value_has_wrong_form(enum option option, const char *value) {
    unsigned long long number;
    int64_t ms;

    if (option_rows[option].type == TYPE_NUMBER)
        return !text_parse_number(value, UINT64_MAX, &number);
    if (option_rows[option].type == TYPE_DURATION)
        return strcmp(value, "none") != 0 && !duration_parse(value, &ms);
    if (option == OPT_ONCE)
        return !strstr(option_rows[option].choices, value) && !duration_parse(value, &ms) &&
               !strpbrk(value, " \t@");
    if (option == OPT_URL)
        return !strchr(value, ':');
    return option == OPT_MAP_ADDRESS && !strchr(value, '=');
}

/* Returns true if the option accepts any text as its value, and that value is safe to quote in a
 * message. */
static bool accepts_free_text(enum option option) {
    return !option_rows[option].choices && !value_has_wrong_form(option, "") &&
           option != OPT_TOKEN && option != OPT_TOKEN_ENV;
}

enum option options_find_operand_consumer(const struct options *options,
                                          bool only_malformed_values) {
    enum option last = options->last_separate_value;

    for (int i = 0; i < OPTIONS; i++)
        if (options->separate_value[i] && value_has_wrong_form((enum option)i, options->value[i]))
            return (enum option)i;
    return !only_malformed_values && options->separate_value[last] && accepts_free_text(last)
               ? last
               : OPTIONS;
}
