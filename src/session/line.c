/* line.c - parses a request: its words, its options, and their values. */
#include "session/line.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/duration.h"
#include "base/text.h"
#include "base/textfile.h"
#include "conf/options/conflicts.h"
#include "conf/options/hints.h"
#include "conf/options/options.h"
#include "conf/settings.h"
#include "lock/token.h"
#include "session/input.h"

enum { MAX_WORDS = 32 };

static const struct request_spec {
    const char *name;
    enum verb verb;
    option_uses bit; /* the LINE_* bit that marks the options which this request accepts */
    unsigned operands;
    const char *usage;
} rows[] = {
    {"acquire", VERB_ACQUIRE, LINE_ACQUIRE, 1, "acquire [OPTION...] NAME"},
    {"release", VERB_RELEASE, LINE_OTHER, 1, "release HANDLE"},
    {"extend", VERB_EXTEND, LINE_EXTEND, 2, "extend [--replace] HANDLE DUR"},
    {"reacquire", VERB_REACQUIRE, LINE_REACQUIRE, 1, "reacquire [-t TTL] HANDLE"},
    {"owned", VERB_OWNED, LINE_OTHER, 1, "owned HANDLE"},
    {"locked", VERB_LOCKED, LINE_OTHER, 1, "locked NAME"},
    {"status", VERB_STATUS, LINE_OTHER, 1, "status NAME"},
    {"wait", VERB_WAIT, LINE_WAIT, 1, "wait [-w DUR] NAME"},
    {"cancel", VERB_CANCEL, LINE_OTHER, 1, "cancel ID"},
    {"ping", VERB_PING, LINE_OTHER, 0, "ping"},
    {"quit", VERB_QUIT, LINE_OTHER, 0, "quit"},
};

/* ---- words ---- */

/* Splits the line in place: at TABs if it holds one, else at blanks. Returns the number of words;
 * MAX_WORDS + 1 if there are more. */
static unsigned split_words(char *line, char *words[MAX_WORDS + 1]) {
    char between = strchr(line, '\t') ? '\t' : ' ';
    unsigned count = 0;

    while (line) {
        char *end = strchr(line, between);

        if (end)
            *end++ = '\0';
        if (between == '\t' || *line) {
            if (count == MAX_WORDS)
                return MAX_WORDS + 1;
            words[count++] = line;
        }
        line = end;
    }
    words[count] = NULL;
    return count;
}

/* Returns true if `word` is a valid request ID. With --json it must be UTF-8, because the answer
 * repeats it. */
static bool is_valid_id(const struct session_settings *set, const char *word) {
    return *word && *word != '!' && strlen(word) <= ID_MAX_BYTES && !strpbrk(word, " \t") &&
           !text_has_control(word) && (!set->json || text_is_utf8(word));
}

static const struct request_spec *find_request_spec(const char *name, struct error *why) {
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        if (strcmp(rows[i].name, name) == 0)
            return &rows[i];
    error_set(why, FAILED, EXIT_USAGE, "unknown request '%s': see vlock-session(1)", name);
    return NULL;
}

static enum outcome parse_request_options(const struct session_settings *set,
                                          const struct request_spec *row, char **words,
                                          struct options *out, struct error *why) {
    enum outcome outcome = options_parse(words, out, why);

    out->files = set->files;
    if (outcome != DONE && out->unknown)
        hint_unknown_option(out, row->bit, why);
    if (outcome != DONE || options_reject_unsupported(out, row->name, row->bit, why) != DONE)
        return FAILED;
    if (out->operand_count != row->operands)
        return error_set(why, FAILED, EXIT_USAGE, "usage: ID %s", row->usage);
    return conflicts_check(out, why);
}

/* ---- tasks ---- */

/* Validates --token, --as and the first operand. NAME and HANDLE follow the same rules, except that
 * a NAME must also fit into a key together with the prefix. */
static enum outcome check_name_and_token(const struct session_settings *set, enum verb verb,
                                         const struct options *options, struct error *why) {
    const char *name = options->operands[0], *as = options->value[OPT_AS];

    if (options->value[OPT_TOKEN] && token_check(options->value[OPT_TOKEN], why) != DONE)
        return FAILED;
    if (as && settings_check_name(as, EXIT_USAGE, why) != DONE)
        return FAILED;
    if (verb_takes_lock_name(verb) && strlen(set->prefix) + strlen(name) > KEY_MAX_BYTES)
        return error_set(why, FAILED, EXIT_USAGE,
                         "prefix and NAME together are too long: %d bytes at most", KEY_MAX_BYTES);
    return settings_check_name(name, EXIT_USAGE, why);
}

/* Reads the request's TTL, its wait deadline, and the DUR of an extend. */
static enum outcome read_ttl_and_wait(const struct session_settings *set,
                                      const struct request_spec *row, const struct options *options,
                                      struct task *out, struct error *why) {
    int64_t wait_ms = CLOCK_NEVER;
    bool given;

    out->ms = row->verb == VERB_REACQUIRE ? 0 : set->ttl_ms;
    /* settings_ttl() may advise `none`, and does not see a quorum in the session's -u. */
    if (options->value[OPT_TTL] &&
        (store_can(set->store, STORE_CAN_ENDLESS)
             ? settings_ttl(options, true, &out->ms, &given, why)
             : settings_duration(options, OPT_TTL, &out->ms, why)) != DONE)
        return FAILED;
    if (row->verb == VERB_REACQUIRE && out->ms == TTL_NONE)
        return error_set(why, FAILED, EXIT_USAGE, STORE_RESET_TO_NONE);
    if (row->bit & (LINE_ACQUIRE | LINE_WAIT) && settings_wait(options, &wait_ms, why) != DONE)
        return FAILED;
    out->begun_ms = clock_now_ms();
    out->deadline_ms = wait_ms ? clock_after(clock_now_ms(), wait_ms) : 0;
    if (row->verb == VERB_EXTEND && (!duration_parse(options->operands[1], &out->ms) || !out->ms))
        return error_set(why, FAILED, EXIT_USAGE, "bad DUR '%s': %s",
                         text_cut_password(options->operands[1]),
                         duration_error_advice(options->operands[1], false, DURATION_FORM));
    return DONE;
}

