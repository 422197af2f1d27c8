/* session_test.c - requests to a session (session/session.h), good and bad, against a store
 * that answers as it is told, under a clock of its own.
 *
 * An input is a file of session_corpus: its first line is what the store answers, one letter for
 * each request (see fate()), again from the front when it is over; the others are what the
 * program writes to the session. What must hold, whatever the input is:
 *
 *   - there are as many answers as requests, and each has six columns;
 *   - when the program hangs up, everything comes to an end, and no memory is left;
 *   - a lock that the store gave is released, withdrawn, or was lost. */
#include "session/session.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client.h"
#include "session/file.h"
#include "told_store.h"

enum { MOST_STEPS = 20000 };

/* ---- token files: the inputs name any path ---- */

enum outcome session_file_prepare(const struct session_settings *set, struct task *task,
                                  const char *token, struct error *why) {
    (void)set;
    (void)token;
    return task->file && *task->file == '/'
               ? error_set(why, FAILED, EXIT_CANNOT_WRITE, "no such directory")
               : DONE;
}

enum outcome session_file_publish(struct task *task, uint64_t fence, struct error *why) {
    (void)why;
    return task->file && fence % 2 && now_ms % 2 ? PENDING : DONE;
}

const char *session_file_unchecked_old_token(const struct task *task) {
    (void)task;
    return NULL;
}

bool session_file_record_if_old_token_reply(struct task *task, const char *token,
                                            enum outcome outcome) {
    (void)task;
    (void)token;
    (void)outcome;
    return false;
}

void session_file_discard(struct task *task) {
    (void)task;
}

void session_file_remove(const char *path, const char *token) {
    (void)path;
    (void)token;
}

/* ---- the program ---- */

/* Returns how many answers there are among what the session has said, and forgets it. */
static unsigned hear(struct session *s) {
    unsigned answers = 0;
    char *text = client_read(s), *end;

    for (char *line = text; *line; line = end + 1) {
        int status, at = 0;

        end = strchr(line, '\n');
        if (!end) {
            wrong = "a line without an end";
            break;
        }
        *end = '\0';
        answers += s->set->json ? strncmp(line, "{\"id\":", 6) == 0 : *line != '!';
        if (s->set->json ? *line != '{' || end[-1] != '}'
                         : sscanf(line, "%*s %d %*s %*s %*s %n", &status, &at) != 1 || !at)
            wrong = "a malformed line";
    }
    free(text);
    return answers;
}

/* Does all that can be done now. Returns the number of answers. */
static unsigned work(struct session *s) {
    struct lock_event event;
    unsigned steps = 0;

    while (!wrong && lock_next(s->set->store, &event)) {
        dispatch_event(s, &event);
        if (++steps > MOST_STEPS)
            wrong = "it goes on for ever";
    }
    handles_run_timers(s);
    dispatch_lines(s);
    return hear(s);
}

static void pass_time(struct session *s) {
    told_go_on((struct told_store *)(void *)s->set->store, timers_next_ms(&s->handles.timers));
}

/* Returns how many lines of `text` are requests, well-formed or not. */
static unsigned count_requests(const char *text, size_t length) {
    unsigned count = 0;
    const char *end;

    for (; (end = memchr(text, '\n', length)) != NULL; text = end + 1) {
        size_t line = (size_t)(end - text), blanks = 0;

        length -= line + 1;
        if (line && text[line - 1] == '\r')
            line--;
        while (blanks < line && text[blanks] == ' ')
            blanks++;
        count += blanks < line;
    }
    return count;
}

/* Writes `text` to the session bit by bit. Returns the number of answers. */
static unsigned write_all(struct session *s, struct told_store *told, const char *text,
                          size_t length) {
    unsigned answers = 0;

    while (length && !s->quit && !wrong) {
        size_t room = INPUT_BYTES - s->input.length, some = length / 3 + 1;

        some = some < room ? some : room;
        client_write(s, text, some);
        text += some;
        length -= some;
        told->notices = 3;
        answers += work(s);
        pass_time(s);
        answers += work(s);
    }
    return answers;
}

/* The program hangs up. Returns the number of answers. */
static unsigned hang_up(struct session *s) {
    unsigned answers = 0, steps = 0;

    s->stage = SESSION_CLOSING;
    s->close_by_ms = CLOCK_NEVER;
    dispatch_wind_down(s);
    while ((s->handles.by_name.count || s->queries.count) && !wrong) {
        answers += work(s);
        pass_time(s);
        if (++steps > MOST_STEPS)
            wrong = "it does not end";
    }
    return answers + hear(s);
}

static void serve(struct session *s, struct told_store *told, const char *text, size_t length) {
    unsigned requests = count_requests(text, length);
    unsigned answers = write_all(s, told, text, length);
    bool quit;

    answers += hang_up(s);
    quit = s->quit != NULL;
    if (quit)
        task_answer_word(s, s->quit, EXIT_DONE, "bye");
    answers += hear(s);
    if (!wrong && s->tasks.count)
        wrong = "a request has no answer";
    if (!wrong && (quit ? answers > requests : answers != requests))
        wrong = "there are more or fewer answers than requests";
    if (s->no_memory || s->replies.no_memory)
        wrong = "there is no memory";
}

static void take(const char *data, size_t size) {
    const char *end = memchr(data, '\n', size);
    char *fates = end ? strndup(data, (size_t)(end - data)) : NULL;
    struct told_store told = {.store.kind = &told_kind, .fates = fates};
    struct messages messages = {.quiet = true};
    struct connect_options connect = {.connect_timeout_ms = 5000, .reply_timeout_ms = 5000};
    struct session_settings set = {.store = &told.store,
                                   .messages = &messages,
                                   .connect = &connect,
                                   .prefix = "",
                                   .display = "",
                                   .store_url = "",
                                   .ttl_ms = 60000,
                                   .json = fates && strchr(fates, 'J'),
                                   .progress = true};
    struct session *s = fates ? client_begin(&set) : NULL;

    if (!s)
        return;
    serve(s, &told, end + 1, size - (size_t)(end + 1 - data));
    client_end(s);
    timers_free(&told.store.due);
    free(fates);
}

#include "corpus.h"
