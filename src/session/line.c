/* line.c - reads requests from stdin: lines, words, options. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/duration.h"
#include "base/text.h"
#include "base/textfile.h"
#include "conf/options/conflicts.h"
#include "conf/options/hints.h"
#include "conf/options/options.h"
#include "conf/settings.h"
#include "session/internal.h"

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

/* ---- lines ---- */

/* Records the end of stdin, and warns about an unterminated last line. Such a line is not executed,
 * because its writer may have died in the middle of a NAME. */
static void on_stdin_eof(struct session *s) {
    size_t length = s->input_length;

    s->input_ended = true;
    while (length && s->input[length - 1] == ' ')
        length--;
    if (length && s->input[length - 1] != '\n')
        message_warning(s->set->messages,
                        "the last request was not carried out: end each one with a line feed%s",
                        s->input[length - 1] == '\r' ? ", not with a carriage return" : "");
}

void session_read_stdin(struct session *s) {
    size_t room = sizeof s->input - s->input_length;
    ssize_t got = room ? read(STDIN_FILENO, s->input + s->input_length, room) : 0;

    if (got > 0)
        s->input_length += (size_t)got;
    else if (room && !(got < 0 && (errno == EAGAIN || errno == EINTR)))
        on_stdin_eof(s);
}

bool session_can_accept_requests(const struct session *s) {
    return s->hung_up || (s->tasks.count < MAX_PENDING_REQUESTS &&
                          session_pending_output(s) < MAX_PENDING_OUTPUT &&
                          store_backpressure_until_ms(s->set->store) <= clock_now_ms());
}

bool session_has_ready_lines(const struct session *s) {
    return !s->quit && session_can_accept_requests(s) && memchr(s->input, '\n', s->input_length);
}

/* Writes the error answer for an invalid request line. `id` is NULL if the line has no valid ID. */
static void answer_bad_request(struct session *s, const char *id, const struct error *why) {
    const struct reply reply = {.status = (int)why->status,
                                .word = exit_status_name(why->status),
                                .message = why->text};

    message_note(s->set->messages, "%s", why->text);
    session_write_reply(s, id ? id : "?", &reply);
}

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
static bool is_valid_id(const struct session *s, const char *word) {
    return *word && *word != '!' && strlen(word) <= ID_MAX_BYTES && !strpbrk(word, " \t") &&
           !text_has_control(word) && (!s->set->json || text_is_utf8(word));
}

static const struct request_spec *find_request_spec(const char *name, struct error *why) {
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        if (strcmp(rows[i].name, name) == 0)
            return &rows[i];
    error_set(why, FAILED, EXIT_USAGE, "unknown request '%s': see vlock-session(1)", name);
    return NULL;
}

