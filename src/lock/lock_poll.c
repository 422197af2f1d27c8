/* lock_poll.c - sleeps for a store and the loop together. */
#include "lock/lock_poll.h"

#include "base/clock.h"
#include "lock/holder.h"

enum wake lock_poll_sleep(struct store *store, struct loop *loop, int64_t deadline_ms) {
    struct pollset pollset;
    enum wake wake;

    pollset.deadline_ms = deadline_ms;
    pollset.count = 0;
    store_before_sleep(store, &pollset);
    wake = loop_wait_pollset(loop, &pollset);
    store->hurries = loop->signalled; /* some releases go on after a signal, but not for long */
    store_after_sleep(store, &pollset);
    return wake;
}

enum wake lock_poll_next(struct store *store, struct loop *loop, int64_t deadline_ms,
                         struct lock_event *out) {
    while (!lock_next(store, out)) {
        if (lock_poll_sleep(store, loop, deadline_ms) == WAKE_STOP)
            return WAKE_STOP;
        if (clock_now_ms() >= deadline_ms)
            return lock_next(store, out) ? WAKE_READY : WAKE_DEADLINE;
    }
    return WAKE_READY;
}

enum outcome lock_await_answer_sync(struct store_lock *lock, struct loop *loop, int64_t linger_ms,
                                    struct answer *out, struct error *why) {
    struct store_event event = {0};
    int64_t stop_ms = CLOCK_NEVER;

    for (;;) {
        while (store_next(lock->store, &event)) {
            if (event.lock != lock || event.type != STORE_ANSWERED)
                continue;
            if (event.outcome == DONE || event.outcome == HELD || event.outcome == LOST)
                *out = event.answer;
            if (event.outcome != DONE && why)
                *why = event.why;
            return event.outcome;
        }
        if (lock_poll_sleep(lock->store, loop, stop_ms) == WAKE_STOP)
            stop_ms = clock_earlier(stop_ms, clock_now_ms() + linger_ms);
        if (clock_now_ms() >= stop_ms) {
            store_cancel(lock);
            return error_set(why, STOPPED, EXIT_UNREACHABLE, "stopped while waiting for an answer");
        }
    }
}

enum outcome lock_request_sync(struct store_lock *lock, struct loop *loop,
                               const struct request *request, int64_t deadline_ms,
                               struct answer *out, struct error *why) {
    store_begin(lock, request, deadline_ms);
    return lock_await_answer_sync(lock, loop, 0, out, why);
}

enum wake lock_listen_sync(struct store_lock *lock, struct loop *loop,
                           const struct request *request, int64_t deadline_ms) {
    struct store_event event = {0};

    store_listen(lock, request);
    for (;;) {
        while (store_next(lock->store, &event))
            if (event.lock == lock && event.type == STORE_NOTIFIED)
                return WAKE_READY;
        if (clock_now_ms() >= deadline_ms)
            return WAKE_DEADLINE;
        if (lock_poll_sleep(lock->store, loop, deadline_ms) == WAKE_STOP)
            return WAKE_STOP;
    }
}

enum outcome lock_release_outcome(const struct lock *lock, const struct store_event *by,
                                  struct error *why) {
    char holder[HOLDER_BYTES];

    if (by->outcome == LOST) {
        holder_describe_loss(holder, sizeof holder, &by->answer,
                             lock_has_expired(lock, clock_now_ms()));
        return error_set(why, LOST, EXIT_NOT_OWNED, "%s: %s",
                         lock->adopted ? "released or lost" : "lock lost before the release",
                         holder);
    }
    if (by->outcome != DONE)
        *why = by->why;
    return by->outcome;
}

enum outcome lock_release_sync(struct lock *lock, struct loop *loop, int64_t leave_ms,
                               int64_t deadline_ms, bool *on_purpose, struct error *why) {
    struct lock_event event;

    *on_purpose = false;
    lock_let_expire(lock, leave_ms, deadline_ms);
    do {
        if (lock_poll_next(lock->at->store, loop, CLOCK_NEVER, &event) == WAKE_STOP) {
            store_cancel(lock->at);
            return error_set(why, STOPPED, EXIT_UNREACHABLE, "stopped while waiting for an answer");
        }
    } while (event.lock != lock || event.type != LOCK_RELEASED);
    *on_purpose = event.by.outcome == LOST && event.by.answer.loss_reason == LOSS_REASON_RELEASED;
    return lock_release_outcome(lock, &event.by, why);
}

enum outcome set_release_sync(struct lock_set *set, struct loop *loop, int64_t leave_ms,
                              int64_t deadline_ms, struct error *why) {
    struct lock_event event;

    set_release(set, leave_ms, deadline_ms);
    while (set_has_state(set, MEMBER_RELEASING)) {
        if (lock_poll_next(set->members->lock.at->store, loop, CLOCK_NEVER, &event) == WAKE_STOP)
            break;
        set_on_event(set, &event);
    }
    if (!set_has_state(set, MEMBER_RELEASING))
        return DONE;
    error_set(why, STOPPED, EXIT_UNREACHABLE, "stopped while waiting for an answer");
    for (unsigned i = 0; i < set->count; i++) {
        struct set_member *member = &set->members[i];

        if (member->state != MEMBER_RELEASING)
            continue;
        store_cancel(member->lock.at);
        member->released = (struct store_event){.outcome = STOPPED, .why = *why};
    }
    return STOPPED;
}

static bool has_pending_lease_change(const struct lock_set *set) {
    for (unsigned i = 0; i < set->count; i++)
        if (set->members[i].lock.changes)
            return true;
    return false;
}

/* A loop_on_signal callback that ends the sleep for every signal. */
static bool wake_on_any_signal(void *arg, const struct signalfd_siginfo *info) {
    (void)arg;
    (void)info;
    return true;
}

const struct lock *set_find_lost_sync(struct lock_set *set, struct loop *loop, int64_t deadline_ms,
                                      struct error *why) {
    enum { SIGNALLED_MS = 2000 };
    const struct lock *lost = NULL;
    struct lock_event event;

    if (set->count == 1)
        return NULL;
    for (unsigned i = 0; i < set->count; i++) {
        struct lock *lock = &set->members[i].lock;

        if (set->members[i].state == MEMBER_HELD)
            lock_change_lease(lock, REQ_RENEW, lock->ttl_ms, lock->id, deadline_ms);
    }
    loop_catch_signals(loop, wake_on_any_signal, NULL, NULL);
    while (has_pending_lease_change(set)) {
        enum wake wake;

        if (loop->signalled)
            deadline_ms = clock_earlier(deadline_ms, clock_now_ms() + SIGNALLED_MS);
        wake = lock_poll_next(set->members->lock.at->store, loop, deadline_ms, &event);
        if (wake == WAKE_DEADLINE)
            break;
        if (wake != WAKE_READY)
            continue;
        set_on_event(set, &event);
        if (!lost && event.by.outcome == LOST &&
            event.by.answer.loss_reason != LOSS_REASON_RELEASED) {
            lost = event.lock;
            lock_release_outcome(lost, &event.by, why);
        }
    }
    loop_catch_signals(loop, NULL, NULL, NULL);
    return lost;
}
