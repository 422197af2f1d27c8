/* lock_poll.h - blocking calls: they sleep until a lock has an event, or the event loop must stop.
 *
 *     while (...)
 *         switch (lock_poll_next(store, &loop, deadline_ms, &event)) {
 *         case WAKE_READY:      `event` reports what has happened to a lock
 *         case WAKE_DEADLINE:   `deadline_ms` has come
 *         case WAKE_STOP:       a signal, or the like: see base/loop.h
 *         }
 *
 * All instants are CLOCK_BOOTTIME milliseconds. */
#ifndef VLOCK_LOCK_LOCK_POLL_H
#define VLOCK_LOCK_LOCK_POLL_H

#include <stdbool.h>
#include <stdint.h>

#include "base/loop.h"
#include "base/outcome.h"
#include "lock/lock.h"
#include "lock/set.h"
#include "store/store.h"

/* Returns the next event of a lock of `store`. Sleeps until there is one, or until
 * `deadline_ms`. */
enum wake lock_poll_next(struct store *store, struct loop *loop, int64_t deadline_ms,
                         struct lock_event *out);

/* Sleeps once for the store and the loop, until `deadline_ms` at the latest. For a caller that
 * handles the events of the store itself. */
enum wake lock_poll_sleep(struct store *store, struct loop *loop, int64_t deadline_ms);

/* The next four functions drop the events of other locks, so use them only in a process that holds
 * no other lock. */

/* Sends `request` for `lock`, which is not held, and waits for the answer. Returns the outcome of
 * the struct store_event, with its answer in *out and its message in *why (may be NULL). STOPPED:
 * the loop had to stop before there was an answer. */
enum outcome lock_request_sync(struct store_lock *lock, struct loop *loop,
                               const struct request *request, int64_t deadline_ms,
                               struct answer *out, struct error *why);

/* Like lock_request_sync(), for a request that the caller has begun. If the loop must stop, the
 * answer still gets `linger_ms` to arrive. */
enum outcome lock_await_answer_sync(struct store_lock *lock, struct loop *loop, int64_t linger_ms,
                                    struct answer *out, struct error *why);

/* Sleeps until the store signals that `request` is worth sending again (store_listen()), and
 * returns WAKE_READY. Also returns at `deadline_ms`, or if the loop must stop. */
enum wake lock_listen_sync(struct store_lock *lock, struct loop *loop,
                           const struct request *request, int64_t deadline_ms);

/* Releases `lock` and waits for the answer: lock_release(), or lock_let_expire() if `leave_ms` is
 * not 0. DONE. LOST/79: the lock was no longer ours; *on_purpose: another process that has our
 * token had released it. FAILED: the store could not be reached. UNSURE: it did not answer.
 * STOPPED. */
enum outcome lock_release_sync(struct lock *lock, struct loop *loop, int64_t leave_ms,
                               int64_t deadline_ms, bool *on_purpose, struct error *why);

/* Releases all locks of a set and waits: see set_release(). Returns DONE once each lock has its
 * answer, which lock_release_outcome() interprets; or STOPPED. */
enum outcome set_release_sync(struct lock_set *set, struct loop *loop, int64_t leave_ms,
                              int64_t deadline_ms, struct error *why);

/* Call it after the command of a run with several grants has ended. Checks in one round trip that
 * all HELD locks are still ours. Returns a lost one, with the reason in *why; or NULL. A grant that
 * the command itself released is not lost. If no answer comes by `deadline_ms`, or two seconds
 * after a signal, the lease is trusted. A single grant is not checked, because its release reports
 * a loss anyway. */
const struct lock *set_find_lost_sync(struct lock_set *set, struct loop *loop, int64_t deadline_ms,
                                      struct error *why);

/* Converts `by`, the store's event for the release of `lock`, into an outcome and a message as
 * lock_release_sync() returns them. */
enum outcome lock_release_outcome(const struct lock *lock, const struct store_event *by,
                                  struct error *why);

#endif
