/* still_clock.h - stops the clock of leases (clock_now_ms()), so that no time passes between two
 * steps of a test, however long its process is held up. A forked child has the same instant.
 *
 * Nothing may sleep until an instant while the clock stands: that instant would never come. The
 * header replaces the C library's clock_gettime(), so only one file of a program includes it. */
#ifndef VLOCK_TESTS_STILL_CLOCK_H
#define VLOCK_TESTS_STILL_CLOCK_H

#include <stdbool.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static bool clock_is_still;
static struct timespec clock_stopped_at;

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's are reserved */
int clock_gettime(clockid_t id, struct timespec *now) {
    if (id == CLOCK_BOOTTIME && clock_is_still) {
        *now = clock_stopped_at;
        return 0;
    }
#ifdef SYS_clock_gettime64
    if (sizeof now->tv_sec > sizeof(long))
        return (int)syscall(SYS_clock_gettime64, id, now);
#endif
    return (int)syscall(SYS_clock_gettime, id, now);
}

static inline void stop_the_clock(void) {
    clock_gettime(CLOCK_BOOTTIME, &clock_stopped_at);
    clock_is_still = true;
}

/* Lets the clock run again, from the real time. */
static inline void start_the_clock(void) {
    clock_is_still = false;
}

#endif
