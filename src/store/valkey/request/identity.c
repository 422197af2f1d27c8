/* identity.c - decides which requests may go to a server that has not passed the identity check
 * (route/identity.c). move_believes() decides which of its replies count.
 *
 * A wrong server's grant is undone, so only a request that is easy to undo is sent before the check
 * has finished. */
#include "store/valkey/request/attempt.h"

/* Returns true if a waiter may send its acquire to a server that is probably the primary, but not
 * verified yet. Only a waiter can tell a restarted primary that the lock had a holder. It must do
 * so before the Sentinels verify that primary, or newer clients could get the lock first. The
 * server's answer is not used. Once the server has granted the lock, there is nothing left to tell
 * it. */
static bool may_report_lost_holder(const struct valkey_lock *lock) {
    return lock->to.route->is_likely_primary && lock->policy->does == ACQUIRES &&
           lock->request.waits && *lock->wait.ticket && lock->inflight->undo != LUA_RELEASE;
}

/* Returns true for an acquire that can be undone without harm. Undoing would cost a queued waiter
 * its position, and cannot bring back a run that the acquire has stopped or superseded. */
static bool is_easy_to_undo(const struct valkey_lock *lock) {
    const struct job *job = &lock->request.job;
    bool has_place = lock->request.waits && *lock->wait.ticket;

    return lock->policy->does == ACQUIRES && !has_place && !job->latest && !job->preempts;
}

bool valkey_identity_allows_request(const struct valkey_lock *lock) {
    const struct node *node = lock->to.node;

    if (lock->policy->needs_token || lock->policy->does == WITHDRAWS)
        /* such a request can change only our own grant or queue entry */
        return true;
    if (node_is_wrong_server(node))
        return may_report_lost_holder(lock);
    if (node->on.proof.state == PROOF_ACCEPTED)
        return true;
    /* The identity check is pending. Its reply arrives before the reply to this request. */
    if (valkey_sends_remembered_pause(lock))
        return false;
    if (lock->policy->does == ONLY_READS)
        return true;
    return is_easy_to_undo(lock) && !node->doubted_ms;
}
