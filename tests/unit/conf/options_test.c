/* How a command line is sorted out, and which word is close to which. */
#include "conf/options/options.h"

#include <string.h>

#include "base/duration.h"
#include "base/nearest.h"
#include "check.h"
#include "conf/settings.h"

enum { MOST_WORDS = 16 };

/* Words of `line` are separated by one blank. */
static struct options parsed(const char *line, enum outcome *outcome) {
    static char words[256];
    static char *argv[MOST_WORDS + 1];
    struct options options;
    struct error why;
    char *at = words;
    size_t count = 0;

    snprintf(words, sizeof words, "%s", line);
    for (char *word; (word = strsep(&at, " ")) && count < MOST_WORDS;)
        argv[count++] = word;
    argv[count] = NULL;
    *outcome = options_parse(argv, &options, &why);
    return options;
}

static struct options understood(const char *line) {
    enum outcome outcome;
    struct options options = parsed(line, &outcome);

    check(outcome == DONE && !options.unknown, "'%s' is understood", line);
    return options;
}

static void test_verbose(void) {
    check(understood("status x").verbose == 0 && !understood("status x").value[OPT_VERBOSE],
          "without -v nothing is told");
    check(understood("status -v x").verbose == 1, "-v is one");
    check(understood("status -vv x").verbose == 2, "-vv is two");
    check(understood("-v status x --verbose").verbose == 2, "-v and --verbose are two");
    check(understood("-vqvv status x").verbose == 3, "they count among other letters");
    check(understood("status -vv x").value[OPT_VERBOSE] != NULL, "and -v was given");
    check(understood("run x -- cmd -v").verbose == 0, "that of the command is the command's");
}

static void test_last_counts(void) {
    struct options options = understood("acquire -t 5 --ttl=6 -t7 x");

    check(strcmp(options.value[OPT_TTL], "7") == 0 && options.by_letter[OPT_TTL] &&
              !options.separate_value[OPT_TTL],
          "the last value counts, and how that was written");
}

static void test_greedy(void) {
    struct options options = understood("acquire --keep-alive x");

    check(options_find_operand_consumer(&options, true) == OPT_KEEP_ALIVE,
          "a PID that is none was a NAME");
    options = understood("acquire --keep-alive 17");
    check(options_find_operand_consumer(&options, false) == OPTIONS,
          "one that is a number was not");
    options = understood("acquire --keep-alive=x");
    check(options_find_operand_consumer(&options, false) == OPTIONS,
          "nor what is part of the word");
    options = understood("acquire -t none -w 1h5m -E 3");
    check(options_find_operand_consumer(&options, false) == OPTIONS, "nor what fits");
    options = understood("acquire -n --note x");
    check(options_find_operand_consumer(&options, true) == OPTIONS &&
              options_find_operand_consumer(&options, false) == OPT_NOTE,
          "any text may be a note, so it is not sure");
    options = understood("acquire --note x -t 5");
    check(options_find_operand_consumer(&options, false) == OPTIONS,
          "only the last text is suspected");
    options = understood("acquire -u valkey://:secret@h");
    check(options_find_operand_consumer(&options, false) == OPTIONS,
          "what may be a secret is not repeated");
}

static const char *near(const char *typed, const char *candidate) {
    struct nearest nearest = {.typed = typed, .length = strlen(typed)};

    nearest_try_candidate(&nearest, candidate);
    return nearest.best;
}

static void test_nearest(void) {
    static const char *const close[][2] = {
        {"aquire", "acquire"},       {"acquiree", "acquire"}, {"acqiure", "acquire"},
        {"akuire", "acquire"},       {"statis", "status"},    {"brake", "break"},
        {"tokenfile", "token-file"}, {"rnu", "run"},
    };
    static const char *const far[][2] = {
        {"rn", "run"},
        {"r", "run"},
        {"", "run"},
        {"wt", "wait"},
        {"aquir3x", "acquire"},
        {"extnd-it", "extend"},
        {"abcdefghijklmnopqrstuvwxyz0123456789", "acquire"},
    };
    struct nearest nearest = {.typed = "lockex", .length = 6};

    for (size_t i = 0; i < sizeof close / sizeof *close; i++)
        check(near(close[i][0], close[i][1]) != NULL, "%s is %s", close[i][0], close[i][1]);
    for (size_t i = 0; i < sizeof far / sizeof *far; i++)
        check(near(far[i][0], far[i][1]) == NULL, "'%s' is not %s", far[i][0], far[i][1]);
    nearest_try_candidate(&nearest, "lock");
    nearest_try_candidate(&nearest, "locked");
    check(strcmp(nearest.best, "locked") == 0, "the closest is taken");
    nearest_try_candidate(&nearest, "locker");
    check(strcmp(nearest.best, "locked") == 0, "the first of several");
}

static void test_unknown(void) {
    enum outcome outcome;
    struct options options = parsed("acquire -nZ x", &outcome);

    check(outcome == FAILED && options.unknown && options.unknown_letter == 'Z',
          "a letter that is no option is told");
    options = parsed("run x --nonblok cmd", &outcome);
    check(outcome == FAILED && options.unknown && options.unknown_after_name,
          "and where it stands");
    options = parsed("acquire -t", &outcome);
    check(outcome == FAILED && !options.unknown, "a value that is missing is another matter");
}

static void test_each_key_has_a_default(void) {
    for (const struct option_row *row = option_rows; row < option_rows + OPTIONS; row++) {
        bool is_key = (row->commands & IN_CONFIG) != 0;
        const char *shown = row->shown_default ? row->shown_default : "";

        check(row->help != NULL, "--%s has a help text", row->name);
        check(is_key == (*shown != '\0'), "--%s has a default if and only if it has IN_CONFIG",
              row->name);
        if (is_key && !row->argument)
            check(strcmp(shown, "no") == 0, "the default of the flag --%s is 'no'", row->name);
    }
}

static void check_shown_duration(enum option option, int64_t default_ms) {
    const char *shown = option_rows[option].shown_default;
    int64_t shown_ms;

    check(shown && duration_parse(shown, &shown_ms) && shown_ms == default_ms,
          "the row of --%s shows the default that applies", option_rows[option].name);
}

static void test_shown_durations_apply(void) {
    check_shown_duration(OPT_TTL, DEFAULT_TTL_MS);
    check_shown_duration(OPT_CONNECT_TIMEOUT, DEFAULT_TIMEOUT_MS);
    check_shown_duration(OPT_REPLY_TIMEOUT, DEFAULT_TIMEOUT_MS);
    check_shown_duration(OPT_RESTART_GRACE, DEFAULT_RESTART_GRACE_MS);
}

int main(void) {
    test_verbose();
    test_last_counts();
    test_greedy();
    test_nearest();
    test_unknown();
    test_each_key_has_a_default();
    test_shown_durations_apply();
    return check_done();
}
