/* waiting.h - the retry intervals that the waiters of all stores share. The wait.c of each store
 * explains how it uses them. */
#ifndef VLOCK_STORE_WAITING_H
#define VLOCK_STORE_WAITING_H

#include <stdint.h>

#include "base/clock.h"

enum {
    /* A waiter that is notified that it is now first in the queue delays its next request by this
     * time, as the lock may be handed off to it sooner. In a fast queue it usually is. */
    LAZY_MS = 5,

    /* The first RANKS waiters retry when the holder's lease expires, RANK_MS apart, because the
     * first waiter may be suspended or dead. */
    RANKS = 3,
    RANK_MS = 20,

    /* A waiter that gets no notification retries after SLOW_MS, so that a lost message cannot block
     * it for ever. Near the front of the queue it retries sooner: after SLOW_STEP_MS for each
     * position. */
    SLOW_MS = 30000,
    SLOW_STEP_MS = 1500,

    /* The longest interval between two requests of a polling waiter. Each store chooses the first
     * interval, and doubles it up to this limit. */
    POLL_MOST_MS = 200
};

/* Returns how long the waiter at queue position `place` waits for a notification before it retries
 * anyway. The first waiter (0), and one without a position (-1), wait the longest. */
static inline int64_t waiting_fallback_ms(int64_t place) {
    return place > 0 ? clock_earlier((place + 1) * SLOW_STEP_MS, SLOW_MS) : SLOW_MS;
}

#endif
