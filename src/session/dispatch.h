/* dispatch.h - gives each request and each event of the store to the part that it belongs to.
 * Nothing here sleeps, so a test can take the place of the loop. */
#ifndef VLOCK_SESSION_DISPATCH_H
#define VLOCK_SESSION_DISPATCH_H

#include "session/state.h"

/* Returns NULL if out of memory. The caller initializes `replies`. */
struct session *session_new(const struct session_settings *set);
void session_free(struct session *s);

/* Returns true if the numbers of pending requests and of unwritten bytes are below their limits,
 * and a new request would not delay a renewal. */
bool dispatch_accepts_requests(const struct session *s);

/* dispatch_lines() starts the requests of the buffered lines, for at most SLICE_MS and while
 * dispatch_has_ready_line() is true. */
bool dispatch_has_ready_line(const struct session *s);
void dispatch_lines(struct session *s);

void dispatch_event(struct session *s, const struct lock_event *event);

/* Tells the parts that s->stage has changed. */
void dispatch_wind_down(struct session *s);

/* Answers all remaining tasks except `quit` with `unanswered`, when the session's time is up. */
void dispatch_answer_remaining(struct session *s);

#endif
