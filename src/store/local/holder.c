/* holder.c - who holds the lock according to the record, and until when. Changes nothing. */
#include <string.h>

#include "base/text.h"
#include "store/local/grant.h"

bool local_may_be_of_this_machine(const struct local_store *store, const struct record *record) {
    const char *theirs = record->host.machine, *ours = store->here.machine;

    return strcmp(theirs, ours) == 0 || text_begins(theirs, "host:") || text_begins(ours, "host:");
}

bool local_lease_has_ended(const struct local_store *store, const struct record *record,
                           int64_t expires_ms, int64_t host_ms) {
    if (strcmp(record->host.boot, store->here.boot) == 0)
        return expires_ms != 0 && expires_ms <= host_ms;
    return local_may_be_of_this_machine(store, record);
}

/* Returns at least 1, because a TTL of 0 would mean that the lock is free. */
int64_t local_remaining_ttl(const struct local_txn *txn, int64_t expires_ms) {
    if (expires_ms == 0)
        return TTL_NONE;
    return expires_ms > txn->host_ms ? expires_ms - txn->host_ms : 1;
}

bool local_lease_is_expired_or_stopped(const struct local_txn *txn, const char *token,
                                       int64_t expires_ms) {
    return expires_ms != 0 && (expires_ms <= txn->host_ms || store_is_marker(token));
}

uint64_t local_current_grant_fence(const struct local_txn *txn) {
    return txn->share ? txn->share->fence : txn->record.fence;
}

int64_t local_current_grant_expiry(const struct local_txn *txn) {
    return txn->share ? txn->share->expires_ms : txn->record.expires_ms;
}

bool local_grant_is_unconfirmed(const struct record *record) {
    return record->claims > 0 && record->job_state.accounted < record->grants;
}

bool local_grant_has_result(const struct record *record) {
    const struct job_state *job_state = &record->job_state;

    return (job_state->history.has_run && job_state->history.last.fence == record->fence) ||
           job_state->reported_fence == record->fence;
}

bool local_grant_expired_unreleased(const struct record *record) {
    return *record->token && !store_is_marker(record->token) && record->claims == 0 &&
           !local_grant_has_result(record) && record->job_state.lapsed_fence != record->fence;
}

bool local_preempted_run_has_died(const struct record *record) {
    return text_begins(record->token, STORE_STOP_MARKER) &&
           record->job_state.preempted_fence == record->fence;
}

const struct share *local_find_share_by_fence(const struct local_txn *txn, uint64_t fence) {
    const struct shares *group = shares_has_group_marker(&txn->record) ? txn->store->shares : NULL;

    for (unsigned i = 0; group && i < group->count; i++)
        if (group->rows[i].fence == fence)
            return &group->rows[i];
    return NULL;
}

uint64_t local_count_grants_without_result(const struct local_txn *txn) {
    uint64_t count = 0;

    if (!txn->group)
        return txn->held && !local_grant_has_result(&txn->record);
    for (unsigned i = 0; i < txn->group->count; i++)
        count += !txn->group->rows[i].reported;
    return count;
}

/* Takes the name from the last result: while the stop marker holds the exclusive lock, the last
 * result is that of the stopped run. */
void local_get_stopped_holder_name(const struct local_txn *txn, char name[TOKEN_MAX_BYTES + 1]) {
    const struct record *record = &txn->record;
    const struct run_result *last = &record->job_state.history.last;
    bool is_named = text_begins(record->token, STORE_STOP_MARKER) && last->fence == record->fence;

    stpcpy(name, txn->held && is_named ? last->who : "");
}