/* Reads an acquire's --shared or --slots, and checks that the store supports that limit and the
 * TTL. */
static enum outcome read_holder_limit(const struct session_settings *set,
                                      const struct options *options, struct task *out,
                                      struct error *why) {
    if (settings_holder_limit(options, &out->limit, why) != DONE)
        return FAILED;
    if (out->limit > 1 && !store_can(set->store, STORE_CAN_GROUP))
        return error_set(why, FAILED, EXIT_USAGE,
                         "a quorum has one holder at a time: leave out --shared and --slots");
    if (out->ms == TTL_NONE && !store_can(set->store, STORE_CAN_ENDLESS))
        return error_set(why, FAILED, EXIT_USAGE,
                         "a quorum has no locks without expiry: use a DUR for -t");
    return DONE;
}

static size_t string_size(const char *text) {
    return text ? strlen(text) + 1 : 0;
}

static struct task *make_task(const struct session_settings *set, const char *id,
                              const struct request_spec *row, const struct options *options,
                              struct error *why) {
    const char *first = options->operand_count ? options->operands[0] : "";
    const char *as = options->value[OPT_AS] ? options->value[OPT_AS] : first;
    const char *note = row->verb == VERB_ACQUIRE ? settings_value(options, OPT_NOTE) : NULL;
    const char *token = options->value[OPT_TOKEN];
    const char *file = options->value[OPT_TOKEN_FILE];
    struct task read = {.verb = row->verb,
                        .replace = options->value[OPT_REPLACE] != NULL,
                        .no_renew = options->value[OPT_NO_RENEW] != NULL};
    struct task *task;
    char *at;

    if (row->verb == VERB_CANCEL && !is_valid_id(set, first)) {
        error_set(why, FAILED, EXIT_USAGE, "'%s' is no ID of a request", first);
        return NULL;
    }
    if ((row->operands && row->verb != VERB_CANCEL &&
         check_name_and_token(set, row->verb, options, why) != DONE) ||
        read_ttl_and_wait(set, row, options, &read, why) != DONE ||
        (row->verb == VERB_ACQUIRE && read_holder_limit(set, options, &read, why) != DONE))
        return NULL;
    task = malloc(sizeof *task + string_size(id) + string_size(as) + string_size(first) +
                  string_size(note) + string_size(token) + string_size(file));
    if (!task) {
        error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
        return NULL;
    }
    *task = read;
    at = task->text;
    task->id = copy_string_and_advance(&at, id);
    task->handle = copy_string_and_advance(&at, as);
    task->name = copy_string_and_advance(&at, first);
    task->note = copy_string_and_advance(&at, note);
    task->token = copy_string_and_advance(&at, token);
    task->file = copy_string_and_advance(&at, file);
    return task;
}

static struct task *parse_request(const struct session_settings *set, const struct table *tasks,
                                  char **words, struct error *why) {
    const struct request_spec *row = find_request_spec(words[1], why);
    struct options options;

    if (row && task_find(tasks, words[0]))
        error_set(why, FAILED, EXIT_USAGE, "the ID '%s' is in use", words[0]);
    else if (row && parse_request_options(set, row, words + 1, &options, why) == DONE)
        return make_task(set, words[0], row, &options, why);
    return NULL;
}

enum outcome line_too_long(struct error *why) {
    return error_set(why, FAILED, EXIT_USAGE, "a request is too long: use at most %d bytes",
                     LINE_MAX_BYTES);
}

enum outcome line_parse(const struct session_settings *set, const struct table *tasks, char *line,
                        size_t length, struct parsed_line *out, struct error *why) {
    char *words[MAX_WORDS + 1];
    unsigned count;

    *out = (struct parsed_line){0};
    if (length && line[length - 1] == '\r')
        length--;
    line[length] = '\0';
    if (length > LINE_MAX_BYTES)
        return line_too_long(why);
    if (strlen(line) != length)
        return error_set(
            why, FAILED, EXIT_USAGE,
            "a request contains a NUL byte: leave it out, and write UTF-8, not UTF-16");
    count = split_words(line, words);
    if (count == 0)
        return DONE;
    if (text_begins(words[0], TEXTFILE_BOM) && words[0][strlen(TEXTFILE_BOM)])
        words[0] += strlen(TEXTFILE_BOM);
    if (!is_valid_id(set, words[0]))
        return error_set(why, FAILED, EXIT_USAGE,
                         "bad ID: use 1 to %d bytes without spaces, and no '!' in front%s",
                         ID_MAX_BYTES,
                         strchr(words[0], ' ') ? "; a line with a TAB is split only at TABs" : "");
    out->id = words[0];
    if (count > MAX_WORDS)
        return error_set(why, FAILED, EXIT_USAGE, "a request has too many words");
    if (count < 2)
        return error_set(why, FAILED, EXIT_USAGE, "no request after the ID '%s'", out->id);
    out->task = parse_request(set, tasks, words, why);
    return out->task ? DONE : FAILED;
}
