/* results.c - records the results, skips and deaths of runs in the job state.
 *
 * The last result is stale if a later grant ended without recording one. To detect that, the record
 * counts all grants. The job state counts the grants that are
 * accounted for: those that had ended when the last result was recorded, and later ones under which
 * no command ran. If the difference exceeds the number of current holders without a result, the
 * last result is stale.
 *
 * An expired lease leaves its token in the record, and its holder may still recover the lock. So a
 * death is recorded only at the next grant (grant.c). The death of a share's holder is recorded
 * when its row is dropped (group.c). */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "store/local/jobs.h"
#include "store/local/steps.h"

struct job_state *local_edit_job_state(struct local_txn *txn) {
    local_write_if_possible(txn);
    txn->record.job_state.exists = true;
    return &txn->record.job_state;
}

/* If the disk is full, runs a garbage collection, which may delete expired once files, and
 * retries. */
bool local_save_once_file(const struct local_txn *txn, struct once_file *once_file) {
    const struct directory *dir = &txn->store->dir;

    once_file->used_ms = clock_wall_ms();
    if (once_file_write(dir, &txn->record, once_file))
        return true;
    return (errno == ENOSPC || errno == EDQUOT) &&
           local_gc_directory(txn->store, false) == GC_DONE &&
           once_file_write(dir, &txn->record, once_file);
}

bool local_result_is_recorded(const struct local_txn *txn) {
    return txn->share ? txn->share->reported : local_grant_has_result(&txn->record);
}

static void account_for_ended_grants(struct local_txn *txn) {
    uint64_t open = local_count_grants_without_result(txn), grants = txn->record.grants;

    local_edit_job_state(txn)->accounted = grants > open ? grants - open : 0;
}

/* Records the result of the current grant: for a shared lock, of the requester's own. */
static void record_result(struct local_txn *txn, const char *outcome, int status, const char *by) {
    const struct record *record = &txn->record;
    struct job_state *job_state = local_edit_job_state(txn);
    struct run_result *last = &job_state->history.last;
    int64_t now_ms = clock_wall_ms(),
            since_ms = txn->share ? txn->share->since_ms : record->since_ms;

    last->status = status;
    snprintf(last->outcome, sizeof last->outcome, "%s", outcome);
    last->started_ms = since_ms < 0 ? 0 : clock_earlier(since_ms, now_ms);
    last->duration_ms = now_ms - last->started_ms;
    last->fence = local_current_grant_fence(txn);
    job_state_redact_token(txn->share ? txn->share->token : record->token, last->who);
    job_state_redact_token(by, last->by);
    job_state->history.has_run = true;
    local_event_add(txn, EVENT_RUN, last->who, last->fence);
    job_state_clear_death(job_state);
    if (txn->share) {
        txn->write = WRITE_REQUIRED;
        txn->share->reported = txn->group_changed = true;
    }
    account_for_ended_grants(txn);
}

static bool save_success(const struct local_txn *txn, int64_t began_ms) {
    struct once_file once_file;

    if (once_file_read(&txn->store->dir, txn->file->key, &once_file, NULL) != DONE)
        return false;
    success_add(&once_file.success, &txn->request->job, began_ms);
    return local_save_once_file(txn, &once_file);
}

void local_result_record(struct local_txn *txn) {
    const struct run_end *end = &txn->request->job.result;
    struct last_result *history = &txn->record.job_state.history;
    int64_t began_ms;

    if (txn->request->kind == REQ_RELEASE && history->died && end->ending != RUN_NOT_BEGUN)
        job_state_clear_death(local_edit_job_state(txn));
    if (local_result_is_recorded(txn))
        return;
    if (!end->outcome) {
        if (txn->request->kind == REQ_RELEASE || txn->request->job.pause)
            local_event_add(txn, EVENT_ACQUIRE, txn->request->token,
                            local_current_grant_fence(txn));
        return;
    }
    if (end->ending == RUN_NOT_BEGUN) {
        local_count_unused_grant(txn);
        return;
    }
    record_result(txn, end->outcome, end->status, NULL);
    if (end->ending != RUN_SUCCEEDED)
        return;
    began_ms = job_success_start_ms(&txn->request->job, history->last.started_ms,
                                    history->last.started_ms + history->last.duration_ms);
    /* Also replace a stored success that lies in the future, because the clock was wrong then. */
    if (history->success_ms < began_ms || history->success_ms > clock_wall_ms())
        history->success_ms = began_ms;
    if (txn->request->job.once_ms)
        txn->unrecorded = !save_success(txn, began_ms);
}

