/* free_wait.h - decides when a wait for a free lock is over (`vlock wait`, and `wait` in a
 * session), and what `locked` answers.
 *
 * A lock without a holder is not free yet while clients are queued for it, or during a grace
 * period, in which a lost holder may still be working. A waiter that runs takes such a lock within
 * a known time. If the lock has no new grant for longer than that, its waiters are frozen, and no
 * longer count.
 *
 * Reading the queue takes time in proportion to its length. So the wait reads it only in its first
 * request, and when the lock has no holder. */
#ifndef VLOCK_LOCK_FREE_WAIT_H
#define VLOCK_LOCK_FREE_WAIT_H

#include <stdbool.h>
#include <stdint.h>

#include "store/store.h"

enum { FREE_WAIT_POLL_MS = 200 };

/* Begins as all zero. */
struct free_wait {
    bool listens;      /* the next request leaves the queue out, and store_listen() may follow it */
    bool is_known;     /* an answer has shown that the store knows the lock */
    int64_t unheld_ms; /* since when the lock has had neither a holder nor a new grant; or 0 */
    uint64_t fence;    /* the last fence at that time */
};

enum free_wait_move {
    FREE_WAIT_FREE,
    FREE_WAIT_UNKNOWN, /* free, and the store has never seen the lock */
    FREE_WAIT_CONFIRM, /* no holder, but the lock may not be free: ask again now */
    /* In the remaining cases the answer describes a busy lock. If the wait goes on: */
    FREE_WAIT_RESEND, /* send the next request now */
    FREE_WAIT_LISTEN, /* call store_listen() */
    FREE_WAIT_POLL    /* send the next request after FREE_WAIT_POLL_MS */
};

/* Sets what the next REQ_PEEK about the lock `name` reads. */
void free_wait_fill_request(const struct free_wait *wait, const char *name,
                            struct request *request);

/* Takes the answer to `request`, and returns what to do. If the lock has no holder but is not free,
 * sets answer->kept, and answer->ttl_ms to what is left of a grace period, if there is one. */
enum free_wait_move free_wait_on_answer(struct free_wait *wait, const struct request *request,
                                        struct answer *answer, int64_t now_ms);

enum locked_move {
    LOCKED_YES,
    LOCKED_NO,
    LOCKED_RESEND, /* send the next request now */
    LOCKED_POLL    /* send the next request after FREE_WAIT_POLL_MS */
};

/* The same for `locked`, whose `wait` must begin with `is_known`. A lock without a holder is polled
 * until a waiter has got it, or the waiters count as frozen. A grace period is not waited for. */
enum locked_move free_wait_on_locked_answer(struct free_wait *wait, const struct request *request,
                                            struct answer *answer, int64_t now_ms);

#endif
