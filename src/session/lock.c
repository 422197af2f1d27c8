/* lock.c - what happens to a handle's lock once it is held: extend, reacquire, loss, and the result
 * of a release. handle.c starts a release, and acquire.c acquires the lock. */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "lock/holder.h"
#include "session/file.h"
#include "session/handles_internal.h"

enum {
    RELEASE_RETRY_MS = 1000, /* interval between attempts to release an ABANDONED lock */
    /* A server that was suspended may execute one renewal before a release that was sent earlier on
     * another connection, but not two. */
    UNCONFIRMED_RENEWALS = 2
};

/* Returns the deadline for a request that begins now. */
static int64_t reply_deadline_ms(const struct session *s) {
    int64_t answer_by_ms = connect_deadline_ms(s->set->connect);

    return s->stage == SESSION_CLOSING ? clock_earlier(answer_by_ms, s->close_by_ms) : answer_by_ms;
}

/* ---- locks that are given up, but perhaps not free ---- */

/* Returns the latest time until which the store may still hold the lock for us. */
static int64_t latest_expiry_ms(const struct handle *h) {
    int64_t ends_ms = lock_ends_ms(&h->lock), ttl_ms = h->lock.ttl_ms;

    if (!ends_ms) /* the acquire was never answered */
        return clock_after(clock_now_ms(), ttl_ms == TTL_NONE ? ENDLESS_CLAIM_MS : ttl_ms);
    if (ends_ms == CLOCK_NEVER && ttl_ms != TTL_NONE)
        return clock_after(clock_now_ms(), ttl_ms);
    return ends_ms;
}

/* Counts a lock whose release the store did not confirm, for the warning and the status at exit. */
static void record_unreleased_lock(struct session *s, const struct handle *h) {
    int64_t ends_ms = latest_expiry_ms(h);

    if (h->was_lost)
        return;
    s->handles.unreleased++;
    if (ends_ms > s->handles.unreleased_until_ms)
        s->handles.unreleased_until_ms = ends_ms;
}

void handles_withdraw_and_count_unreleased(struct session *s) {
    struct pollset pollset = {.deadline_ms = CLOCK_NEVER};

    for (struct table_entry *entry = table_walk(&s->handles.by_name, NULL); entry;
         entry = table_walk(&s->handles.by_name, entry)) {
        struct handle *h = entry->owner;

        if (h->state == HANDLE_ACQUIRING && h->lock.fsm.state == FSM_ACQUIRING)
            lock_cancel(&h->lock);
        if (h->state != HANDLE_IDLE && h->state != HANDLE_LOST)
            record_unreleased_lock(s, h);
    }
    store_before_sleep(s->set->store, &pollset);          /* sends the withdrawals */
    if (s->handles.unreleased_until_ms <= clock_now_ms()) /* all their leases have expired by now */
        s->handles.unreleased = 0;
}

void handle_retry_release(struct session *s, struct handle *h) {
    timers_set(&s->handles.timers, &h->timer, CLOCK_NEVER);
    lock_resend_release_or_withdrawal(&h->lock, reply_deadline_ms(s));
}

/* Finishes a release, or the withdrawal of an acquire, and makes the handle IDLE. If the store did
 * not confirm that the lock is free (`gone` is false), makes the handle ABANDONED instead and
 * schedules a retry, unless the lock was lost, its lease has ended or the session is shutting
 * down. */
static void finish_or_retry_release(struct session *s, struct handle *h, bool gone) {
    int64_t now_ms = clock_now_ms();

    if (h->state != HANDLE_ABANDONED)
        h->unreleased_until_ms = latest_expiry_ms(h);
    if (!gone && s->stage != SESSION_OPEN)
        record_unreleased_lock(s, h);
    if (gone || s->stage != SESSION_OPEN || h->was_lost || now_ms >= h->unreleased_until_ms) {
        handle_reset_to_idle(s, h);
        return;
    }
    handle_make_uncancellable(s, h);
    h->state = HANDLE_ABANDONED;
    timers_set(&s->handles.timers, &h->timer, now_ms + RELEASE_RETRY_MS);
}

/* Logs the result of a release. Skips a lock that the client never got, and one whose loss was
 * already logged. */
static void log_release(struct session *s, const struct handle *h, int status) {
    if (h->lock.fence && !h->was_lost)
        event_log_write_lock(&s->set->events, "release", status, &h->lock);
}

/* Logs a successful release, and removes the lock's token file if it has one. */
static void log_release_and_remove_token_file(struct session *s, const struct handle *h) {
    log_release(s, h, EXIT_DONE);
    session_file_remove(h->grant->file, h->lock.token);
}

/* Discards the handle's previous lock, and puts h->task, the acquire that was waiting for its
 * release, back at the head of the queue. */
static void requeue_acquire(struct session *s, struct handle *h) {
    handle_reset_to_idle(s, h);
    handle_insert_task(h, handle_take_task(s, h), NULL);
}

