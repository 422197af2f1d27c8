/* stages.c - runs a request that needs several scripts. Each script is a stage, with its own
 * attempts and its own barrier. Only the last stage answers the request.
 * There are three such cases.
 *
 * Renewing a share during a slot migration. Its lease is stored in three keys, and a script runs
 * only if all keys that it declares are on one node. So scripts/prolong.lua renews one key at a
 * time:
 *
 *     STAGE_SHARES    the lease's end time. The lease is counted from this stage
 *     STAGE_SHARERS   the share's row, which names the marker of its group
 *     STAGE_MARKER    NAME, which must still hold that marker
 *
 * A group script may run between two stages, once the keys are on one node again. It adjusts all
 * three expiries to the lease's end time, unless the expiry of NAME matches already. So the end
 * time is written first, and NAME last.
 *
 * A grant with --pause-unless-done (struct armed_pause) during a slot migration. Its lease is
 * stored in the fence hash, and NAME outlasts the lease by the length of the pause. So one stage
 * precedes a script that declares only NAME:
 *
 *     STAGE_ARMED     checks or extends the lease in the hash, and returns the pause's length
 *
 * A preempting acquire with --min-replicas. It must not stop a holder while a replica is missing,
 * because it could not get the lock afterwards. So a script that does nothing (STAGE_PROBE) comes
 * first, and the replicas must acknowledge its barrier.
 */
#include <string.h>

#include "base/clock.h"
#include "store/valkey/request/script.h"

/* Returns true if STAGE_ARMED is needed: the request is about to check or change the lease with
 * only the key NAME, and the grant may have a --pause-unless-done pause. Only the process that
 * acquired the lock knows for sure whether it has one. */
static bool needs_failure_pause_stage(const struct valkey_lock *lock) {
    const struct request *request = &lock->request;
    bool has_acquired = request->id && strcmp(request->id, lock->own.id) == 0;
    bool checks = lock->policy->does == ONLY_READS && request->token && !request->peek.waiters;

    return (lock->policy->can_be_split || checks) && lock->inflight->retry.fewer_keys &&
           !lock->inflight->stages.knows_armed && !*lock->group.marker &&
           (!has_acquired || lock->own.unless);
}

/* Returns true if an acquire with --preempt must first check that enough replicas respond
 * (STAGE_PROBE). Only an acquire that is not queued yet can stop a holder. The check stays valid
 * until the request backs off or reconnects. */
static bool needs_replica_probe(const struct valkey_lock *lock) {
    const struct request *request = &lock->request;
    const struct stages *stages = &lock->inflight->stages;

    return lock->policy->does == ACQUIRES && request->job.preempts && request->waits &&
           valkey_of(lock)->connect->min_replicas && !*lock->wait.ticket &&
           (stages->probed_on != lock->to.node->on.number ||
            stages->probed_ms < lock->inflight->retry.resume_ms);
}

void valkey_choose_next_script_stage(struct valkey_lock *lock) {
    struct inflight *inflight = lock->inflight;

    if (inflight->purpose != PURPOSE_REQUEST)
        return;
    if (!lock->policy->can_be_split)
        inflight->stages.at = needs_replica_probe(lock) ? STAGE_PROBE : STAGE_WHOLE;
    else if (inflight->stages.at == STAGE_WHOLE && inflight->no_table && *lock->group.marker &&
             !inflight->retry.asking)
        inflight->stages.at = STAGE_SHARES;
    if (inflight->stages.at == STAGE_WHOLE && needs_failure_pause_stage(lock))
        inflight->stages.at = STAGE_ARMED;
    if (inflight->stages.at != STAGE_WHOLE)
        inflight->purpose = PURPOSE_STAGE;
}

bool valkey_stage_found_shared_lock(const struct valkey_lock *lock) {
    return lock->policy->can_be_split && lock->inflight->stages.at == STAGE_WHOLE &&
           lock->inflight->keys == 1 && *lock->group.marker;
}

static void save_share_for_last_stage(struct valkey_lock *lock, const struct answer *answer) {
    struct stages *stages = &lock->inflight->stages;

    stages->group = lock->group;
    stages->group.unchanged = false; /* STAGE_MARKER may write NAME */
    stages->fence = answer->fence;
    stages->since_ms = answer->grant.since_ms;
    stages->holding = answer->holding;
    stages->limit = answer->limit;
    stages->share_limit = answer->grant.limit;
    stages->slot = answer->grant.slot;
}

static void fill_answer_from_stages(struct valkey_lock *lock, struct answer *answer) {
    const struct stages *stages = &lock->inflight->stages;

    valkey_set_group(lock, &stages->group);
    answer->asked_ms = stages->asked_ms;
    answer->ttl_ms = stages->ttl_ms;
    answer->fence = stages->fence;
    answer->grant.fenced = true;
    answer->grant.since_ms = stages->since_ms;
    answer->holding = stages->holding;
    answer->limit = stages->limit;
    answer->grant.limit = stages->share_limit;
    answer->grant.slot = stages->slot;
    answer->result.unrecorded = lock->request.job.result.outcome != NULL;
}

/* Returns true if another stage follows the one that was answered DONE. */
static bool advance_stage(struct valkey_lock *lock, struct answer *answer) {
    struct stages *stages = &lock->inflight->stages;

    switch (stages->at) {
    case STAGE_WHOLE:
        if (stages->armed_ms && lock->inflight->keys == 1) /* the lease counts from STAGE_ARMED */
            answer->asked_ms = stages->asked_ms;
        break;
    case STAGE_ARMED:
        stages->asked_ms = answer->asked_ms;
        stages->armed_ms = answer->pause.armed_ms;
        stages->knows_armed = true;
        stages->at = STAGE_WHOLE;
        return true;
    case STAGE_PROBE:
        stages->probed_on = lock->to.node->on.number;
        stages->probed_ms = clock_now_ms();
        stages->at = STAGE_WHOLE;
        return true;
    case STAGE_SHARES:
        stages->asked_ms = answer->asked_ms;
        stages->ttl_ms = answer->ttl_ms;
        stages->at = STAGE_SHARERS;
        return true;
    case STAGE_SHARERS:
        save_share_for_last_stage(lock, answer);
        stages->at = STAGE_MARKER;
        return true;
    case STAGE_MARKER:
        fill_answer_from_stages(lock, answer);
        break;
    }
    return false;
}

bool valkey_stage_advance(struct valkey_lock *lock, struct store_event *out) {
    struct inflight *inflight = lock->inflight;
    bool is_unarmed =
        inflight->stages.at == STAGE_ARMED && out->outcome == LOST && !*out->answer.holder;

    if (out->outcome == LOST && valkey_stage_found_shared_lock(lock))
        inflight->stages.at = STAGE_SHARES;
    else if ((out->outcome != DONE && !is_unarmed) || !advance_stage(lock, &out->answer))
        return false;
    retry_begin_stage(&inflight->retry);
    return true;
}
