/* wait.c - waits for acquire requests that are in flight, and prints progress and warnings. */
#include <string.h>

#include "acquire/internal.h"
#include "base/clock.h"
#include "base/duration.h"
#include "base/text.h"
#include "lock/holder.h"
#include "lock/lock_poll.h"
#include "lock/token.h"
#include "lock/tries.h"
#include "supervise/cleanup.h"

/* If a shared lock or semaphore refused us although it had room, fetches the first waiter of the
 * queue into *first, for the message. Returns true if there is one. The request has a short
 * timeout, so that it does not delay the end of -w. */
static bool find_blocking_waiter(const struct acquisition *acq, struct waiter *first) {
    enum { NO_WAIT_TIMEOUT_MS = 1000 };
    struct request request = {.kind = REQ_PEEK, .peek = {.waiters = first, .waiters_room = 1}};
    int64_t by_ms = clock_now_ms() + (acq->deadline_ms ? FSM_GRACE_MS : NO_WAIT_TIMEOUT_MS);
    struct answer answer;

    return acq->set.count == 1 && holder_has_room(&acq->holder, acq->lock->limit) &&
           !acq->holder.grace.left_ms &&
           lock_request_sync(acq->lock->at, acq->plan.loop, &request, by_ms, &answer, NULL) ==
               DONE &&
           answer.queue.waiting > 0;
}

enum outcome acquisition_classify_failure(struct acquisition *acq, enum outcome outcome) {
    const struct lock *lock = acq->lock;
    enum declined declined = acq->holder.declined.why;

    if (acq->result.removed_from && outcome != STOPPED)
        return acquisition_refuse_as_removed(acq);
    if (outcome == HELD && declined)
        return acquisition_refuse(acq, declined == DECLINED_DONE ? REFUSAL_ALREADY_DONE
                                                                 : REFUSAL_SUPERSEDED);
    /* We gave up this wait because a lock acquired earlier was lost, so report that loss. If the
     * store has granted us this lock meanwhile, its TTL frees it, so `may_be_held` need not be
     * set. */
    if (acq->lost && lock->ttl_ms != TTL_NONE)
        return outcome;
    acq->result.may_be_held = lock_end_is_unconfirmed(lock) && (lock->fsm.joins || outcome != HELD);
    if (outcome != HELD && !(outcome == UNSURE && lock_was_busy(lock)))
        return outcome == UNSURE ? FAILED : outcome;
    if (tries_forbid_run(lock->tries))
        return acquisition_record_refusal(acq, REFUSAL_NO_TRY);
    if (!find_blocking_waiter(acq, &acq->result.first_waiter))
        *acq->result.first_waiter.token = '\0';
    return acquisition_record_refusal(acq, REFUSAL_BUSY);
}

/* Only if this process is a `vlock script`: warns once if the lock is held by one of our ancestor
 * processes. `token` is the holder's token. This happens if we have not inherited the ancestor's
 * VLOCK_* variables (sudo removes them). We would then wait for our own ancestor, or be skipped
 * every time. */
static void warn_if_ancestor_holds(struct acquisition *acq, const char *token) {
    long pid = acq->plan.warns_if_ancestor_holds ? holder_ancestor_pid(token, acq->plan.pid) : 0;

    if (!pid)
        return;
    acq->plan.warns_if_ancestor_holds = false;
    live_line_erase(&acq->progress.live);
    message_warning(acq->plan.messages,
                    "the holder has the host name and PID of this script's own caller (pid %ld), "
                    "which has passed no token on: unless the holder is in another container, put "
                    "the line below 'exec sudo', or pass VLOCK_TOKEN to the script",
                    pid);
}

