/* success.h - a release that later runs depend on, and that is therefore retried: see
 * job_affects_later_runs().
 *
 * If an ordinary release fails, other clients only wait for the TTL. But if the store misses the
 * success of --once, a pause, a hold or a serial, a run starts that must not. So this release is
 * retried for as long as the lease lasts, but for a minute at most if the store does not answer.
 * With --min-replicas the replicas must acknowledge it. The guard sends it, or the main process if
 * the guard was killed. After TERM or INT, the retries end within two seconds. HUP and QUIT do not
 * end them: the network fault that hangs up a terminal may also be why the store is unreachable. */
#ifndef VLOCK_SUPERVISE_SUCCESS_H
#define VLOCK_SUPERVISE_SUCCESS_H

#include <stdint.h>

#include "base/loop.h"
#include "base/message.h"
#include "lock/set.h"
#include "proc/guard/guard.h"

/* Returns the deadline for the release: `ends_ms`, the end of the lease, but between half a second
 * and a minute from now. */
int64_t success_deadline_ms(int64_t ends_ms);

/* Releases the locks like set_release_sync(), but retries so that the job's result is recorded. If
 * `leave_ms` is not 0, the locks stay held for that much longer (--hold-for or a pause). `ends_ms`
 * is the time at which the lease ends, and limits the retries. The fencing number of
 * set_job_member() must be known. `guard` is NULL if the main process calls this after the guard
 * was killed. */
void success_release_and_record(struct lock_set *locks, struct loop *loop, struct guard *guard,
                                const struct messages *messages, int64_t leave_ms, int64_t ends_ms);

/* An ordinary release. It too ends within two seconds after TERM or INT, so that a service manager
 * need not kill vlock. */
void success_release_without_retry(struct lock_set *locks, struct loop *loop, struct guard *guard,
                                   int64_t deadline_ms);

/* --overlap: releases the lock and records a success (in *result) before the command has run.
 * Returns DONE if the command should run. That includes, with a warning, a release that the store
 * has not confirmed: the other hosts have found the lock busy, and skip this period. */
enum outcome success_release_and_record_before_start(struct lock_set *locks, struct run_end *result,
                                                     struct loop *loop,
                                                     const struct messages *messages,
                                                     int64_t deadline_ms, struct error *why);

/* Warns unless the reply `released` shows that the success was recorded. */
void success_warn_if_unrecorded(const struct messages *messages,
                                const struct store_event *released);

/* Warns that the success is not recorded, because the command has released the lock itself. */
void success_warn_unrecorded_after_early_release(const struct messages *messages);

#endif
