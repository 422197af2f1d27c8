/* events.h - what `vlock history` shows: the last events of a lock, as the stores keep them.
 *
 * A store writes an event in the step that causes it, if it `writes_events`, and never fails a
 * request for that. It keeps the last EVENTS_KEPT, and the last failure: an OUTCOME that is no
 * success, or a death. ASK_FORGET removes them. An event is one line:
 *
 *     KIND UNSEEN USER FENCE ENDED STATUS OUTCOME WHO
 *
 *     run      a result was recorded, also the "lost" of a stop or a break
 *     acquire  a grant without a result was released, or has "failed" and become a pause
 *     died     the store has found that a lease has ended by itself
 *     stop, break, pause, resume    see event_deed(). They follow the event of the grant they end
 *
 * UNSEEN grants have ended without an event since the event before; one that was passed on unused
 * does not count. USER is percent-encoded. FENCE is the grant's, and ENDED the store's wall clock.
 * WHO is a token without "vl1:RANDOM:". What is not known is "-". A holder that is answered LOST
 * fills in the USER of its own event. */
#ifndef VLOCK_STORE_EVENTS_H
#define VLOCK_STORE_EVENTS_H

#include "base/username.h"
#include "store/store.h"

/* What stands before a WHO in a name: see "Names" in store.h. */
#define BLANK_TOKEN "vl1:00000000000000000000000000000000:"

enum { EVENTS_KEPT = 20, EVENT_USER_BYTES = 3 * USERNAME_BYTES };

enum event_kind {
    EVENT_RUN,
    EVENT_ACQUIRE,
    EVENT_DIED,
    EVENT_STOP,
    EVENT_BREAK,
    EVENT_PAUSE,
    EVENT_RESUME,
    EVENT_KINDS
};

extern const char *const event_words[EVENT_KINDS];

struct event {
    enum event_kind kind;
    uint64_t unseen;
    char user[USERNAME_BYTES]; /* empty: not known */
    struct run_result of;      /* without `by` */
};

struct events {
    uint64_t unseen;  /* grants since the newest event */
    uint64_t dropped; /* events between the last of `all`, which is a failure, and the others */
    unsigned damaged; /* lines that could not be read */
    unsigned count;
    struct event all[EVENTS_KEPT + 1]; /* the newest first */
    /* The same for holders that have died since. A later request will write their events. */
    unsigned unnoted_count;
    struct event unnoted[EVENTS_KEPT];
};

/* Adds the event in `line`, which any client can have written, after the others. */
void events_add(struct events *events, const char *line);
void events_add_unnoted(struct events *events, const char *line);

/* Returns what an operator, a failure or --preempt does with this request if that succeeds, and
 * sets *token to the one that names them. EVENT_KINDS: nothing. */
enum event_kind event_deed(const struct request *request, const char **token);

/* Return the WHO of a token, and the USER of this process. */
const char *event_who(const char *token);
const char *event_user(char user[EVENT_USER_BYTES]);

#endif