int64_t acquisition_record_holder(struct acquisition *acq, const struct answer *answer) {
    struct progress *progress = &acq->progress;
    char advice[ADVICE_TEXT_BYTES];
    bool had_printed = progress->has_printed;
    int64_t poll_ms;

    if (!acq->waited && acq->deadline_ms && acq->plan.token_given &&
        strcmp(answer->holder, acq->plan.token) == 0)
        message_note(acq->plan.messages, SAME_TOKEN ": waiting until that is released, or expires");
    acq->holder = *answer;
    acq->waited = true;
    warn_if_ancestor_holds(acq, answer->holder);
    if (!acq->first_position && answer->queue.place >= 0)
        acq->first_position = (unsigned)answer->queue.place + 1;
    set_watch_for_loss(&acq->set);
    if (progress_is_hidden(progress))
        progress->may_never_end = acquisition_advise_using_held_lock(acq, advice);
    poll_ms = clock_earlier(progress_show_holder(progress, answer),
                            paused_track_pause_and_get_poll_time(acq));
    if (!had_printed && progress->has_printed && acquisition_advise_nested(acq, advice)) {
        live_line_erase(&progress->live);
        message_progress(progress->messages, "%s", advice);
    }
    return poll_ms;
}

/* Updates the set with `event`, and records whether `vlock stop` has revoked a lock or `vlock
 * queue` has removed us. Publishes the locks that we now hold to the main process, which releases
 * them if we are killed. */
static void apply_lock_event(struct acquisition *acq, struct lock_event *event) {
    if (event->by.type == STORE_ANSWERED &&
        (event->by.outcome == HELD || event->by.outcome == DONE) &&
        event->by.answer.declined.why == DECLINED_REMOVED) {
        acq->result.removed_from = event->lock;
        stpcpy(acq->result.removed_by, event->by.answer.whose);
    }
    set_on_event(&acq->set, event);
    if (event->type == LOCK_RELEASED)
        paused_handle_release_of_other_lock(event);
    acq->stopped = acq->stopped || (event->type == LOCK_LOST && event->by.type == STORE_ANSWERED &&
                                    event->by.outcome == LOST &&
                                    event->by.answer.loss_reason == LOSS_REASON_STOPPED);
    if (acq->plan.guard_state)
        cleanup_share_held_locks(acq->plan.guard_state, &acq->set);
}

enum outcome acquisition_record_loss(struct acquisition *acq, const struct lock_event *event,
                                     struct error *why) {
    char holder[HOLDER_BYTES] = "the lease was not renewed in time";

    if (event->by.type == STORE_ANSWERED && event->by.outcome == LOST)
        holder_describe_loss(holder, sizeof holder, &event->by.answer, false);
    acq->lost = event->lock;
    return error_set(why, LOST, EXIT_NOT_OWNED, "lost before the command could start: %s", holder);
}

/* While the store does not answer, its last error is printed as progress. The error "too few
 * replicas" is left out: it soon ends a wait that has no deadline, and would then be printed
 * twice. */
enum wake acquisition_next_event(struct acquisition *acq, struct lock_event *out) {
    const struct error *last = &acq->plan.at->store->last_error;
    enum wake wake;

    do {
        const char *reason = last->cause == CAUSE_FEW_REPLICAS ? "" : last->text;
        int64_t until_ms =
            acq->deadline_ms ? progress_report_delay(&acq->progress, reason) : CLOCK_NEVER;

        wake = lock_poll_next(acq->plan.at->store, acq->plan.loop, until_ms, out);
    } while (wake == WAKE_DEADLINE);
    if (wake == WAKE_READY)
        apply_lock_event(acq, out);
    return wake;
}

/* Returns true if the only client in our way is this process itself. Nobody else has the token that
 * we generated, so the store has an earlier grant or queue entry of ours that we have given up. */
static bool is_blocked_by_own_request(const struct acquisition *acq) {
    return !acq->plan.token_given && !acq->lock->adopted && !acq->holder.grace.left_ms &&
           !acq->holder.declined.why && strcmp(acq->holder.holder, acq->lock->token) == 0;
}

