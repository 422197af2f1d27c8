/* cleanup.h - what FRONT does after GUARD (guard.h) has exited or was killed, and the data that
 * GUARD shares with FRONT for that. */
#ifndef VLOCK_SUPERVISE_CLEANUP_H
#define VLOCK_SUPERVISE_CLEANUP_H

#include <stdbool.h>

#include "base/loop.h"
#include "base/message.h"
#include "conf/connect.h"
#include "lock/set.h"
#include "proc/guard.h"
#include "proc/tree.h"
#include "supervise/failure.h"

struct cleanup {
    const struct messages *messages;
    const struct connect_options *connect;
    struct loop *loop;
    struct lock_set *locks; /* FRONT's copy: it has sent no request, and has no connection */
    struct job *job;        /* the job of these locks, whose result the releases record */
    struct failure *failure;
    bool ours;         /* no other client has this token */
    struct tree *tree; /* the processes that FRONT has inherited from GUARD; from a tree_init()
                          before GUARD was made */
};

/* In GUARD, before the first request: makes each lock copy its request id into the shared state
 * before an acquire is sent, so that FRONT can withdraw it. */
void cleanup_share_request_ids(struct guard_state *state, struct lock_set *locks);

/* In GUARD: writes into the shared state which locks GUARD holds. Call it after each acquire or
 * release. */
void cleanup_share_held_locks(struct guard_state *state, const struct lock_set *locks);

/* In FRONT: kills what is left of the command, and releases the locks, or leaves them for the rest
 * of --hold-for, or pauses them. Sets the result of cleanup->job. */
void cleanup_after_guard(const struct cleanup *cleanup, const struct guard_state *state);

/* In FRONT, once the locks are released: waits for the command of --on-lost=exec, if there is one,
 * for at most 10 s or until a signal. A service manager kills all that outlives vlock. */
void cleanup_await_hook(const struct guard_state *state, struct loop *loop,
                        const struct messages *messages);

/* Withdraws the acquire request `id`, which a process that has died may have sent for `lock`.
 * Returns DONE on success, and also if `id` is incomplete, because no request was sent then. For a
 * lock that never expires, retries until `deadline_ms`. */
enum outcome cleanup_withdraw_acquire(const struct lock *lock, const char *id, struct loop *loop,
                                      int64_t deadline_ms, struct error *why);

/* With --any: waits until the requests for the locks that were not chosen are withdrawn, and warns
 * if that fails. Call it before the process exits or forks. */
void cleanup_await_unchosen_withdrawals(struct lock_set *locks, struct loop *loop,
                                        const struct connect_options *connect,
                                        const struct messages *messages);

/* Warns that the acquire request for `lock` could not be withdrawn, because of `why`. */
void cleanup_warn_not_withdrawn(const struct messages *of_run, const struct lock *lock,
                                const struct error *why);

/* Warns that the lock was not released because of `reason`, and when it expires. */
void cleanup_warn_not_released(const struct messages *of_run, const struct lock *lock,
                               const char *reason);

#endif
