/* hostclock.h - reads the machine's boot clock, which is the same in all time namespaces.
 *
 * In a time namespace (time_namespaces(7), since Linux 5.6), CLOCK_BOOTTIME is the machine's clock
 * plus an offset, which cannot change once a process runs in the namespace. So times in lock files,
 * which other processes compare with their own clocks, are stored without that offset. Storing the
 * namespace's inode number instead would not work, because the kernel reuses the number.
 *
 * /proc reports the offset of the namespace that our children will be in. That is also our own
 * namespace, unless the process that executed vlock had called unshare(2) on Linux before 6.1. */
#ifndef VLOCK_STORE_LOCAL_HOSTCLOCK_H
#define VLOCK_STORE_LOCAL_HOSTCLOCK_H

#include <stdint.h>

#include "base/outcome.h"

struct hostclock {
    int64_t offset_ns; /* how far our CLOCK_BOOTTIME is ahead of the machine's */
};

/* Determines the clock offset of our time namespace; in the initial namespace this costs one
 * readlink(2). Returns FAILED/71 if the offset cannot be read (no /proc), or if our children would
 * be in a different time namespace. */
enum outcome hostclock_init(struct hostclock *clock, struct error *why);

/* Returns the current time in milliseconds, rounded down, on two clocks: our CLOCK_BOOTTIME
 * (clock.h) in *our_ms, and the machine's in *host_ms. */
void hostclock_read(const struct hostclock *clock, int64_t *our_ms, int64_t *host_ms);

#endif