/* Handles the result of a retried release. A new acquire on the same handle may be waiting in
 * h->task: it must not start earlier, or it would find the lock held by our own old token. */
static void on_release_retried(struct session *s, struct handle *h, bool gone) {
    struct task *task = h->task;
    int64_t now_ms = clock_now_ms();
    bool waits = task && !task->cancelled && s->stage == SESSION_OPEN;

    if (gone)
        log_release_and_remove_token_file(s, h);
    if (waits && (gone || now_ms >= h->unreleased_until_ms)) {
        requeue_acquire(s, h);
        return;
    }
    if (waits && now_ms < task->deadline_ms) {
        timers_set(&s->handles.timers, &h->timer, now_ms + RELEASE_RETRY_MS);
        return;
    }
    handle_take_task(s, h);
    if (waits)
        task_answer_word(s, task, EXIT_UNREACHABLE, "unreachable");
    else if (task)
        task_answer_word(s, task, EXIT_BUSY, task->cancelled ? "cancelled" : "ending");
    finish_or_retry_release(s, h, gone);
}

/* ---- what was released or withdrawn ---- */

static void answer_cancel(struct session *s, struct handle *h, struct task *task, bool gone) {
    task_answer_cancel(s, task, gone ? EXIT_DONE : EXIT_UNREACHABLE,
                       gone ? "cancelled" : "unanswered", h->text);
}

/* Answers a withdrawn acquire, and the `cancel` that caused the withdrawal, if any. */
static void on_acquire_withdrawn(struct session *s, struct handle *h, bool gone) {
    struct task *task = handle_take_task(s, h), *canceller = task ? task->canceller : NULL;

    if (task) {
        handle_log_acquire(s, h, task, STOPPED, EXIT_BUSY);
        task->canceller = NULL;
        task_answer_word(s, task, EXIT_BUSY, task->cancelled ? "cancelled" : "ending");
    }
    if (canceller)
        answer_cancel(s, h, canceller, gone);
    finish_or_retry_release(s, h, gone);
}

/* Answers a release that the store did not confirm with an error, and returns the handle to its
 * previous state, HELD or LOST. */
static void keep_lock_after_failed_release(struct session *s, struct handle *h,
                                           const struct store_event *by) {
    task_answer_error(s, handle_take_task(s, h), &by->why);
    handle_allow_steps(s, h);
    h->state = h->was_lost ? HANDLE_LOST : HANDLE_HELD;
    if (h->was_lost)
        return;
    h->unconfirmed = by->outcome == UNSURE ? UNCONFIRMED_RENEWALS : 0;
    lock_resume_holding(&h->lock);
    timers_set(&s->handles.timers, &h->timer, clock_now_ms() + LOCK_WATCH_AFTER_MS);
}

/* Returns true if the lease merely expired while the release was in flight. That does not count as
 * a loss, because the client had already finished its work. */
static bool expired_during_release(const struct handle *h, const struct store_event *by) {
    return h->released_in_time && lock_has_expired(&h->lock, clock_now_ms()) &&
           by->answer.loss_reason != LOSS_REASON_RELEASED &&
           by->answer.loss_reason != LOSS_REASON_STOPPED;
}

static void on_released(struct session *s, struct handle *h, const struct store_event *by) {
    bool gone = by->outcome == DONE || by->outcome == LOST;
    bool lost =
        (h->was_lost || (by->outcome == LOST && !expired_during_release(h, by))) && !h->unconfirmed;
    struct task *task = h->task;

    log_release(s, h, !gone ? (int)by->why.status : lost ? EXIT_NOT_OWNED : EXIT_DONE);
    if (gone)
        session_file_remove(h->grant->file, h->lock.token);
    if (task && task->verb == VERB_ACQUIRE && (task->cancelled || s->stage != SESSION_OPEN)) {
        on_acquire_withdrawn(s, h, gone);
    } else if (task && task->verb == VERB_ACQUIRE) {
        /* the acquire had to release the handle's lost lock first */
        requeue_acquire(s, h);
    } else if (task && task->verb == VERB_RELEASE && !gone) {
        keep_lock_after_failed_release(s, h, by);
    } else {
        s->handles.lost = s->handles.lost || (!task && lost && !h->was_lost && h->lock.fence);
        if (task && task->verb == VERB_RELEASE) {
            handle_answer_task(s, h, lost ? EXIT_NOT_OWNED : EXIT_DONE, lost ? "lost" : "released",
                               0);
        } else if (task) {
            answer_cancel(s, h, handle_take_task(s, h), gone);
        }
        finish_or_retry_release(s, h, gone);
    }
}

/* ---- extend, reacquire ---- */

