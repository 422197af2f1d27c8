/* stages.c - a request that takes several scripts. Each is a stage, which has its own attempts and,
 * with --min-replicas, its own barrier. Only the last stage answers the request.
 *
 * A share in a slot that moves. Its lease is in three keys, and a script runs only if all keys that
 * it declares are on one node. So scripts/prolong.lua renews one key at a time:
 *
 *     STAGE_SHARES    the end of the lease. The lease counts from this stage
 *     STAGE_SHARERS   the row of the share, which names the marker of its group
 *     STAGE_MARKER    NAME, which must still hold that marker
 *
 * A twin may run between two stages, once the keys are together again. It fits all three expiries
 * to the end of the lease, unless that of NAME fits already. So the end comes first, and NAME last.
 *
 * An armed grant (struct unless) in a slot that moves. Its lease is in the fence hash, and NAME
 * lasts longer than that by the length of the pause. So before a script has NAME alone,
 *
 *     STAGE_ARMED     checks or prolongs the lease in the hash, and tells that length
 *
 * A probe. With --min-replicas, an acquire that preempts must stop no holder while a replica is
 * missing, because it could not get the lock then. So a script that does nothing comes first, and
 * the replicas must acknowledge its barrier. */
#include <string.h>

#include "base/clock.h"
#include "store/valkey/internal.h"

static bool is_renew_or_reset(const struct request *request) {
    return request->kind == ASK_RENEW || request->kind == ASK_RESET;
}

/* Returns true if the request is about to check or change the lease in NAME alone, and the grant
 * may be armed. The process that has acquired the lock knows whether it is. */
static bool may_be_armed(const struct valkey_lock *lock) {
    const struct request *request = &lock->request;
    bool has_acquired = request->id && strcmp(request->id, lock->own.id) == 0;
    bool checks = request->kind == ASK_PEEK && request->token && !request->waiters;

    return (is_renew_or_reset(request) || checks) && lock->inflight.retry.fewer_keys &&
           !lock->inflight.stages.knows_armed && !*lock->group.marker &&
           (!has_acquired || lock->own.unless);
}

/* Only an acquire without a ticket stops a holder. A probe counts until the request has to pause or
 * to connect anew. */
static bool needs_probe(const struct valkey_lock *lock) {
    const struct request *request = &lock->request;
    const struct stages *stages = &lock->inflight.stages;

    return request->kind == ASK_ACQUIRE && request->job.preempts && request->waits &&
           valkey_of(lock)->connect->min_replicas && !*lock->wait.ticket &&
           (stages->probed_on != lock->node->on.number ||
            stages->probed_ms < lock->inflight.retry.resume_ms);
}

void valkey_stage_choose(struct valkey_lock *lock) {
    struct inflight *inflight = &lock->inflight;

    if (inflight->purpose != PURPOSE_REQUEST)
        return;
    if (!is_renew_or_reset(&lock->request))
        inflight->stages.at = needs_probe(lock) ? STAGE_PROBE : STAGE_WHOLE;
    else if (inflight->stages.at == STAGE_WHOLE && inflight->no_table && *lock->group.marker &&
             !inflight->retry.asking)
        inflight->stages.at = STAGE_SHARES;
    if (inflight->stages.at == STAGE_WHOLE && may_be_armed(lock))
        inflight->stages.at = STAGE_ARMED;
    if (inflight->stages.at != STAGE_WHOLE)
        inflight->purpose = PURPOSE_STAGE;
}

bool valkey_stage_meets_group(const struct valkey_lock *lock) {
    return is_renew_or_reset(&lock->request) && lock->inflight.stages.at == STAGE_WHOLE &&
           lock->inflight.keys == 1 && *lock->group.marker;
}

static void record_share(struct valkey_lock *lock, const struct answer *answer) {
    struct stages *stages = &lock->inflight.stages;

    stages->group = lock->group;
    stages->fence = answer->fence;
    stages->since_ms = answer->since_ms;
    stages->holding = answer->holding;
    stages->limit = answer->limit;
    stages->share_limit = answer->share_limit;
    stages->slot = answer->slot;
}

static void complete_answer(struct valkey_lock *lock, struct answer *answer) {
    const struct stages *stages = &lock->inflight.stages;

    lock->group = stages->group;
    lock->group.unchanged = false;
    answer->asked_ms = stages->asked_ms;
    answer->ttl_ms = stages->ttl_ms;
    answer->fence = stages->fence;
    answer->fenced = true;
    answer->since_ms = stages->since_ms;
    answer->holding = stages->holding;
    answer->limit = stages->limit;
    answer->share_limit = stages->share_limit;
    answer->slot = stages->slot;
    answer->result.unrecorded = lock->request.job.result.outcome != NULL;
}

/* Returns true if another stage follows the one that was answered DONE. */
static bool advance_stage(struct valkey_lock *lock, struct answer *answer) {
    struct stages *stages = &lock->inflight.stages;

    switch (stages->at) {
    case STAGE_WHOLE:
        if (stages->armed_ms && lock->inflight.keys == 1) /* the lease counts from STAGE_ARMED */
            answer->asked_ms = stages->asked_ms;
        break;
    case STAGE_ARMED:
        stages->asked_ms = answer->asked_ms;
        stages->armed_ms = answer->armed_ms;
        stages->knows_armed = true;
        stages->at = STAGE_WHOLE;
        return true;
    case STAGE_PROBE:
        stages->probed_on = lock->node->on.number;
        stages->probed_ms = clock_now_ms();
        stages->at = STAGE_WHOLE;
        return true;
    case STAGE_SHARES:
        stages->asked_ms = answer->asked_ms;
        stages->ttl_ms = answer->ttl_ms;
        stages->at = STAGE_SHARERS;
        return true;
    case STAGE_SHARERS:
        record_share(lock, answer);
        stages->at = STAGE_MARKER;
        return true;
    case STAGE_MARKER:
        complete_answer(lock, answer);
        break;
    }
    return false;
}

bool valkey_stage_advance(struct valkey_lock *lock, struct store_event *out) {
    struct inflight *inflight = &lock->inflight;
    bool is_unarmed =
        inflight->stages.at == STAGE_ARMED && out->outcome == LOST && !*out->answer.holder;

    if (out->outcome == LOST && valkey_stage_meets_group(lock))
        inflight->stages.at = STAGE_SHARES;
    else if ((out->outcome != DONE && !is_unarmed) || !advance_stage(lock, &out->answer))
        return false;
    inflight->retry.asking = false; /* the next key may still be at the source */
    inflight->retry.hops = 0;
    return true;
}
