/* identity.c - decides which requests may go to a server that has not passed the identity check
 * (route/identity.c), and which of its replies count.
 *
 * A wrong server's answer is discarded, and its grant is undone. Only a request that is easy to
 * undo is sent before the check has finished. A YES to a request with the holder's token needs no
 * check, because no other server knows the token, unless the holder has reclaimed its lock there
 * (lock/reclaim.c).
 */
#include "store/valkey/request/attempt.h"

/* Returns true if a waiter may send its acquire to a server that is probably the primary, but not
 * verified yet. Only a waiter can tell a restarted primary that the lock had a holder. It must do
 * so before the Sentinels verify that primary, or newer clients could get the lock first. The
 * server's answer is not used. Once the server has granted the lock, there is nothing left to tell
 * it. */
static bool may_report_lost_holder(const struct valkey_lock *lock) {
    return lock->to.route->is_likely_primary && lock->policy->acquires && lock->request.waits &&
           *lock->wait.ticket && lock->inflight->undo != LUA_RELEASE;
}

/* Returns true for an acquire that can be undone without harm. Undoing would cost a queued waiter
 * its position, and cannot bring back a run that the acquire has stopped or superseded. */
static bool is_easy_to_undo(const struct valkey_lock *lock) {
    const struct request *request = &lock->request;
    bool has_place = request->waits && *lock->wait.ticket;

    return lock->policy->acquires && !has_place && !request->job.latest && !request->job.preempts;
}

bool valkey_identity_allows_request(const struct valkey_lock *lock) {
    const struct node *node = lock->to.node;

    if (lock->policy->needs_token || lock->policy->withdraws)
        /* such a request can change only our own grant or queue entry */
        return true;
    if (node_is_wrong_server(node))
        return may_report_lost_holder(lock);
    if (node->on.proof.state == PROOF_ACCEPTED)
        return true;
    /* The identity check is pending. Its reply arrives before the reply to this request. */
    if (valkey_sends_remembered_pause(lock))
        return false;
    if (lock->policy->only_reads)
        return true;
    return is_easy_to_undo(lock) && !node->doubted_ms;
}

bool valkey_identity_rejects_reply(const struct valkey_lock *lock, bool yes) {
    const struct valkey *v = valkey_of(lock);

    if (!node_is_wrong_server(lock->to.node))
        return false;
    if (lock->policy->withdraws)
        return !v->route.sentinel; /* in a cluster, another node may have the acquire */
    if (!lock->policy->needs_token)
        return true; /* any server could have given this answer */
    /* This unverified server knows the token only because we have reclaimed the lock there, so its
     * YES must not extend the lease. */
    if (yes && lock->own.is_unproven)
        return lock->inflight->purpose != PURPOSE_RECLAIM && !lock->policy->releases;
    if (yes)
        return false; /* only the holder's own server knows the token */
    /* The Sentinels cannot verify a restarted primary at once. If that primary has lost the lock,
     * the holder must not keep running until they can. So a client that was served before accepts
     * the NO. */
    return !(v->route.sentinel && v->route.served);
}