void handle_begin_ttl_change(struct session *s, struct handle *h) {
    struct task *task = h->task;
    struct error why = {0};

    if (token_make_id(task->store_id, &why) != DONE) {
        task_answer_error(s, handle_take_task(s, h), &why);
        return;
    }
    h->state = HANDLE_CHANGING;
    lock_change_lease(&h->lock,
                      task->verb == VERB_EXTEND && !task->replace ? REQ_EXTEND : REQ_RESET,
                      task->ms ? task->ms : h->lock.ttl_ms, task->store_id, reply_deadline_ms(s));
}

static void on_ttl_changed(struct session *s, struct handle *h, const struct store_event *by) {
    struct task *task = h->task;

    h->state = HANDLE_HELD;
    if (by->outcome == DONE) {
        handle_answer_task(s, h, EXIT_DONE, task->verb == VERB_EXTEND ? "extended" : "reset",
                           by->answer.ttl_ms);
        return;
    }
    task_answer_error(s, handle_take_task(s, h), &by->why);
}

/* ---- losses ---- */

static const char *loss_reason_word(const struct handle *h, const struct store_event *by) {
    if (by->type != STORE_ANSWERED || by->outcome != LOST ||
        lock_has_expired(&h->lock, clock_now_ms()))
        return "expired";
    if (by->answer.loss_reason == LOSS_REASON_RELEASED || h->unconfirmed)
        return "released-elsewhere";
    if (by->answer.loss_reason == LOSS_REASON_STOPPED ||
        (h->lock.limit > 1 && holder_is_group(&by->answer)))
        return "broken";
    return by->answer.ttl_ms ? "taken" : "broken";
}

static void on_lost(struct session *s, struct handle *h, const struct store_event *by) {
    bool store_confirmed = by->type == STORE_ANSWERED && by->outcome == LOST;
    struct messages messages = *s->set->messages;
    char text[HOLDER_BYTES] = "the lease was not renewed in time";
    const struct reply reply = {.status = EXIT_NOT_OWNED,
                                .word = "lost",
                                .fence = h->lock.fence,
                                .handle = h->text,
                                .name = h->lock.name,
                                .reason = loss_reason_word(h, by),
                                .message = text};

    if (store_confirmed && h->unconfirmed)
        snprintf(text, sizeof text,
                 "an earlier release, which was not confirmed, has freed the lock");
    else if (store_confirmed)
        holder_describe_loss(text, sizeof text, &by->answer,
                             lock_has_expired(&h->lock, clock_now_ms()));
    else if (h->lock.fsm.expires)
        text_copy(text, sizeof text, "the lease has expired", strlen("the lease has expired"));
    timers_set(&s->handles.timers, &h->timer, CLOCK_NEVER);
    h->state = HANDLE_LOST;
    h->used_by_client = h->unconfirmed; /* the client had already asked to release the lock */
    event_log_write_lock(&s->set->events, "lost", EXIT_NOT_OWNED, &h->lock);
    replies_add(&s->replies, NULL, &reply);
    messages.name = h->text;
    message_note(&messages, "%s", text);
    if (h->task)
        handle_answer_task(s, h, EXIT_NOT_OWNED, "lost", 0);
}

void handle_on_lock_event(struct session *s, struct handle *h, const struct lock_event *event) {
    switch (event->type) {
    case LOCK_WAITS:
        handle_on_waiting(s, h, &event->by.answer);
        return;
    case LOCK_ACQUIRED:
        handle_on_acquired(s, h);
        return;
    case LOCK_GIVES_UP:
        handle_on_acquire_failed(s, h, &event->by);
        if (h->lock.fsm.state == FSM_WITHDRAWN)
            handle_reset_to_idle(s, h);
        return;
    case LOCK_WITHDRAWN:
        if (h->state == HANDLE_ABANDONED)
            on_release_retried(s, h, event->by.outcome == DONE);
        else
            on_acquire_withdrawn(s, h, event->by.outcome == DONE);
        return;
    case LOCK_LOST:
        if (h->state == HANDLE_ACQUIRING) /* the client was not answered yet: acquire again */
            handle_on_acquired(s, h);
        else if (h->state != HANDLE_LOST)
            on_lost(s, h, &event->by);
        return;
    case LOCK_RELEASED:
        if (h->state == HANDLE_ABANDONED)
            on_release_retried(s, h, event->by.outcome == DONE || event->by.outcome == LOST);
        else
            on_released(s, h, &event->by);
        return;
    case LOCK_CHANGED:
        on_ttl_changed(s, h, &event->by);
        return;
    case LOCK_RENEWED:
        h->unconfirmed -= h->unconfirmed > 0;
        if (h->unconfirmed && (h->lock.fsm.expires || h->lock.ttl_ms == TTL_NONE))
            /* force a renewal, because this lock is not renewed periodically */
            lock_resume_holding(&h->lock);
        else
            handle_schedule_renewal(h, h->lock.fsm.lease.renew_at_ms);
        return;
    case LOCK_NOT_RENEWED:
    case LOCK_ANSWERED:
        return;
    }
}
