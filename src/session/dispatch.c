/* dispatch.c - connects the parts of a session. */
#include "session/dispatch.h"

#include <stdlib.h>

#include "session/line.h"

enum { MAX_PENDING_REQUESTS = 65536 }; /* with this many unanswered requests, stop reading stdin */

struct session *session_new(const struct session_settings *set) {
    struct session *s = calloc(1, sizeof *s);

    if (!s || !handles_init(&s->handles, set->pid)) {
        free(s);
        return NULL;
    }
    s->set = set;
    return s;
}

void session_free(struct session *s) {
    replies_close(&s->replies);
    outage_end_probe(&s->outage);
    handles_free(s);
    queries_free(&s->queries);
    table_free(&s->tasks);
    free(s);
}

bool dispatch_accepts_requests(const struct session *s) {
    return s->hung_up || (s->tasks.count < MAX_PENDING_REQUESTS &&
                          replies_pending(&s->replies) < MAX_PENDING_OUTPUT &&
                          store_backpressure_until_ms(s->set->store) <= clock_now_ms());
}

bool dispatch_has_ready_line(const struct session *s) {
    return !s->quit && input_has_line(&s->input) && dispatch_accepts_requests(s);
}

/* Writes the error answer for an invalid request line. `id` is NULL if the line has no valid ID. */
static void answer_bad_request(struct session *s, const char *id, const struct error *why) {
    const struct reply reply = {.status = (int)why->status,
                                .word = exit_status_name(why->status),
                                .message = why->text};

    message_note(s->set->messages, "%s", why->text);
    replies_add(&s->replies, id ? id : "?", &reply);
}

static void begin_request(struct session *s, struct task *task) {
    handles_on_id_reused(s, task->id);
    task_add(s, task);
    switch (task->verb) {
    case VERB_ACQUIRE:
    case VERB_RELEASE:
    case VERB_EXTEND:
    case VERB_REACQUIRE:
        handles_enqueue(s, task);
        return;
    case VERB_OWNED:
        query_begin_owned(s, task, handles_use_lock(s, task->handle));
        return;
    case VERB_LOCKED:
    case VERB_STATUS:
    case VERB_WAIT:
        query_begin(s, task);
        return;
    case VERB_CANCEL:
        handles_cancel(s, task);
        return;
    case VERB_PING:
        task_answer_word(s, task, EXIT_DONE, "pong");
        return;
    case VERB_QUIT:
        s->quit = task;
        return;
    }
}

static void dispatch_line(struct session *s, char *line, size_t length) {
    struct parsed_line parsed;
    struct error why = {0};

    if (line_parse(s->set, &s->tasks, line, length, &parsed, &why) != DONE)
        answer_bad_request(s, parsed.id, &why);
    else if (parsed.task)
        begin_request(s, parsed.task);
}

void dispatch_lines(struct session *s) {
    session_begin_slice(s);
    while (dispatch_has_ready_line(s)) {
        size_t length;
        char *line = input_take_line(&s->input, &length);

        if (line)
            dispatch_line(s, line, length);
        if (clock_now_ms() >= s->slice_ends_ms)
            break;
    }
    if (input_skip_overlong_line(&s->input)) {
        struct error why = {0};

        line_too_long(&why);
        answer_bad_request(s, NULL, &why);
    }
}

void dispatch_event(struct session *s, const struct lock_event *event) {
    if (event->lock == &s->outage.probe) {
        outage_on_probe_done(s);
    } else if (event->type == LOCK_ANSWERED) {
        struct task *deadlocked = query_on_event(s, event);

        if (deadlocked)
            handles_fail_deadlocked(s, deadlocked, &event->by.answer);
    } else {
        handles_on_event(s, event);
    }
}

void dispatch_wind_down(struct session *s) {
    handles_wind_down(s);
    query_stop_waits(s);
}

void dispatch_answer_remaining(struct session *s) {
    task_detach_cancellers(s);
    for (struct table_entry *entry = table_walk(&s->tasks, NULL), *next; entry; entry = next) {
        struct task *task = entry->owner;

        next = table_walk(&s->tasks, entry);
        if (task->query)
            query_abort(s, task, EXIT_UNREACHABLE, "unanswered");
        else if (task != s->quit)
            task_answer_word(s, task, EXIT_UNREACHABLE, "unanswered");
    }
}
