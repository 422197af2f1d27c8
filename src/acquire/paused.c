/* paused.c - handles waiting for a paused lock (`vlock pause`), which may take days.
 *
 * The stores do not notify waiters when a lock becomes paused, so a waiter that needs to know
 * polls. */
#include "acquire/internal.h"
#include "base/clock.h"
#include "lock/last_result.h"
#include "lock/pause.h"

static bool answer_has_pause(const struct answer *answer) {
    return pause_read(answer->holder, NULL) || answer->pause.left_ms;
}

/* For a run with -l: releases the locks that we already hold if the current one is paused, so that
 * they are not blocked for the whole pause. We stay in the queue of the paused lock. Returns when
 * to poll again. */
static int64_t release_others_if_paused(struct acquisition *acq) {
    struct run_end *result = &acq->plan.job.result;

    if (acq->set.kind != SET_ALL ||
        (!set_has_state(&acq->set, MEMBER_HELD) && !set_has_state(&acq->set, MEMBER_RELEASING)))
        return CLOCK_NEVER;
    if (acq->is_paused && !set_has_state(&acq->set, MEMBER_RELEASING)) {
        message_event(acq->plan.messages, "releasing the other locks until the pause has ended");
        last_result_set_no_run(result);
        set_release(&acq->set, 0, connect_deadline_ms(acq->plan.connect));
        *result = (struct run_end){.outcome = NULL};
    }
    return clock_now_ms() + FSM_FRESH_MS;
}

/* For a run with --once: while the lock is paused, moves the run into the current period. All runs
 * that queue up during the pause thus end up in one period, and the store lets only one of them
 * succeed. Returns when to poll again, which is at the start of the next period. */
static int64_t advance_period_if_paused(struct acquisition *acq) {
    struct plan *plan = &acq->plan;
    int64_t wall_ms = clock_wall_ms();
    struct period period;

    if (!plan->job.once_ms)
        return CLOCK_NEVER;
    if (plan->when.kind == WHEN_DURATION)
        return clock_now_ms() + plan->job.once_ms + FSM_FRESH_MS;
    period = when_period_at(&plan->when, wall_ms);
    if (acq->is_paused && period.begins_ms > plan->job.period.begins_ms) {
        period_assign(&plan->job, period);
        if (plan->guard_state)
            plan->guard_state->period_ms = period.begins_ms;
    }
    return clock_now_ms() + period.ends_ms - wall_ms + 1;
}

int64_t paused_track_pause_and_get_poll_time(struct acquisition *acq) {
    acq->is_paused = answer_has_pause(&acq->holder);
    if (acq->is_paused && !acq->paused_ms)
        acq->paused_ms = acq->holder.asked_ms;
    return clock_earlier(advance_period_if_paused(acq), release_others_if_paused(acq));
}

/* Many runs of a job may queue up during a pause, and only one of them should run afterwards. If
 * --once has calendar periods, the run just moves to the current period: the store has granted the
 * lock for an earlier period, so no later period has a success. `--once DUR` has no periods, and
 * DUR may already have elapsed when the first run after the pause ends. The store would then let
 * the next queued run through as well. So we refuse here if a successful run has begun since we
 * first saw the pause. */
enum outcome paused_refuse_if_job_done(struct acquisition *acq) {
    const struct job *job = &acq->plan.job;
    const struct past_runs *past = &acq->past;
    int64_t success_ms =
        job->began_ms + (past->success.began_ms - past->began_ms); /* converted to our clock */

    if (acq->is_paused)
        advance_period_if_paused(acq);
    acq->is_paused = false;
    if (!acq->paused_ms || !job->once_ms || job->period.ends_ms || acq->lock->beside_job ||
        !past->began_ms || success_ms < acq->paused_ms || success_ms > clock_now_ms())
        return DONE;
    acq->holder.declined.why = DECLINED_DONE;
    acq->holder.grant.since_ms = past->success.began_ms;
    return acquisition_refuse(acq, REFUSAL_ALREADY_DONE);
}

void paused_handle_release_of_other_lock(struct lock_event *event) {
    if (lock_end_is_unconfirmed(event->lock))
        ((struct set_member *)event->lock)->state = MEMBER_HELD;
    else if (event->by.outcome == LOST && event->by.answer.loss_reason == LOSS_REASON_STOPPED)
        event->type = LOCK_LOST;
}
