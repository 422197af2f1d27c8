/* timers.h - a priority queue of timers, which finds the earliest of many deadlines.
 *
 * Each timer is embedded in its owner's struct, and a binary heap points to it, so setting a timer
 * does not allocate. All times are on CLOCK_BOOTTIME, in milliseconds. */
#ifndef VLOCK_BASE_TIMERS_H
#define VLOCK_BASE_TIMERS_H

#include <stdbool.h>
#include <stdint.h>

struct timer {
    void *owner; /* the struct that the timer is a member of, for the caller */
    int64_t at_ms;
    unsigned heap_index; /* index in the heap, from 1; 0: the timer is not set */
};

struct timers {
    struct timer **heap; /* heap[1] is the earliest timer; heap[0] is unused */
    unsigned count, room;
};

/* Makes room for `count` timers in total, so that timers_set() cannot fail. Returns false if out of
 * memory. */
bool timers_reserve(struct timers *timers, unsigned count);

/* Schedules or reschedules `timer` for the time `at_ms`. CLOCK_NEVER cancels the timer. */
void timers_set(struct timers *timers, struct timer *timer, int64_t at_ms);

/* Returns the instant of the earliest timer; CLOCK_NEVER if none is set. */
int64_t timers_next_ms(const struct timers *timers);

/* If the earliest timer is due, unsets and returns it; otherwise returns NULL. */
struct timer *timers_take_due(struct timers *timers, int64_t now_ms);

void timers_free(struct timers *timers);

#endif
