/* move.c - decides what a request does next: see move.h. In each function, the first case wins. */
#include "store/valkey/rules/move.h"

bool move_believes(const struct policy *policy, const struct move_progress *progress,
                   const struct move_server *server, bool yes) {
    if (!server->is_wrong)
        return true;
    if (policy->does == WITHDRAWS)
        return server->has_sentinels; /* in a cluster, another node may have the acquire */
    if (!policy->needs_token)
        return false; /* any server could have given this answer */
    /* This unverified server knows the token only because we have reclaimed the lock there, so its
     * YES must not extend the lease. */
    if (yes && progress->is_unproven)
        return progress->purpose == PURPOSE_RECLAIM || policy->does == RELEASES;
    if (yes)
        return true; /* only the holder's own server knows the token */
    /* The Sentinels cannot verify a restarted primary at once. If that primary has lost the lock,
     * the holder must not keep running until they can. So a client that was served before accepts
     * the NO. */
    return server->has_sentinels && server->has_served;
}

static enum move after_reply(const struct policy *policy, const struct move_progress *progress,
                             const struct move_server *server, enum result_kind kind) {
    bool is_error = kind != RESULT_UNREAD;
    bool may_have_granted = policy->does == ACQUIRES && !is_error;

    if (server->is_forbidden && progress->purpose != PURPOSE_UNDO && !may_have_granted)
        return MOVE_LEAVE;
    if (progress->purpose == PURPOSE_SHARDS)
        return server->is_unusable ? MOVE_LEAVE : MOVE_READ_SHARDS;
    if (progress->needs_shards) /* HELLO has only now shown that this is a cluster */
        return MOVE_ASK_SHARDS;
    if (kind == RESULT_NOT_LOADED)
        return MOVE_RESEND;
    if (progress->purpose == PURPOSE_REFRESH) /* the replicas know only the saved lease */
        return MOVE_FINISH_SAVED;
    if (progress->purpose == PURPOSE_UNDO)
        return is_error ? MOVE_LEAVE_UNSURE : MOVE_LEAVE;
    if (is_error && policy->only_checks) /* a refusal to write must not hide the loss */
        return MOVE_PEEK_AGAIN;
    return is_error ? MOVE_ON_ERROR : MOVE_READ;
}

/* For an answer from a server that should not have run the script. No copy of an answered acquire
 * is in flight, so a release is enough to undo its grant. */
static enum move undo_or_leave(const struct policy *policy, const struct move_progress *progress,
                               bool yes) {
    if (policy->does == ACQUIRES && yes)
        return MOVE_UNDO_GRANT;
    return policy->does == ACQUIRES && progress->waits ? MOVE_UNDO_WAIT : MOVE_LEAVE;
}

/* Returns the move that allows for a grant which the server has lost, or else MOVE_FINISH. */
static enum move allow_for_loss(const struct policy *policy, const struct move_progress *progress,
                                const struct move_server *server,
                                const struct move_result *result) {
    const struct move_loss *loss = &result->loss;
    bool saw_all_keys = progress->purpose == PURPOSE_REQUEST && !progress->is_migrating;
    bool is_no = result->kind == RESULT_NO, may_reclaim = saw_all_keys && loss->may_reclaim;
    bool is_final = saw_all_keys && !may_reclaim && !loss->is_in_grace && !server->is_wrong &&
                    server->is_primary;

    /* A holder that only reads asks again with a renewal, which learns why the lock is lost and may
     * reclaim it. A new holder needs no explanation, so that loss is reported at once. */
    if (is_no && policy->asks_why && (may_reclaim || !loss->has_new_holder))
        return is_final ? MOVE_ASK_WHY : MOVE_ASK_AGAIN;
    if (result->kind == RESULT_YES && progress->purpose == PURPOSE_RECLAIM)
        return MOVE_RECLAIMED;
    /* The Sentinels need some seconds to verify a restarted or promoted primary. New clients wait
     * for that, and the holder must reclaim before them. */
    if (is_no && policy->acts_on_grant && may_reclaim &&
        (!server->is_wrong || server->is_likely_primary))
        return MOVE_RECLAIM;
    if (loss->after_restart)
        return MOVE_AWAIT_RESTART;
    if (loss->after_flush && saw_all_keys && !progress->awaited_holder)
        return MOVE_AWAIT_FLUSH;
    return MOVE_FINISH;
}

static enum move after_verdict(const struct policy *policy, const struct move_progress *progress,
                               const struct move_server *server, const struct move_result *result) {
    bool yes = result->kind == RESULT_YES, counts = !server->is_unusable && !server->is_replica;
    enum move for_loss = counts ? allow_for_loss(policy, progress, server, result) : MOVE_FINISH;

    if (!move_believes(policy, progress, server, yes))
        return undo_or_leave(policy, progress, yes);
    if (result->needs_group_variant)
        return MOVE_GROUP_VARIANT;
    if (for_loss != MOVE_FINISH)
        return for_loss;
    if (result->kind == RESULT_NO && move_confirms(progress->purpose))
        return MOVE_REQUEST; /* the provisional grant has expired */
    if (!counts)
        return undo_or_leave(policy, progress, yes);
    if (result->outcome == FAILED)
        return MOVE_REJECT;
    if (policy->does == ONLY_READS && server->is_stale)
        return MOVE_LEAVE_REPLICA;
    if (policy->does == ONLY_READS)
        return server->can_tell_role ? MOVE_ASK_ROLE : MOVE_FINISH;
    if (result->outcome == DONE && server->needs_replicas)
        return MOVE_AWAIT_REPLICAS;
    return result->outcome == DONE && progress->is_provisional ? MOVE_PERSIST : MOVE_FINISH;
}

enum move move_next(const struct policy *policy, const struct move_progress *progress,
                    const struct move_server *server, const struct move_result *result) {
    switch (result->kind) {
    case RESULT_UNREAD:
    case RESULT_NOT_LOADED:
    case RESULT_ERROR:
        return after_reply(policy, progress, server, result->kind);
    case RESULT_YES:
    case RESULT_NO:
    case RESULT_OTHER:
        return after_verdict(policy, progress, server, result);
    case RESULT_ACKNOWLEDGED:
        if (progress->is_provisional) /* only now, so that an unacknowledged grant expires */
            return MOVE_PERSIST;
        return result->has_aged ? MOVE_REFRESH : MOVE_FINISH_SAVED;
    case RESULT_NONE:
        break;
    }
    if (progress->has_read_loss) /* it counts even if its cause cannot be learnt */
        return MOVE_FINISH_LOST;
    return progress->purpose == PURPOSE_REFRESH ? MOVE_FINISH_SAVED : MOVE_RETRY;
}