void local_result_record_lost(struct local_txn *txn, const char *by) {
    if (by && !local_result_is_recorded(txn) &&
        !store_is_marker(txn->share ? txn->share->token : txn->record.token))
        record_result(txn, "lost", -1, by);
}

void local_count_unused_grant(struct local_txn *txn) {
    txn->ended += !local_result_is_recorded(txn);
    if (!local_result_is_recorded(txn) && txn->record.job_state.accounted < txn->record.grants)
        local_edit_job_state(txn)->accounted++;
}

void local_result_count_skip(struct local_txn *txn) {
    const struct request *request = txn->request;
    uint64_t last_skip_hash = text_hash(request->id, strlen(request->id));
    const char *holder = txn->held && !txn->ours ? txn->record.token : NULL;
    struct job_state *job_state;

    /* Sequence 0 means that the file is missing or emptied, so there is no record to update. */
    if (!request->job.skips || !txn->record.sequence ||
        txn->record.job_state.last_skip_hash == last_skip_hash)
        return;
    job_state = local_edit_job_state(txn);
    job_state->last_skip_hash = last_skip_hash;
    job_state->history.skips++;
    job_state->history.skip_ms = clock_wall_ms();
    job_state_redact_token(txn->group ? txn->group->rows[0].token : holder,
                           job_state->history.blocked_by);
}

/* Ignores errors in reading the once file, so that the answer still reports who holds the lock. */
void local_result_fill_answer(const struct local_txn *txn, struct last_result *out) {
    const struct record *record = &txn->record;
    uint64_t open =
        local_count_grants_without_result(txn) + (!txn->held && local_grant_is_unconfirmed(record));
    struct job_state job_state = record->job_state;
    struct once_file once_file;

    if (!txn->held && local_grant_expired_unreleased(record))
        job_state_record_death(&job_state, record->token, record->since_ms);
    *out = job_state.history;
    out->stale = record->grants > job_state.accounted + open;
    local_step_read(txn, open, &out->step);
    (void)once_file_read(&txn->store->dir, txn->file->key, &once_file, NULL);
    if (out->success_ms == 0 || (once_file.success.began_ms > out->success_ms &&
                                 once_file.success.began_ms <= clock_wall_ms()))
        out->success_ms = once_file.success.began_ms;
    out->once_until_ms = once_file.success.until_ms;
    last_result_copy_once_schedule(out, &once_file.success);
    out->has_serial = once_file.has_serial;
    out->serial = once_file.serial;
}

/* Deletes the once file first. Otherwise a new lock file could restore the job state from it. */
enum outcome local_result_forget(struct local_txn *txn) {
    const struct directory *dir = &txn->store->dir;
    struct record *record = &txn->record;
    struct last_result nothing = {0};
    struct job_state *job_state;

    if (!once_file_remove_by_key(dir, txn->file->key))
        return error_set(txn->why, FAILED, errno == EACCES ? EXIT_REFUSED : EXIT_CANNOT_WRITE,
                         "cannot remove the last success from '%s': %s", dir->path,
                         strerror(errno));
    if (!record->sequence) { /* the file is missing or emptied */
        eventfile_remove(dir, txn->file->name);
        return DONE;
    }
    job_state = local_edit_job_state(txn);
    if (local_grant_has_result(record))
        job_state->reported_fence = record->fence;
    if (!txn->held)
        job_state->lapsed_fence = record->fence;
    /* Keep the name of a holder that is being stopped. */
    local_get_stopped_holder_name(txn, nothing.last.who);
    nothing.last.fence = *nothing.last.who ? record->fence : 0;
    job_state->history = nothing;
    local_step_forget(txn);
    job_state->granted = (struct ranked){0};
    account_for_ended_grants(txn);
    /* Rewrite the list of holders of a shared lock. Otherwise its expired holders would stay in the
     * file, and the next request would again report that they died. */
    txn->write = WRITE_REQUIRED;
    txn->group_changed = true;
    return DONE;
}
