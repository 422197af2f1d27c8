/* state.h - struct session: the stage, which all parts obey, and the state of each part.
 *
 * A part writes only its own member. Any part may set `no_memory`, which ends the session. */
#ifndef VLOCK_SESSION_STATE_H
#define VLOCK_SESSION_STATE_H

#include "base/clock.h"
#include "session/handles.h"
#include "session/input.h"
#include "session/outage.h"
#include "session/query.h"

/* One iteration of the event loop spends at most this long on request lines, and at most this long
 * on expired timers. */
enum { SLICE_MS = 10 };

enum session_stage {
    SESSION_OPEN,
    /* after a signal: no new acquires, but held locks stay until the client releases them */
    SESSION_ENDING,
    SESSION_CLOSING /* all waits are cancelled and all locks released */
};

struct session {
    const struct session_settings *set;
    bool no_memory;

    /* Written by session.c, and by the two functions below: */
    enum session_stage stage;
    /* The first signal that the session received, and the time at which it arrived. */
    int signo;
    int64_t signalled_ms;
    /* a second signal has arrived: stop reading stdin, and exit without waiting for the client to
     * read stdout */
    bool second_signal;
    bool input_is_empty; /* after a signal, all input that was sent before it has been processed */
    bool hung_up; /* the client has closed stdin: read the remaining input, ignoring the limits */
    int64_t slice_ends_ms; /* after this time, postpone slow work to the next loop iteration */
    /* The deadline for exiting, once the session is closing. Pending releases get extra time. */
    int64_t close_by_ms;

    struct task *quit; /* dispatch.c: the `quit` request, which is answered last; or NULL */
    struct input input;
    struct outage outage;
    struct handles handles;
    struct queries queries;
    struct table tasks; /* task.c: the unanswered tasks, by ID */
    struct replies replies;
};

static inline void session_begin_slice(struct session *s) {
    s->slice_ends_ms = clock_now_ms() + SLICE_MS;
}

static inline void session_count_closing_time_from(struct session *s, int64_t from_ms) {
    s->close_by_ms = clock_after(from_ms, s->set->connect->reply_timeout_ms);
}

#endif
