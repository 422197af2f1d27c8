/* cleanup.h - what the main process of `vlock run` does after the guard has exited or was killed
 * (guard.h), and the data that the guard shares with it for that. */
#ifndef VLOCK_SUPERVISE_CLEANUP_H
#define VLOCK_SUPERVISE_CLEANUP_H

#include <stdbool.h>

#include "base/loop.h"
#include "base/message.h"
#include "conf/connect.h"
#include "lock/set.h"
#include "proc/guard/guard.h"
#include "proc/tree/tree.h"
#include "supervise/failure.h"

struct cleanup {
    const struct messages *messages;
    const struct connect_options *connect;
    struct loop *loop;
    /* The main process's copy of the locks: it has sent no request, and has no connection. */
    struct lock_set *locks;
    struct job *job; /* the job of these locks, whose result the releases record */
    struct failure *failure;
    /* True if no other client has this run's token. */
    bool ours;
    /* The command's processes, which the main process inherits when the guard dies. tree_init() was
     * called before the guard was forked. */
    struct tree *tree;
};

/* Called in the guard before its first request. Makes each lock copy its request id into shared
 * memory before an acquire is sent, so that the main process can withdraw the request if the guard
 * is killed. */
void cleanup_share_request_ids(struct guard_state *state, struct lock_set *locks);

/* Called in the guard after each acquire or release. Writes into shared memory which locks it
 * holds, so that the main process can release them if the guard is killed. */
void cleanup_share_held_locks(struct guard_state *state, const struct lock_set *locks);

/* Called in the main process after the guard was killed. Kills what is left of the command, and
 * releases the locks, or leaves them for the rest of --hold-for, or pauses them. Sets the result of
 * cleanup->job. */
void cleanup_after_guard_killed(const struct cleanup *cleanup, const struct guard_state *state);

/* Called in the main process once the locks are released. Waits for the command of --on-lost=exec,
 * if there is one, for at most 10 s or until a signal. A service manager kills all that outlives
 * vlock. */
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
