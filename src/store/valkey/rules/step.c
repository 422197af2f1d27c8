/* step.c - decides what a request does next: see step.h. In each function, the first case wins. */
#include "store/valkey/rules/step.h"

bool step_believes(const struct policy *policy, const struct step_progress *progress,
                   const struct step_server *server, bool yes) {
    if (!server->is_wrong)
        return true;
    if (policy->withdraws)
        return server->has_sentinels; /* in a cluster, another node may have the acquire */
    if (!policy->needs_token)
        return false; /* any server could have given this answer */
    /* This unverified server knows the token only because we have reclaimed the lock there, so its
     * YES must not extend the lease. */
    if (yes && progress->is_unproven)
        return progress->purpose == PURPOSE_RECLAIM || policy->releases;
    if (yes)
        return true; /* only the holder's own server knows the token */
    /* The Sentinels cannot verify a restarted primary at once. If that primary has lost the lock,
     * the holder must not keep running until they can. So a client that was served before accepts
     * the NO. */
    return server->has_sentinels && server->has_served;
}

static enum step after_reply(const struct policy *policy, const struct step_progress *progress,
                             const struct step_server *server, enum result_kind kind) {
    bool is_error = kind != RESULT_UNREAD;
    bool may_have_granted = policy->acquires && !is_error;

    if (server->is_forbidden && progress->purpose != PURPOSE_UNDO && !may_have_granted)
        return STEP_LEAVE;
    if (progress->purpose == PURPOSE_SHARDS)
        return server->is_unusable ? STEP_LEAVE : STEP_READ_SHARDS;
    if (progress->needs_shards) /* HELLO has only now shown that this is a cluster */
        return STEP_ASK_SHARDS;
    if (kind == RESULT_NOT_LOADED)
        return STEP_RESEND;
    if (progress->purpose == PURPOSE_REFRESH) /* the replicas know only the saved lease */
        return STEP_FINISH_SAVED;
    if (progress->purpose == PURPOSE_UNDO)
        return is_error ? STEP_LEAVE_UNSURE : STEP_LEAVE;
    if (is_error && policy->only_checks) /* a refusal to write must not hide the loss */
        return STEP_PEEK_AGAIN;
    return is_error ? STEP_ON_ERROR : STEP_READ;
}

/* For an answer from a server that should not have run the script. No copy of an answered acquire
 * is in flight, so a release is enough to undo its grant. */
static enum step undo_or_leave(const struct policy *policy, const struct step_progress *progress,
                               bool yes) {
    if (policy->acquires && yes)
        return STEP_UNDO_GRANT;
    return policy->acquires && progress->waits ? STEP_UNDO_WAIT : STEP_LEAVE;
}

/* Returns the step that allows for a grant which the server has lost; STEP_FINISH: there is none.
 */
static enum step allow_for_loss(const struct policy *policy, const struct step_progress *progress,
                                const struct step_server *server,
                                const struct step_result *result) {
    const struct step_loss *loss = &result->loss;
    bool saw_all_keys = progress->purpose == PURPOSE_REQUEST && !progress->is_migrating;
    bool is_no = result->kind == RESULT_NO, may_reclaim = saw_all_keys && loss->may_reclaim;
    bool is_final = saw_all_keys && !may_reclaim && !loss->is_in_grace && !server->is_wrong &&
                    server->is_primary;

    /* A holder that only reads asks again with a renewal, which learns why the lock is lost and may
     * reclaim it. A new holder needs no explanation, so that loss is reported at once. */
    if (is_no && policy->asks_why && (may_reclaim || !loss->has_new_holder))
        return is_final ? STEP_ASK_WHY : STEP_ASK_AGAIN;
    if (result->kind == RESULT_YES && progress->purpose == PURPOSE_RECLAIM)
        return STEP_RECLAIMED;
    /* The Sentinels need some seconds to verify a restarted or promoted primary. New clients wait
     * for that, and the holder must reclaim before them. */
    if (is_no && policy->acts_on_grant && may_reclaim &&
        (!server->is_wrong || server->is_likely_primary))
        return STEP_RECLAIM;
    if (loss->after_restart)
        return STEP_AWAIT_RESTART;
    if (loss->after_flush && saw_all_keys && !progress->awaited_holder)
        return STEP_AWAIT_FLUSH;
    return STEP_FINISH;
}

static enum step after_verdict(const struct policy *policy, const struct step_progress *progress,
                               const struct step_server *server, const struct step_result *result) {
    bool yes = result->kind == RESULT_YES, counts = !server->is_unusable && !server->is_replica;
    enum step for_loss = counts ? allow_for_loss(policy, progress, server, result) : STEP_FINISH;

    if (!step_believes(policy, progress, server, yes))
        return undo_or_leave(policy, progress, yes);
    if (result->needs_group_variant)
        return STEP_GROUP_VARIANT;
    if (for_loss != STEP_FINISH)
        return for_loss;
    if (result->kind == RESULT_NO && step_confirms(progress->purpose))
        return STEP_REQUEST; /* the provisional grant has expired */
    if (!counts)
        return undo_or_leave(policy, progress, yes);
    if (result->outcome == FAILED)
        return STEP_REJECT;
    if (policy->only_reads && server->is_stale)
        return STEP_LEAVE_REPLICA;
    if (policy->only_reads)
        return server->can_tell_role ? STEP_ASK_ROLE : STEP_FINISH;
    if (result->outcome == DONE && server->needs_replicas)
        return STEP_AWAIT_REPLICAS;
    return result->outcome == DONE && progress->is_provisional ? STEP_PERSIST : STEP_FINISH;
}

enum step step_next(const struct policy *policy, const struct step_progress *progress,
                    const struct step_server *server, const struct step_result *result) {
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
            return STEP_PERSIST;
        return result->has_aged ? STEP_REFRESH : STEP_FINISH_SAVED;
    case RESULT_NONE:
        break;
    }
    if (progress->has_read_loss) /* it counts even if its cause cannot be learnt */
        return STEP_FINISH_LOST;
    return progress->purpose == PURPOSE_REFRESH ? STEP_FINISH_SAVED : STEP_RETRY;
}
