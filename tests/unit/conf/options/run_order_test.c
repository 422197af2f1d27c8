/* run_order_test.c - options of `run` before and after NAME, in seeded random command lines. */
#include <string.h>

#include "check.h"
#include "conf/options/options.h"
#include "fuzz.h"

enum { ROUNDS = 20000, MAX_WORDS = 64, TEXT_BYTES = 2048 };

#define PICK(list) (list)[fuzz_below(&fuzz, sizeof(list) / sizeof *(list))]

static struct fuzz fuzz;
static const char *const names[] = {"job", "git", "5", "-", "run"};
static const char *const words[] = {"5", "1m", "a,b", "x", "--", "-", "-n", "-c", "--ttl", "-Z"};

/* Appends one word to `text`, which has TEXT_BYTES. */
__attribute__((format(printf, 2, 3))) static void add(char *text, const char *format, ...) {
    size_t used = strlen(text);
    va_list args;

    text[used++] = ' ';
    va_start(args, format);
    vsnprintf(text + used, TEXT_BYTES - used, format, args);
    va_end(args);
}

/* Appends an option of `run` other than `excluded`, in one of its spellings. */
static void add_option(char *text, enum option excluded) {
    bool is_short = fuzz_below(&fuzz, 2), is_joined = fuzz_below(&fuzz, 2);
    const char *value = PICK(words), *separator = !is_joined ? " " : is_short ? "" : "=";
    const struct option_row *row;

    do
        row = &PICK(option_rows);
    while (!(row->commands & FOR_RUN) || row == option_rows + excluded ||
           (is_short && !row->letter));
    if (!row->argument)
        separator = value = "";
    if (is_short)
        add(text, "-%s%c%s%s", fuzz_below(&fuzz, 3) ? "" : "q", row->letter, separator, value);
    else
        add(text, "--%s%s%s", row->name, separator, value);
}

static void add_options(char *text, unsigned count, enum option excluded) {
    while (count--)
        add_option(text, excluded);
}

static void add_command(char *text) {
    add(text, "git");
    for (unsigned i = fuzz_below(&fuzz, 6); i > 0; i--)
        if (fuzz_below(&fuzz, 2))
            add(text, "%s", PICK(words));
        else
            add_option(text, OPTIONS);
}

/* Parses `line`, and writes all that the parser has found to `result`. */
static enum outcome parse(const char *line, char result[TEXT_BYTES]) {
    char copy[TEXT_BYTES], *rest = copy + 1, *argv[MAX_WORDS] = {NULL};
    struct options options;
    struct error why;

    snprintf(copy, sizeof copy, "%s", line);
    for (char **word = argv; rest; word++)
        *word = strsep(&rest, " ");
    *result = '\0';
    if (options_parse(argv, &options, &why) != DONE) {
        add(result, "%d %s", (int)why.status, why.text);
        return FAILED;
    }
    for (int i = 0; i < OPTIONS; i++)
        if (options.value[i])
            add(result, "%s=%s/%d", option_rows[i].name, options.value[i], options.by_letter[i]);
    for (unsigned i = 0; i < options.lock_count; i++)
        add(result, "lock:%s", options.locks[i]);
    add(result, "verbose:%d name:%s run:", options.verbose, options.operands[0]);
    for (char **word = options.run; word && *word; word++)
        add(result, "%s", *word);
    return DONE;
}

static bool both_orders_agree(char *line) {
    char first[TEXT_BYTES] = "", moved[TEXT_BYTES] = "", command[TEXT_BYTES] = "";
    char usual[TEXT_BYTES] = "", wanted[TEXT_BYTES], got[TEXT_BYTES];
    const char *name = PICK(names);

    add_options(first, fuzz_below(&fuzz, 3), OPTIONS);
    add_options(moved, 1 + fuzz_below(&fuzz, 4), OPTIONS);
    add_command(command);
    add(usual, "run%s%s %s --%s", first, moved, name, command);
    add(line, "run%s %s%s --%s", first, name, moved, command);
    return parse(usual, wanted) == parse(line, got) && strcmp(wanted, got) == 0;
}

static bool command_keeps_its_arguments(char *line) {
    char command[TEXT_BYTES] = "", wanted[TEXT_BYTES] = "", got[TEXT_BYTES];
    const char *name = PICK(names);

    add_command(command);
    add(line, "run %s%s%s", name, fuzz_below(&fuzz, 2) ? " --" : "", command);
    add(wanted, "verbose:0 name:%s run:%s", name, command);
    return parse(line, got) == DONE && strcmp(wanted, got) == 0;
}

static bool options_need_the_dashes(char *line) {
    char got[TEXT_BYTES];

    add(line, "run %s", PICK(names));
    add_option(line, OPT_COMMAND);
    add_options(line, fuzz_below(&fuzz, 3), OPTIONS);
    if (fuzz_below(&fuzz, 4))
        add_command(line);
    return parse(line, got) == FAILED && strncmp(got, " 64 ", 4) == 0;
}

static void check_random_lines(bool (*holds)(char *line), const char *sentence) {
    char line[TEXT_BYTES] = "";

    for (int i = 0; i < ROUNDS && holds(line); i++)
        *line = '\0';
    check(!*line, "%s%s%s", sentence, *line ? ", but not in:" : "", line);
}

int main(void) {
    fuzz = fuzz_start();
    check_random_lines(both_orders_agree, "options between NAME and -- count as before NAME");
    check_random_lines(command_keeps_its_arguments, "a command after NAME gets all its arguments");
    check_random_lines(options_need_the_dashes, "options after NAME are refused without --");
    return check_done();
}
