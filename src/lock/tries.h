/* tries.h - the rule of --tries: counts the failures of a job in the present period of --once.
 *
 * No store counts. Each answer to an acquire brings the lock's history, which was read in the same
 * atomic operation. Nobody else can start or end a run between a grant and its release, so the
 * count that comes with the grant is exact. A run that has no try left gives the grant back unused,
 * which writes no event. If it finds the lock busy, it gives up at once, and so does not preempt or
 * supersede a run that it would not replace. */
#ifndef VLOCK_LOCK_TRIES_H
#define VLOCK_LOCK_TRIES_H

#include "store/events.h"

_Static_assert((int)TRIES_MAX <= (int)FAILURES_KEPT, "a store keeps enough failures");

struct tries {
    uint64_t limit;      /* N */
    int64_t duration_ms; /* of --once DUR; otherwise 0 */
    /* filled in by the store */
    struct last_result history;
    struct events events;
    /* set by tries_count() */
    unsigned failures;
    bool is_incomplete; /* the history is known to have lost a part of this period */
};

/* Counts after the store has answered an acquire of `job`, which has `past`. `now_ms` is
 * CLOCK_BOOTTIME, and `wall_ms` this host's wall clock. */
void tries_count(struct tries *tries, const struct job *job, int64_t now_ms, int64_t wall_ms);

/* Returns true if the last count forbids the command to start. `tries` is NULL without --tries. */
bool tries_forbid_run(const struct tries *tries);

#endif
