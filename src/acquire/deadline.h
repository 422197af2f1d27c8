/* deadline.h - applies the time limit of -w to every request of a command, including requests that
 * do not wait for a lock.
 *
 * A deadline is a timestamp (CLOCK_BOOTTIME ms), 0 for -n, or CLOCK_NEVER. With a timestamp, a
 * request to an unreachable store is retried until that time, and no longer. With 0 or CLOCK_NEVER,
 * the connect and reply timeouts apply. */
#ifndef VLOCK_ACQUIRE_DEADLINE_H
#define VLOCK_ACQUIRE_DEADLINE_H

#include "conf/connect.h"
#include "store/store.h"

/* The time allowed for a request that must still be sent, or undone, when the deadline is near or
 * has passed. */
enum { DEADLINE_LATE_MS = 2000 };

/* Returns the deadline that is `wait_ms` (from settings_wait()) from now, or 0 if `wait_ms` is
 * 0. */
int64_t deadline_after(int64_t wait_ms);

/* Returns true if enough time is left to wait for a lock. Otherwise the command tries only once. */
bool deadline_can_wait(int64_t deadline_ms);

/* Sets `will_wait` and `patient` in request->retry to match the command's deadline. Returns the
 * time by which the request must finish. */
int64_t deadline_for_request(int64_t deadline_ms, const struct connect_options *connect,
                             struct request *request);

/* Returns the deadline for a request that undoes an earlier one, such as a release or a withdrawal.
 * The request gets at least DEADLINE_LATE_MS, unless the connection's timeouts end sooner. */
int64_t deadline_for_release_or_withdrawal(int64_t deadline_ms,
                                           const struct connect_options *connect);

#endif
