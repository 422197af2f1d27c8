/* job.c - the rules for --once and --latest that all stores share: see job.h. */
#include "store/job.h"

#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "store/store.h"

/* Returns true if `success` has a plausible period. A period too far in the future was recorded
 * while the store's clock was wrong, and must not block the job until that day. */
static bool has_plausible_period(const struct success *success, int64_t now_ms) {
    return success->period_ms && success->period_ms - JOB_AHEAD_MS <= now_ms;
}

int64_t job_success_start_ms(const struct job *job, int64_t granted_ms, int64_t now_ms) {
    return clock_earlier(granted_ms + (job->once_ms ? job->delay_ms : 0), now_ms);
}

bool success_blocks_run(const struct success *success, const struct job *job, int64_t now_ms) {
    const struct period *period = &job->period;
    int64_t age_ms = now_ms - success->began_ms;

    if (!period->ends_ms)
        return success->began_ms && age_ms < job->once_ms && age_ms > -job->once_ms;
    if (has_plausible_period(success, now_ms) &&
        (period->is_hour ? success->period_ms >= period->begins_ms : success->date >= period->date))
        return true;
    return success->began_ms && !success->had_period && age_ms >= -JOB_AHEAD_MS &&
           success->began_ms >= period->begins_ms;
}

void success_add(struct success *success, const struct job *job, int64_t began_ms) {
    const struct period *period = &job->period;
    bool had_one = has_plausible_period(success, began_ms);

    success->began_ms = began_ms;
    success->had_period = period->ends_ms != 0;
    success->until_ms = success->had_period ? period->ends_ms : began_ms + job->once_ms;
    if (success->had_period && (!had_one || success->period_ms < period->begins_ms))
        success->period_ms = period->begins_ms;
    if (success->had_period && (!had_one || success->date < period->date))
        success->date = period->date;
    success->from_ms = success->had_period ? period->begins_ms : 0;
    success->due_ms = job->scheduled ? period->ends_ms : 0;
    text_copy(success->when, sizeof success->when, job->when ? job->when : "",
              job->when ? strlen(job->when) : 0);
}

bool success_update_due_time(struct success *success, const struct job *job, int64_t now_ms) {
    int64_t begins_ms = job->period.begins_ms;

    if (!job->once_ms || !job->scheduled || begins_ms <= 0 || begins_ms - JOB_AHEAD_MS > now_ms ||
        (success->due_ms && success->due_ms <= begins_ms))
        return false;
    success->due_ms = begins_ms;
    return true;
}

void job_report_earlier_runs(const struct job *job, const struct success *success,
                             int64_t turned_away_ms, bool finished, int64_t now_ms) {
    if (job->past)
        *job->past = (struct past_runs){.began_ms = now_ms - job_waited_ms(job, clock_now_ms()),
                                        .turned_away_ms = turned_away_ms,
                                        .finished = finished,
                                        .success = *success};
}

int64_t job_waited_ms(const struct job *job, int64_t now_ms) {
    return job->began_ms && job->began_ms < now_ms ? now_ms - job->began_ms : 0;
}

bool rank_has_same_serial(const struct rank *a, const struct rank *b) {
    return a->has_serial && b->has_serial && a->serial == b->serial;
}

bool rank_supersedes(const struct rank *a, const struct rank *b, int64_t now_us) {
    if (a->has_serial && b->has_serial)
        return a->serial > b->serial;
    return a->start_us > b->start_us && a->start_us <= now_us;
}

void last_result_copy_once_schedule(struct last_result *history, const struct success *success) {
    history->once_ms = success->began_ms;
    history->due_ms = success->due_ms;
    memcpy(history->once, success->when, sizeof history->once);
}
