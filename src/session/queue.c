/* queue.c - each handle has a queue of tasks, and carries out one after another (acquire.c,
 * lock.c):
 *
 *     IDLE --acquire--> ACQUIRING --> HELD --extend, reacquire--> CHANGING --> HELD
 *      ^                    |          |  '----- lost ------> LOST
 *      |<--- given up ------'          |release                |release, or another acquire
 *      '------------------------- RELEASING <------------------'
 *
 * If the store does not confirm that a cancelled lock is free, the handle is ABANDONED until it
 * does. A handle that is IDLE and has no task is freed. A LOST lock is still released, because
 * its key may still hold our token. A release begins only when the steps of its token have ended.
 */
#include "base/clock.h"
#include "session/handles_internal.h"

/* Returns true if the task must not start because the session is shutting down. After the end of
 * stdin, queued tasks get the first half of the remaining time, and the second half is reserved for
 * releases. */
static bool is_refused_by_shutdown(const struct session *s, const struct task *task) {
    if (s->stage == SESSION_ENDING)
        return task->verb == VERB_ACQUIRE;
    return s->stage == SESSION_CLOSING && !verb_releases(task->verb) &&
           clock_now_ms() >= s->close_by_ms - s->set->connect->reply_timeout_ms / 2;
}

/* Starts h->task, or answers it at once if the handle's state or a shutdown rules it out. */
static void begin_task(struct session *s, struct handle *h) {
    bool holds = h->state == HANDLE_HELD, was_lost = h->state == HANDLE_LOST;
    struct task *task = h->task;

    if (is_refused_by_shutdown(s, task)) {
        task_answer_word(s, handle_take_task(s, h), EXIT_BUSY, "ending");
    } else if (task->verb == VERB_ACQUIRE && holds) {
        handle_answer_already_in_use(s, h, handle_take_task(s, h));
    } else if (task->verb == VERB_ACQUIRE && was_lost) {
        handle_begin_release(s, h);
    } else if (task->verb == VERB_ACQUIRE && h->state == HANDLE_ABANDONED) {
        handle_retry_release(s, h);
    } else if (task->verb == VERB_ACQUIRE) {
        handle_begin_acquire(s, h);
    } else if (!holds && !was_lost) {
        task_answer_word(s, handle_take_task(s, h), EXIT_NO_TOKEN, "unknown");
    } else if (verb_releases(task->verb)) {
        handle_begin_release(s, h);
    } else if (was_lost) {
        handle_answer_task(s, h, EXIT_NOT_OWNED, "lost", 0);
    } else if (h->lock.ttl_ms == TTL_NONE) {
        handle_answer_task(s, h, EXIT_DATA, "endless", 0);
    } else {
        handle_begin_ttl_change(s, h);
    }
}

/* Returns true if the handle's next task can start. An extend or reacquire waits for a renewal in
 * flight, but a release does not. */
static bool can_begin_next_task(const struct handle *h) {
    if (h->task)
        return false;
    if (h->state == HANDLE_HELD)
        return h->lock.fsm.state == FSM_HELD || !h->first || verb_releases(h->first->verb);
    if (h->state == HANDLE_ABANDONED)
        return h->lock.fsm.state == FSM_WITHDRAWN || h->lock.fsm.state == FSM_RELEASED;
    return h->state == HANDLE_IDLE || h->state == HANDLE_LOST;
}

/* Returns true if the handle's lock must be released because the session is shutting down. */
static bool must_release_for_shutdown(const struct session *s, const struct handle *h) {
    if (h->state == HANDLE_HELD || h->state == HANDLE_LOST)
        return s->stage == SESSION_CLOSING;
    return h->state != HANDLE_IDLE && s->stage != SESSION_OPEN;
}

/* Returns true if the handle's next task begins with the release of its lock. */
static bool is_release_next(const struct handle *h) {
    if (h->state == HANDLE_LOST && h->first->verb == VERB_ACQUIRE)
        return true;
    return (h->state == HANDLE_HELD || h->state == HANDLE_LOST) && verb_releases(h->first->verb);
}

