/* success.h - has the store record what a run must leave behind: see job_leaves_behind().
 *
 * A release that fails costs other clients a TTL. But without the success of --once, a pause, a
 * hold or a serial, a run starts that must not. So this release is tried for as long as the lease
 * lasts, but a store that does not answer gets a minute at most. With --min-replicas the replicas
 * must acknowledge it. GUARD does that, or FRONT if GUARD was killed. A signal that asks vlock to
 * end leaves two more seconds. */
#ifndef VLOCK_SUPERVISE_SUCCESS_H
#define VLOCK_SUPERVISE_SUCCESS_H

#include <stdint.h>

#include "base/loop.h"
#include "base/message.h"
#include "lock/set.h"
#include "proc/guard.h"

/* Returns until when to try, for a lease that ends at `ends_ms`. */
int64_t success_deadline_ms(int64_t ends_ms);

/* Releases the locks, as turn_release_set() does. The fence of set_job() must be known, and its
 * lease ends at `ends_ms`. `guard` is NULL in FRONT. */
void success_record(struct lock_set *locks, struct loop *loop, struct guard *guard,
                    const struct messages *messages, int64_t leave_ms, int64_t ends_ms);

/* --overlap: releases the lock with a success in *result before the command has run. Returns DONE
 * if the command is to run. It also is, with a warning, if the store has not confirmed the release:
 * the other hosts have found the lock busy, and skip this period. */
enum outcome success_claim(struct lock_set *locks, struct run_end *result, struct loop *loop,
                           const struct messages *messages, int64_t deadline_ms, struct error *why);

/* Warns unless that release has recorded the success. */
void success_check(const struct messages *messages, const struct store_event *released);

/* Warns that the success is not recorded, because the command has released the lock itself. */
void success_missed(const struct messages *messages);

#endif
