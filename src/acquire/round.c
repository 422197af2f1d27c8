/* round.c - sends several acquire requests at once, and withdraws those that are no longer needed.
 * Callbacks in slots.c and any.c handle the answers. */
#include "acquire/internal.h"
#include "base/clock.h"

static bool has_pending_requests(const struct lock_set *set) {
    for (unsigned i = 0; i < set->count; i++)
        if (lock_is_acquiring(&set->members[i].lock) ||
            set->members[i].lock.fsm.state == FSM_WITHDRAWING)
            return true;
    return false;
}

/* Withdrawals need time for an answer: before the run retries or records a skip, it must know that
 * the store has removed its requests. */
void round_set_withdraw_timeout(struct acquisition *acq, int64_t deadline_ms) {
    int64_t by_ms =
        deadline_for_release_or_withdrawal(acq->plan.terms.ttl_ms == TTL_NONE ? 0 : deadline_ms,
                                           acq->plan.connect);

    for (unsigned i = 0; i < acq->set.count; i++)
        acq->set.members[i].lock.fsm.withdraw_ms = by_ms - clock_now_ms();
}

void round_end(struct acquisition *acq, struct round *round, enum outcome outcome) {
    round->outcome = outcome;
    round_set_withdraw_timeout(acq, acq->deadline_ms);
    if (outcome == STOPPED) /* a closed pipe must not abort the withdrawals */
        loop_watch_outputs(acq->plan.loop, false);
    for (unsigned i = 0; i < acq->set.count && (round->waits || outcome != HELD); i++) {
        struct lock *lock = &acq->set.members[i].lock;

        if (outcome == STOPPED)
            lock->fsm.withdraw_ms = 0;
        if (lock_is_acquiring(lock))
            lock_cancel(lock);
    }
}

void round_run(struct acquisition *acq, struct round *round, struct error *why) {
    struct lock_event event;

    acq->lost = NULL;
    round->outcome = PENDING;
    /* Unless round_end() is called, a request is withdrawn only at the deadline. So compute the
     * timeout of the withdrawal as if no time were left. */
    round_set_withdraw_timeout(acq, acq->deadline_ms == CLOCK_NEVER
                                        ? CLOCK_NEVER
                                        : clock_earlier(acq->deadline_ms, clock_now_ms()));
    for (unsigned i = 0; i < acq->set.count && round->outcome == PENDING; i++) {
        struct lock *lock = &acq->set.members[i].lock;

        if (round->only && lock != round->only)
            continue;
        lock->patient = round->patient;
        if (lock_acquire(lock, round->waits ? acq->deadline_ms : 0, why) != DONE)
            round_end(acq, round, FAILED);
    }
    while (has_pending_requests(&acq->set))
        if (acquisition_next_event(acq, &event) == WAKE_READY)
            round->on_event(acq, round, &event, why);
        else
            round_end(acq, round, error_set(why, STOPPED, EXIT_BUSY, "stopped"));
}