static enum outcome parse_request_options(const struct session *s, const struct request_spec *row,
                                          char **words, struct options *out, struct error *why) {
    enum outcome outcome = options_parse(words, out, why);

    out->files = s->set->files;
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
static enum outcome check_name_and_token(const struct session *s, enum verb verb,
                                         const struct options *options, struct error *why) {
    const char *name = options->operands[0], *as = options->value[OPT_AS];

    if (options->value[OPT_TOKEN] && token_check(options->value[OPT_TOKEN], why) != DONE)
        return FAILED;
    if (as && settings_check_name(as, EXIT_USAGE, why) != DONE)
        return FAILED;
    if (verb_takes_lock_name(verb) && strlen(s->set->prefix) + strlen(name) > KEY_MAX_BYTES)
        return error_set(why, FAILED, EXIT_USAGE,
                         "prefix and NAME together are too long: %d bytes at most", KEY_MAX_BYTES);
    return settings_check_name(name, EXIT_USAGE, why);
}

/* Reads the request's TTL, its wait deadline, and the DUR of an extend. */
static enum outcome read_ttl_and_wait(const struct session *s, const struct request_spec *row,
                                      const struct options *options, struct task *out,
                                      struct error *why) {
    int64_t wait_ms = CLOCK_NEVER;
    bool given;

    out->ms = row->verb == VERB_REACQUIRE ? 0 : s->set->ttl_ms;
    /* settings_ttl() may advise `none`, and does not see a quorum in the session's -u. */
    if (options->value[OPT_TTL] &&
        (store_can(s->set->store, STORE_CAN_ENDLESS)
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
static enum outcome read_holder_limit(const struct session *s, const struct options *options,
                                      struct task *out, struct error *why) {
    if (options_holder_limit(options, &out->limit, why) != DONE)
        return FAILED;
    if (out->limit > 1 && !store_can(s->set->store, STORE_CAN_GROUP))
        return error_set(why, FAILED, EXIT_USAGE,
                         "a quorum has one holder at a time: leave out --shared and --slots");
    if (out->ms == TTL_NONE && !store_can(s->set->store, STORE_CAN_ENDLESS))
        return error_set(why, FAILED, EXIT_USAGE,
                         "a quorum has no locks without expiry: use a DUR for -t");
    return DONE;
}

const char *session_copy_string_and_advance(char **to, const char *text) {
    const char *copy = *to;

    if (!text)
        return NULL;
    memcpy(*to, text, strlen(text) + 1);
    *to += strlen(text) + 1;
    return copy;
}

static size_t string_size(const char *text) {
    return text ? strlen(text) + 1 : 0;
}

static struct task *make_task(const struct session *s, const char *id,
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

    if (row->verb == VERB_CANCEL && !is_valid_id(s, first)) {
        error_set(why, FAILED, EXIT_USAGE, "'%s' is no ID of a request", first);
        return NULL;
    }
    if ((row->operands && row->verb != VERB_CANCEL &&
         check_name_and_token(s, row->verb, options, why) != DONE) ||
        read_ttl_and_wait(s, row, options, &read, why) != DONE ||
        (row->verb == VERB_ACQUIRE && read_holder_limit(s, options, &read, why) != DONE))
        return NULL;
    task = malloc(sizeof *task + string_size(id) + string_size(as) + string_size(first) +
                  string_size(note) + string_size(token) + string_size(file));
    if (!task) {
        error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
        return NULL;
    }
    *task = read;
    at = task->text;
    task->id = session_copy_string_and_advance(&at, id);
    task->handle = session_copy_string_and_advance(&at, as);
    task->name = session_copy_string_and_advance(&at, first);
    task->note = session_copy_string_and_advance(&at, note);
    task->token = session_copy_string_and_advance(&at, token);
    task->file = session_copy_string_and_advance(&at, file);
    return task;
}

static void begin_request(struct session *s, struct task *task) {
    switch (task->verb) {
    case VERB_ACQUIRE:
    case VERB_RELEASE:
    case VERB_EXTEND:
    case VERB_REACQUIRE:
        session_enqueue_task(s, task);
        return;
    case VERB_OWNED:
    case VERB_LOCKED:
    case VERB_STATUS:
    case VERB_WAIT:
        session_begin_query(s, task);
        return;
    case VERB_CANCEL:
        session_cancel(s, task);
        return;
    case VERB_PING:
        session_answer_word(s, task, EXIT_DONE, "pong");
        return;
    case VERB_QUIT:
        s->quit = task;
        return;
    }
}

static void process_request(struct session *s, unsigned count, char **words) {
    const struct request_spec *row;
    const char *id = words[0];
    struct options options;
    struct error why = {0};
    struct task *task;

    if (count < 2) {
        error_set(&why, FAILED, EXIT_USAGE, "no request after the ID '%s'", id);
        answer_bad_request(s, id, &why);
        return;
    }
    row = find_request_spec(words[1], &why);
    if (row && session_find_task(s, id))
        error_set(&why, FAILED, EXIT_USAGE, "the ID '%s' is in use", id);
    else if (row && parse_request_options(s, row, words + 1, &options, &why) == DONE &&
             (task = make_task(s, id, row, &options, &why)) != NULL) {
        task->by_id = (struct table_entry){.owner = task, .hash = text_hash(id, strlen(id))};
        session_on_id_reused(s, id);
        table_add(&s->tasks, &task->by_id);
        begin_request(s, task);
        return;
    }
    answer_bad_request(s, id, &why);
}

static void process_line(struct session *s, char *line, size_t length) {
    char *words[MAX_WORDS + 1];
    struct error why = {0};
    unsigned count;

    if (length && line[length - 1] == '\r')
        length--;
    line[length] = '\0';
    if (length == 0)
        return;
    if (length > LINE_MAX_BYTES || strlen(line) != length) {
        if (length > LINE_MAX_BYTES)
            error_set(&why, FAILED, EXIT_USAGE, "a request is too long: use at most %d bytes",
                      LINE_MAX_BYTES);
        else
            error_set(&why, FAILED, EXIT_USAGE,
                      "a request contains a NUL byte: leave it out, and write UTF-8, not UTF-16");
        answer_bad_request(s, NULL, &why);
        return;
    }
    count = split_words(line, words);
    if (count == 0)
        return;
    if (text_begins(words[0], TEXTFILE_BOM) && words[0][strlen(TEXTFILE_BOM)])
        words[0] += strlen(TEXTFILE_BOM);
    if (!is_valid_id(s, words[0]))
        error_set(&why, FAILED, EXIT_USAGE,
                  "bad ID: use 1 to %d bytes without spaces, and no '!' in front%s", ID_MAX_BYTES,
                  strchr(words[0], ' ') ? "; a line with a TAB is split only at TABs" : "");
    else if (count > MAX_WORDS)
        error_set(&why, FAILED, EXIT_USAGE, "a request has too many words");
    if (*why.text)
        answer_bad_request(s, is_valid_id(s, words[0]) ? words[0] : NULL, &why);
    else
        process_request(s, count, words);
}

/* Rejects a line that is too long although its end has not arrived yet, and discards the rest of
 * it. */
static void skip_overlong_line(struct session *s) {
    char overlong[LINE_MAX_BYTES + 2];

    if (!s->skipping_line)
        process_line(s, memset(overlong, 'x', sizeof overlong), LINE_MAX_BYTES + 1);
    s->skipping_line = true;
    s->input_length = 0;
}

void session_process_lines(struct session *s) {
    char *at = s->input, *end;
    size_t left = s->input_length;

    s->slice_ends_ms = clock_now_ms() + SLICE_MS;
    while (left && !s->quit && session_can_accept_requests(s) &&
           (end = memchr(at, '\n', left)) != NULL) {
        if (!s->skipping_line)
            process_line(s, at, (size_t)(end - at));
        s->skipping_line = false;
        left -= (size_t)(end + 1 - at);
        at = end + 1;
        if (clock_now_ms() >= s->slice_ends_ms)
            break;
    }
    memmove(s->input, at, left);
    s->input_length = left;
    if (left > LINE_MAX_BYTES + 1 && !memchr(s->input, '\n', left))
        skip_overlong_line(s);
}
