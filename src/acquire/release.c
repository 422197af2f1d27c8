/* release.c - releases the locks of an acquisition that has failed or must start again. */
#include "acquire/internal.h"
#include "base/clock.h"
#include "lock/event_log.h"
#include "lock/last_result.h"
#include "lock/lock_poll.h"
#include "supervise/cleanup.h"

/* Returns the deadline for releasing the locks. If not all locks were acquired, -w also limits the
 * release. But with -t none or --hold-for, an unreleased lock would stay for a long time, so the
 * release gets the full timeouts. */
static int64_t release_deadline_ms(const struct acquisition *acq) {
    const struct lock_terms *terms = &acq->plan.terms;
    bool is_bound =
        set_next_lock_to_acquire(&acq->set) && terms->ttl_ms != TTL_NONE && !terms->first_ttl_ms;

    return deadline_for_release_or_withdrawal(is_bound ? acq->deadline_ms : 0, acq->plan.connect);
}

enum outcome acquisition_release(struct acquisition *acq, enum outcome outcome,
                                 const struct error *why) {
    struct lock_set *set = &acq->set;
    struct error other;

    if (outcome != HELD) /* an earlier refusal is no longer the reason */
        acq->result.kind = REFUSAL_NONE;
    if (!set_has_state(set, MEMBER_HELD) && !set_has_state(set, MEMBER_STOPPED) &&
        !set_has_state(set, MEMBER_RELEASING))
        return outcome;
    if (set_next_lock_to_acquire(set) && acq->plan.terms.tries) {
        last_result_set_no_run(&acq->plan.job.result); /* a wait that ends uses up no try */
    } else if (!(set_next_lock_to_acquire(set) &&
                 set_omit_result_of_unstarted_run(set, &acq->plan.job.result)) &&
               acq->plan.program) {
        int status = outcome == STOPPED ? interrupt_status(&acq->interrupt, acq->plan.loop)
                     : outcome == HELD  ? EXIT_BUSY
                                        : (int)why->status;
        /* --tries must tell this run from one whose command was stopped. */
        const char *word = outcome == STOPPED && acq->plan.terms.tries
                               ? "not-started"
                               : log_outcome(outcome, status);

        last_result_set_end(&acq->plan.job.result, word, status);
    }
    loop_catch_signals(acq->plan.loop, NULL, NULL,
                       &other); /* another signal must not abort the release */
    loop_stop_on_process_exit(acq->plan.loop, -1);
    set_release_sync(set, acq->plan.loop, 0, release_deadline_ms(acq), &other);
    for (unsigned i = 0; i < set->count; i++) {
        const struct set_member *member = &set->members[i];
        enum outcome released = lock_release_outcome(&member->lock, &member->released, &other);
        struct error before = acq->result.release_error;

        if (released == DONE || released == LOST || /* LOST: the lock is no longer ours */
            set_slot_failed_like_previous(set, member))
            continue;
        error_set(&acq->result.release_error, outcome, before.status,
                  "%s; and %s could not be released%s: %s", before.text,
                  set->kind == SET_SLOTS ? "a slot"
                  : set->count > 1       ? member->lock.name
                                         : "the lock",
                  acq->plan.job.unless ? ", so it may become paused" : "", other.text);
    }
    return outcome;
}

enum outcome acquisition_release_for_retry(struct acquisition *acq, struct error *why) {
    enum outcome outcome =
        set_release_sync(&acq->set, acq->plan.loop, 0, release_deadline_ms(acq), why);

    for (unsigned i = 0; i < acq->set.count && outcome == DONE; i++) {
        struct set_member *member = &acq->set.members[i];

        if (member->lock.fsm.state == FSM_RELEASED && lock_end_is_unconfirmed(&member->lock) &&
            lock_ends_ms(&member->lock) == CLOCK_NEVER) {
            member->state = MEMBER_HELD;
            *why = member->released.why;
            outcome = FAILED;
        } else if (member->released.outcome == LOST &&
                   member->released.answer.loss_reason == LOSS_REASON_STOPPED) {
            acquisition_set_current_lock(acq, &member->lock);
            outcome = lock_release_outcome(&member->lock, &member->released, why);
        }
    }
    if (acq->plan.guard_state)
        cleanup_share_held_locks(acq->plan.guard_state, &acq->set);
    return acq->interrupt.signo ? error_set(why, STOPPED, EXIT_BUSY, "stopped") : outcome;
}

enum outcome acquisition_release_without_result(struct acquisition *acq, struct error *why) {
    enum outcome outcome;

    last_result_set_no_run(&acq->plan.job.result);
    outcome = acquisition_release_for_retry(acq, why);
    acq->plan.job.result = (struct run_end){.outcome = NULL};
    return outcome;
}
