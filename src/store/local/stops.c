/* stops.c - `vlock stop` replaces the holder's token, in the record or in a share, with a stop
 * marker.
 *
 * The fence, the request id and `alive` are unchanged, so the marker holds the lock as long as the
 * token would have. */
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "store/local/jobs.h"

enum { MARKER_BYTES = 64 };

/* Builds the stop marker for `token`. It has the same format as on a server, but uses text_hash()
 * instead of SHA1, because only this store compares it with a token. */
static void format_stop_marker(const char *token, uint64_t fence, char marker[MARKER_BYTES]) {
    snprintf(marker, MARKER_BYTES, STORE_STOP_MARKER "%016llx%024llx",
             (unsigned long long)text_hash(token, strlen(token)), (unsigned long long)fence);
}

/* Returns true if `holder` is the stop marker that replaced the requester's token. `fence` and `id`
 * are those of the holder's grant. */
static bool is_requesters_stop_marker(const struct local_txn *txn, const char *holder,
                                      uint64_t fence, const char *id) {
    const struct request *request = txn->request;
    bool has_acquire_id =
        request->id && (request->kind == REQ_ACQUIRE || request->kind == REQ_WITHDRAW ||
                        request->kind == REQ_RENEW || request->kind == REQ_RELEASE);
    char marker[MARKER_BYTES];

    if (!request->token || !text_begins(holder, STORE_STOP_MARKER) ||
        (has_acquire_id && !local_request_has_id(txn, id)))
        return false;
    format_stop_marker(request->token, fence, marker);
    return strcmp(marker, holder) == 0;
}

bool local_stop_find_marker(struct local_txn *txn) {
    const struct record *record = &txn->record;

    if (!txn->group)
        return txn->held &&
               is_requesters_stop_marker(txn, record->token, record->fence, record->grant_id);
    for (unsigned i = 0; i < txn->group->count; i++) {
        struct share *row = &txn->group->rows[i];

        if (is_requesters_stop_marker(txn, row->token, row->fence, row->id)) {
            txn->share = row;
            txn->ours = false;
            return true;
        }
    }
    return false;
}

void local_stop_set_stopped_fence(struct local_txn *txn, bool marker_exists) {
    const struct job_state *job_state = &txn->record.job_state;
    const char *id = txn->request->id;

    if (marker_exists)
        txn->stopped_fence = local_current_grant_fence(txn);
    else if (id && job_state->stopped_id == text_hash(id, strlen(id)))
        txn->stopped_fence = job_state->stopped_fence;
}

void local_stop_holder(struct local_txn *txn, const char *by) {
    struct share *share = txn->share;
    char *token = share ? share->token : txn->record.token, marker[MARKER_BYTES];
    const char *id = share ? share->id : txn->record.grant_id;
    char name[TOKEN_MAX_BYTES + 1];

    job_state_redact_token(token, name);
    if (share)
        shares_save_holder_name(txn->file->fd, txn->group, share, name);
    local_result_record_lost(txn, by);
    local_event_add_admin_action(txn);
    local_edit_job_state(txn)->stopped_id = text_hash(id, strlen(id));
    txn->record.job_state.stopped_fence = local_current_grant_fence(txn);
    format_stop_marker(token, local_current_grant_fence(txn), marker);
    memcpy(token, marker, sizeof marker);
    txn->ours = false;
    txn->write = WRITE_REQUIRED;
    txn->group_changed = true;
}

void local_stop_fill_answer(const struct local_txn *txn, struct answer *out) {
    const struct run_result *last = &txn->record.job_state.history.last;

    /* If REQ_STOP has ended a share at once (one kept only by --hold-for), `holder` is a different
     * share, so ignore its marker. */
    out->grant.stopping = text_begins(out->holder, STORE_STOP_MARKER) &&
                          !(txn->request->kind == REQ_STOP && txn->group && !txn->share);
    if (!txn->stopped_fence || out->loss_reason)
        return;
    out->loss_reason = LOSS_REASON_STOPPED;
    stpcpy(out->holder, last->fence == txn->stopped_fence ? last->by : "");
}
