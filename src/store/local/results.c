/* results.c - records the results, skips and deaths of runs in the job state.
 *
 * The last result is stale if a later grant ended without recording one. To detect that, the record
 * counts all grants, including those by an older vlock. The job state counts the grants that are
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
#include "store/local/internal.h"

struct journal *local_journal(struct local_step *step) {
    step->job_state_changed = step->record.journal.exists = true;
    return &step->record.journal;
}

/* If the disk is full, runs a garbage collection, which may delete expired once files, and
 * retries. */
bool local_save_once_file(const struct local_step *step, struct once_file *once_file) {
    const struct directory *dir = &step->store->dir;

    once_file->used_ms = clock_wall_ms();
    if (once_file_write(dir, &step->record, once_file))
        return true;
    return (errno == ENOSPC || errno == EDQUOT) &&
           local_gc_directory(step->store, false) == GC_DONE &&
           once_file_write(dir, &step->record, once_file);
}

bool local_result_is_recorded(const struct local_step *step) {
    return step->share ? step->share->reported : local_grant_has_result(&step->record);
}

static void account_for_ended_grants(struct local_step *step) {
    uint64_t open = local_grant_count_open(step), grants = step->record.grants;

    local_journal(step)->accounted = grants > open ? grants - open : 0;
}

/* Records the result of the requester's share or, without a share, of the exclusive lock's
 * grant. */
static void record_result(struct local_step *step, const char *outcome, int status,
                          const char *by) {
    const struct record *record = &step->record;
    struct journal *journal = local_journal(step);
    struct run_result *last = &journal->history.last;
    int64_t now_ms = clock_wall_ms(),
            since_ms = step->share ? step->share->since_ms : record->since_ms;

    last->status = status;
    snprintf(last->outcome, sizeof last->outcome, "%s", outcome);
    last->started_ms = since_ms < 0 ? 0 : clock_earlier(since_ms, now_ms);
    last->duration_ms = now_ms - last->started_ms;
    last->fence = local_fence_of(step);
    journal_name(step->share ? step->share->token : record->token, last->who);
    journal_name(by, last->by);
    journal->history.has_run = true;
    local_event(step, EVENT_RUN, last->who, last->fence);
    journal_forget_death(journal);
    if (step->share)
        step->share->reported = step->changed = step->regrouped = true;
    account_for_ended_grants(step);
}

static bool save_success(const struct local_step *step, int64_t began_ms) {
    struct once_file once_file;

    if (once_file_read(&step->store->dir, step->file->key, &once_file, NULL) != DONE)
        return false;
    success_add(&once_file.success, &step->request->job, began_ms);
    return local_save_once_file(step, &once_file);
}

void local_result_record(struct local_step *step) {
    const struct run_end *end = &step->request->job.result;
    struct history *history = &step->record.journal.history;
    int64_t began_ms;

    if (step->request->kind == ASK_RELEASE && history->died)
        journal_forget_death(local_journal(step));
    if (local_result_is_recorded(step))
        return;
    if (!end->outcome) {
        if (step->request->kind == ASK_RELEASE || step->request->job.pause)
            local_event(step, EVENT_ACQUIRE, step->request->token, local_fence_of(step));
        return;
    }
    if (end->ending == RUN_NOT_BEGUN) {
        local_result_count_unused(step);
        return;
    }
    record_result(step, end->outcome, end->status, NULL);
    if (end->ending != RUN_SUCCEEDED)
        return;
    began_ms = job_began_ms(&step->request->job, history->last.started_ms,
                            history->last.started_ms + history->last.duration_ms);
    /* Also replace a stored success that lies in the future, because the clock was wrong then. */
    if (history->success_ms < began_ms || history->success_ms > clock_wall_ms())
        history->success_ms = began_ms;
    if (step->request->job.once_ms)
        step->unrecorded = !save_success(step, began_ms);
}

void local_result_record_lost(struct local_step *step, const char *by) {
    if (by && !local_result_is_recorded(step) &&
        !store_is_marker(step->share ? step->share->token : step->record.token))
        record_result(step, "lost", -1, by);
}

void local_result_count_unused(struct local_step *step) {
    step->ended += !local_result_is_recorded(step);
    if (!local_result_is_recorded(step) && step->record.journal.accounted < step->record.grants)
        local_journal(step)->accounted++;
}

void local_result_count_skip(struct local_step *step) {
    const struct request *request = step->request;
    uint64_t skipper = text_hash(request->id, strlen(request->id));
    const char *holder = step->held && !step->ours ? step->record.token : NULL;
    struct journal *journal;

    /* Sequence 0 means that the file is missing or emptied, so there is no record to update. */
    if (!request->job.skips || !step->record.sequence || step->record.journal.skipper == skipper)
        return;
    journal = local_journal(step);
    journal->skipper = skipper;
    journal->history.skips++;
    journal->history.skip_ms = clock_wall_ms();
    journal_name(step->group ? step->group->rows[0].token : holder, journal->history.behind);
}

/* Ignores errors in reading the once file, so that the answer still reports who holds the lock. */
void local_result_fill_answer(const struct local_step *step, struct history *out) {
    const struct record *record = &step->record;
    struct journal journal = record->journal;
    struct once_file once_file;

    if (!step->held && local_grant_was_deserted(record))
        journal_note_death(&journal, record->token, record->since_ms);
    *out = journal.history;
    out->stale = record->grants > journal.accounted + local_grant_count_open(step) +
                                      (!step->held && local_grant_is_unconfirmed(record));
    (void)once_file_read(&step->store->dir, step->file->key, &once_file, NULL);
    if (out->success_ms == 0 || (once_file.success.began_ms > out->success_ms &&
                                 once_file.success.began_ms <= clock_wall_ms()))
        out->success_ms = once_file.success.began_ms;
    out->once_until_ms = once_file.success.until_ms;
    history_take_plan(out, &once_file.success);
    out->has_serial = once_file.has_serial;
    out->serial = once_file.serial;
}

/* Deletes the once file first. Otherwise a new lock file could restore the job state from it. */
enum outcome local_result_forget(struct local_step *step) {
    const struct directory *dir = &step->store->dir;
    struct record *record = &step->record;
    struct history nothing = {0};
    struct journal *journal;

    if (!once_file_remove_by_key(dir, step->file->key))
        return error_set(step->why, FAILED, errno == EACCES ? EXIT_REFUSED : EXIT_CANNOT_WRITE,
                         "cannot remove the last success from '%s': %s", dir->path,
                         strerror(errno));
    if (!record->sequence) { /* the file is missing or emptied */
        eventfile_remove(dir, step->file->name);
        return DONE;
    }
    journal = local_journal(step);
    if (local_grant_has_result(record))
        journal->reported_fence = record->fence;
    if (!step->held)
        journal->lapsed_fence = record->fence;
    /* Keep the name of a holder that is being stopped. */
    local_stop_holder_name(step, nothing.last.who);
    nothing.last.fence = *nothing.last.who ? record->fence : 0;
    journal->history = nothing;
    journal->granted = (struct ranked){0};
    account_for_ended_grants(step);
    /* Rewrite the table, or its ended shares would be reported as deaths again. */
    step->changed = step->regrouped = true;
    return DONE;
}