void handle_run_queue(struct session *s, struct handle *h) {
    /* Clear the timer of a postponed task, which now either starts or was cancelled. */
    if (h->state == HANDLE_IDLE)
        timers_set(&s->handles.timers, &h->timer, CLOCK_NEVER);
    while (h->first && can_begin_next_task(h)) {
        if (h->state == HANDLE_IDLE && h->first->file && clock_now_ms() >= s->slice_ends_ms) {
            timers_set(&s->handles.timers, &h->timer, clock_now_ms());
            return;
        }
        if (is_release_next(h) && handle_must_wait_for_steps(s, h))
            return;
        h->task = h->first;
        handle_remove_task(h, h->task);
        begin_task(s, h);
    }
    if (!h->first && can_begin_next_task(h) && must_release_for_shutdown(s, h)) {
        s->handles.lost = s->handles.lost || (h->state == HANDLE_LOST && !h->used_by_client);
        if (h->state == HANDLE_ABANDONED)
            handle_retry_release(s, h);
        else if (!handle_must_wait_for_steps(s, h))
            handle_begin_release(s, h);
    }
    handle_free_if_unused(s, h);
}

/* Returns true if the handle will be holding or acquiring a lock after its queued tasks have
 * run. */
static bool is_in_use_after_queued_tasks(const struct handle *h) {
    for (const struct task *task = h->last; task; task = task->prev)
        if (task->verb == VERB_ACQUIRE || verb_releases(task->verb))
            return task->verb == VERB_ACQUIRE;
    return h->state == HANDLE_HELD || h->state == HANDLE_CHANGING ||
           (h->task && h->task->verb == VERB_ACQUIRE && !h->task->cancelled);
}

void handles_enqueue(struct session *s, struct task *task) {
    struct handle *h = handle_find_and_mark_used(s, task->handle);

    if (task->verb == VERB_ACQUIRE && s->stage != SESSION_OPEN) {
        task_answer_word(s, task, EXIT_BUSY, "ending");
        return;
    }
    if (task->verb == VERB_ACQUIRE && h && is_in_use_after_queued_tasks(h)) {
        handle_answer_already_in_use(s, h, task);
        return;
    }
    if (task->verb != VERB_ACQUIRE &&
        (!h || (h->state == HANDLE_ABANDONED && !h->task && !h->first))) {
        task_answer_word(s, task, EXIT_NO_TOKEN, "unknown");
        return;
    }
    if (!h)
        h = handle_new(s, task->handle);
    if (!h) {
        s->no_memory = true;
        return;
    }
    handle_insert_task(h, task, h->last);
    handle_run_queue(s, h);
}

/* ---- events and timers ---- */

void handles_on_event(struct session *s, const struct lock_event *event) {
    struct handle *h =
        (struct handle *)(void *)((char *)event->lock - offsetof(struct handle, lock));

    handle_on_lock_event(s, h, event);
    handle_run_queue(s, h);
}

void handles_run_timers(struct session *s) {
    struct timer *due;

    session_begin_slice(s);
    while ((due = timers_take_due(&s->handles.timers, clock_now_ms())) != NULL) {
        struct handle *h = due->owner;

        if (h->state == HANDLE_IDLE || (h->grant->steps && h->state != HANDLE_ABANDONED)) {
            handle_run_queue(s, h);
        } else if (h->state == HANDLE_ACQUIRING && is_refused_by_shutdown(s, h->task)) {
            handle_cancel_acquire(s, h);
        } else if (h->state == HANDLE_ACQUIRING) {
            handle_complete_acquire(s, h);
            handle_run_queue(s, h);
        } else if (h->state == HANDLE_ABANDONED) {
            handle_retry_release(s, h);
        } else {
            lock_watch_for_loss(&h->lock);
        }
        if (clock_now_ms() >= s->slice_ends_ms)
            return;
    }
}

void handles_wind_down(struct session *s) {
    struct table_entry *entry = NULL, *next = table_walk(&s->handles.by_name, NULL);

    while ((entry = next) != NULL) {
        next = table_walk(&s->handles.by_name, entry);
        handle_stop_waiting(s, entry->owner);
        handle_run_queue(s, entry->owner);
    }
}
