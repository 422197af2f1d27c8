/* clock.h - the clocks that vlock uses, in milliseconds.
 *
 * Leases and waits run on CLOCK_BOOTTIME, which keeps counting while the machine is suspended.
 * The wall clock is for times that people read, and for numbers that must keep growing after a
 * reboot. A deadline is an instant on CLOCK_BOOTTIME; CLOCK_NEVER is a deadline that never
 * comes. */
#ifndef VLOCK_BASE_CLOCK_H
#define VLOCK_BASE_CLOCK_H

#include <stdint.h>

#define CLOCK_NEVER INT64_MAX

/* Returns the time on CLOCK_BOOTTIME, rounded down to a millisecond. */
int64_t clock_now_ms(void);

/* Returns the time on CLOCK_BOOTTIME in microseconds, to measure how long something takes. */
int64_t clock_now_us(void);

/* Return the time on the wall clock since 1970, in milliseconds and in microseconds. */
int64_t clock_wall_ms(void);
int64_t clock_wall_us(void);

/* Returns `start_ms` plus `span_ms`. CLOCK_NEVER if either is CLOCK_NEVER or the sum overflows. */
int64_t clock_after(int64_t start_ms, int64_t span_ms);

/* Adds jitter to a retry delay: returns a random delay between half of `pause_ms` and all of it, at
 * least 1 ms. Clients that fail at the same moment then do not all retry at the same moment. */
int64_t clock_randomize_delay_ms(int64_t pause_ms);

/* Returns the earlier of two instants. */
int64_t clock_earlier(int64_t a_ms, int64_t b_ms);

#endif