/* Counts after a grant. The run may just have moved into a new period, at the end of a pause. */
static enum outcome refuse_if_no_try_left(struct acquisition *acq) {
    if (acq->lock->tries)
        tries_count(acq->lock->tries, &acq->plan.job, clock_now_ms(), clock_wall_ms());
    return tries_forbid_run(acq->lock->tries) ? acquisition_refuse(acq, REFUSAL_NO_TRY) : DONE;
}

enum outcome acquisition_await_lock(struct acquisition *acq, struct error *why) {
    struct lock *lock = acq->lock;
    enum outcome outcome = STOPPED;
    struct lock_event event;

    while (lock->fsm.state != FSM_WITHDRAWN) {
        bool stops = acquisition_next_event(acq, &event) == WAKE_STOP;
        bool is_own = !stops && event.lock == lock;

        if ((stops || event.type == LOCK_LOST) &&
            (lock->fsm.state != FSM_WITHDRAWING || lock->fsm.anew)) {
            outcome = stops ? error_set(why, STOPPED, EXIT_BUSY, "stopped")
                            : acquisition_record_loss(acq, &event, why);
            loop_watch_outputs(acq->plan.loop,
                               false); /* a closed pipe must not abort the withdrawal */
            lock_cancel(lock);
        }
        if (is_own && event.type == LOCK_ACQUIRED) {
            acq->holder = event.by.answer;
            return paused_refuse_if_job_done(acq) == DONE ? refuse_if_no_try_left(acq) : HELD;
        }
        if (is_own && event.type == LOCK_WAITS)
            lock_set_next_poll(lock, acquisition_record_holder(acq, &event.by.answer));
        if (is_own && event.type == LOCK_GIVES_UP) {
            outcome = event.by.outcome;
            if (outcome == HELD && event.by.type == STORE_ANSWERED)
                acq->holder = event.by.answer;
            if (outcome != HELD)
                *why = event.by.why;
            loop_watch_outputs(acq->plan.loop, false);
        }
    }
    if (outcome == HELD && is_blocked_by_own_request(acq))
        outcome = error_set(why, FAILED, EXIT_UNREACHABLE,
                            "the store still has an earlier request of this command, as after a "
                            "restart from a snapshot: try again when 'vlock status' shows the lock "
                            "as free");
    return acquisition_classify_failure(acq, outcome);
}

/* On a quorum, warns about each server on which another client has set the lock's key directly. A
 * client that locks only one server excludes nobody, but may believe that it does. */
static void warn_of_foreign_keys(const struct acquisition *acq) {
    for (unsigned i = 0; acq->holder.members.strangers >> i; i++)
        if (acq->holder.members.strangers >> i & 1)
            message_warning(
                acq->plan.messages,
                "the member %s has the key of a foreign client, which may still be running: "
                "give all clients the same list of members",
                acq->plan.address->members[i].display);
}

/* With --once and -l: records how long the run has waited for its other locks after it acquired the
 * lock that --once applies to. The store adds this delay to the recorded start time of a successful
 * run. */
static void record_wait_for_other_locks(struct acquisition *acq) {
    if (!acq->lock->beside_job)
        acq->job_acquired_ms = acq->acquired_ms;
    acq->plan.job.delay_ms = acq->job_acquired_ms ? acq->acquired_ms - acq->job_acquired_ms : 0;
    if (acq->plan.guard_state)
        acq->plan.guard_state->delay_ms = acq->plan.job.delay_ms;
}

int64_t acquisition_begin_wait(struct acquisition *acq) {
    struct progress *progress = &acq->progress;
    int64_t began_ms = clock_now_ms();

    if (!acq->began_ms)
        acq->began_ms = began_ms;
    acq->result.kind = REFUSAL_NONE;
    progress_begin(progress, acq->plan.messages, acq->plan.address->display);
    acq->plan.connect->on_outage = progress_on_unreachable;
    acq->plan.connect->on_outage_arg = progress;
    loop_watch_outputs(acq->plan.loop, true);
    return began_ms;
}

void acquisition_end_wait(struct acquisition *acq, enum outcome outcome, int64_t began_ms) {
    struct progress *progress = &acq->progress;
    const struct lock *lock = acq->lock;
    char span[DURATION_TEXT_BYTES];

    loop_watch_outputs(acq->plan.loop, false);
    acq->plan.connect->on_outage = NULL;
    progress_end(progress, outcome == DONE ? "taken" : NULL);
    if (*acq->plan.at->store->unchecked.text && (outcome == DONE || outcome == HELD)) {
        message_warning(acq->plan.messages, "%s", acq->plan.at->store->unchecked.text);
        *acq->plan.at->store->unchecked.text = '\0';
    }
    for (unsigned i = 0; acq->result.kind == REFUSAL_BUSY && i < acq->set.count; i++)
        warn_if_ancestor_holds(acq, acq->set.kind == SET_ANY
                                        ? acq->set.members[i].seen.answer.holder
                                        : acq->holder.holder);
    acq->acquired_ms = clock_now_ms();
    duration_format_rounded(span, acq->acquired_ms - began_ms);
    if (outcome != DONE)
        return;
    text_copy(acq->holder.holder, sizeof acq->holder.holder, lock->token, strlen(lock->token));
    record_wait_for_other_locks(acq);
    warn_of_foreign_keys(acq);
    if (progress->has_printed) /* progress_end() has printed the duration */
        message_event(acq->plan.messages, "fence %llu", (unsigned long long)lock->fence);
    else
        message_event(acq->plan.messages, "taken %s%s, fence %llu",
                      progress->held ? "after " : "at once", progress->held ? span : "",
                      (unsigned long long)lock->fence);
}

enum outcome acquisition_verify_still_held(struct acquisition *acq, struct error *why) {
    int64_t since_ms = clock_now_ms();
    uint64_t unconfirmed = ((uint64_t)1 << acq->set.count) - 1;
    struct lock_event event;

    for (unsigned i = 0; i < acq->set.count; i++)
        if (&acq->set.members[i].lock == acq->lock) /* just acquired: no need to check */
            unconfirmed &= ~((uint64_t)1 << i);
        else
            lock_renew_by(&acq->set.members[i].lock, 0);
    while (unconfirmed) {
        if (lock_poll_next(acq->plan.at->store, acq->plan.loop, CLOCK_NEVER, &event) == WAKE_STOP)
            return error_set(why, STOPPED, EXIT_BUSY, "stopped");
        apply_lock_event(acq, &event);
        if (event.type == LOCK_LOST)
            return acquisition_record_loss(acq, &event, why);
        if (event.type == LOCK_RENEWED && event.by.answer.asked_ms < since_ms)
            lock_renew_by(event.lock, 0);
        else /* renewed, or the renewal failed and we rely on the remaining lease */
            unconfirmed &= ~((uint64_t)1 << ((struct set_member *)event.lock - acq->set.members));
    }
    return DONE;
}

static bool is_leaving_a_queue(const struct lock_set *set) {
    for (unsigned i = 0; i < set->all_count; i++)
        if (set->all[i].lock.fsm.state == FSM_WITHDRAWING && set->all[i].lock.was_held)
            return true;
    return false;
}

enum outcome acquisition_await_withdrawals(struct acquisition *acq, int64_t until_ms,
                                           struct error *why) {
    struct lock_event event;

    while (is_leaving_a_queue(&acq->set)) {
        enum wake wake = lock_poll_next(acq->plan.at->store, acq->plan.loop, until_ms, &event);

        if (wake != WAKE_READY)
            return wake == WAKE_STOP ? error_set(why, STOPPED, EXIT_BUSY, "stopped") : DONE;
        apply_lock_event(acq, &event);
        if (event.type == LOCK_LOST)
            return acquisition_record_loss(acq, &event, why);
    }
    return DONE;
}
