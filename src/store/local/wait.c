/* wait.c - decides when a waiter retries its request.
 *
 * A queued waiter retries in these cases:
 *
 *   DOORBELL_GRANTED arrives    at once, to confirm the hand-off
 *   DOORBELL_FIRST arrives      LAZY_MS later, unless the lock is granted before that. In a fast
 *                               queue each waiter is first for less than that, and saves a request
 *   DOORBELL_NEAR arrives       at once, to learn when the holder's lease ends
 *   the lease expires           the first three waiters retry RANK_MS apart, because the first may
 *                               be suspended
 *   the lease has expired, but  the first waiter watches the file, because a holder with a liveness
 *   the holder is alive         lock keeps the lock until its descriptor is closed
 *   nothing happens             after SLOW_MS; the first waiter after SLOW_FIRST_MS, and those near
 *                               the front after SLOW_STEP_MS for each waiter ahead. The file may
 *                               have been deleted or replaced, the first waiter may be suspended,
 *                               or a message may have been lost
 *
 * For a group, the lease is the one that expires next, and the live holder may be any of its
 * members.
 *
 * A waiting peek watches the file and the lease. It rereads a frequently written file at most
 * every LAZY_MS.
 *
 * Otherwise the first waiter does not watch the file, because that would add two system calls to
 * each hand-off. A waiter that cannot get a bell or a needed watch polls.
 *
 * A process may wait for thousands of locks. It then retries each of them less often: the interval
 * is at least EACH_MS times the number of locks. Ten thousand waiters use 4 % of a CPU that way. */
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "store/local/grant.h"
#include "store/local/removal.h"
#include "store/waiting.h"

enum {
    SLOW_FIRST_MS = 2000, /* instead of SLOW_MS */
    EACH_MS = 1,
    POLL_FIRST_MS = 20
};

void local_wait_end(struct local_lock *lock) {
    struct local_store *store = local_store_of(lock);
    struct local_wait *wait = &lock->wait;

    if (wait->is_removed)
        removal_delete(&store->dir, store->bell.name, wait->id);
    if (*wait->id) {
        table_remove(&store->waiters, &wait->entry);
        if (store->waiters.count == 0)
            doorbell_destroy(&store->bell, &store->dir);
    }
    filewatch_remove(&store->watch, &lock->watched);
    *wait = (struct local_wait){0};
}

void local_wait_begin(struct local_lock *lock, const struct request *request) {
    struct local_wait *wait = &lock->wait;
    bool is_peek = store_is_peek(request->kind);

    if (is_peek ? wait->is_peek : strcmp(wait->id, request->id) == 0)
        return;
    local_wait_end(lock);
    wait->is_peek = is_peek;
    wait->backoff_ms = POLL_FIRST_MS;
    if (is_peek)
        return;
    text_copy(wait->id, sizeof wait->id, request->id, strlen(request->id));
    wait->entry.hash = text_hash(wait->id, strlen(wait->id));
    table_add(&local_store_of(lock)->waiters, &wait->entry);
}

/* Returns true if the request continues or withdraws the lock's current wait. */
static bool belongs_to_wait(const struct local_txn *txn) {
    const struct local_wait *wait = &txn->lock->wait;
    const struct request *request = txn->request;

    if (store_is_peek(request->kind))
        return request->waits;
    return (request->kind == REQ_ACQUIRE || request->kind == REQ_WITHDRAW) && *wait->id &&
           strcmp(wait->id, request->id) == 0;
}

/* Returns true if the waiter depends on inotify to wake it: it is a peek, or it is first in
 * the queue and the holder is alive past its lease. */
static bool needs_watch(const struct local_wait *wait) {
    return wait->is_peek || (wait->overdue && wait->waiters_ahead == 0);
}

/* Watches the lock file. If the watch is new, schedules an immediate retry, because earlier events
 * were missed. */
static void start_file_watch(const struct local_txn *txn) {
    struct local_lock *lock = txn->lock;
    int before = lock->watched.watch;

    if (txn->file->fd >= 0 && local_watch_file(lock) && lock->watched.watch != before)
        lock->wait.retry_at_ms = txn->now_ms;
}

/* Returns when the lease (in a group, the next one) expires, or CLOCK_NEVER. Sets *overdue if a
 * holder is alive past its lease. */
static int64_t next_lease_end(const struct local_txn *txn, bool *overdue) {
    int64_t end_ms = txn->held && txn->record.expires_ms ? txn->record.expires_ms : CLOCK_NEVER;

    if (txn->group)
        return local_group_next_expiry(txn, overdue);
    *overdue = txn->holder_alive && end_ms <= txn->host_ms;
    return *overdue ? CLOCK_NEVER : end_ms;
}

void local_wait_on_answer(const struct local_txn *txn, enum outcome outcome) {
    struct local_lock *lock = txn->lock;
    struct local_wait *wait = &lock->wait;
    int64_t end_ms;

    if (!belongs_to_wait(txn) || outcome == FAILED)
        return;
    if (!store_is_peek(txn->request->kind) && (outcome != HELD || txn->declined)) {
        local_wait_end(lock);
        return;
    }
    wait->waiters_ahead = wait->is_peek ? 0 : txn->waiters_ahead;
    wait->answered_ms = txn->now_ms;
    end_ms = next_lease_end(txn, &wait->overdue);
    wait->ends_ms =
        end_ms == CLOCK_NEVER ? end_ms : clock_after(txn->now_ms, end_ms - txn->host_ms);
    wait->notified_first = false;
    wait->retry_at_ms = CLOCK_NEVER;
    wait->recheck_ms =
        wait->overdue && wait->recheck_ms <= SLOW_FIRST_MS ? wait->recheck_ms * 2 : 0;
    if (needs_watch(wait))
        start_file_watch(txn);
    else
        filewatch_remove(&txn->store->watch, &lock->watched);
    if (txn->turn == TURN_RESERVED)
        wait->retry_at_ms = txn->now_ms + LAZY_MS;
}

/* Returns true if no bell message or inotify event would wake the waiter. */
static bool must_poll(const struct local_lock *lock) {
    return needs_watch(&lock->wait) ? !lock->watched.watch : lock->wait.waiters_ahead < 0;
}

/* Returns how long to wait for a notification before retrying anyway. */
static int64_t retry_interval_ms(const struct local_lock *lock) {
    int64_t waiters_ahead = lock->wait.waiters_ahead;

    if (must_poll(lock))
        return lock->wait.backoff_ms;
    if (waiters_ahead == 0)
        return SLOW_FIRST_MS;
    return waiting_fallback_ms(waiters_ahead);
}

/* Returns the time of the next retry, if no notification arrives first. */
static int64_t next_retry_time(const struct local_lock *lock) {
    const struct local_wait *wait = &lock->wait;
    int64_t span_ms = retry_interval_ms(lock),
            min_ms = (int64_t)local_store_of(lock)->base.count * EACH_MS;
    int64_t at_ms = clock_after(wait->answered_ms,
                                clock_randomize_delay_ms(span_ms > min_ms ? span_ms : min_ms));

    at_ms = clock_earlier(at_ms, wait->retry_at_ms);
    if (wait->waiters_ahead >= 0 && wait->waiters_ahead < RANKS)
        at_ms = clock_earlier(at_ms, clock_after(wait->ends_ms, wait->waiters_ahead * RANK_MS));
    if (wait->recheck_ms)
        at_ms = clock_earlier(at_ms, clock_after(wait->answered_ms, wait->recheck_ms));
    return at_ms;
}

void local_wait_schedule_retry(struct local_lock *lock) {
    struct local_wait *wait = &lock->wait;

    lock->stage = LOCAL_WAITS;
    local_wake_at(lock, next_retry_time(lock));
    wait->backoff_ms = clock_earlier(wait->backoff_ms * 2, POLL_MOST_MS);
}

/* Makes the waiter retry no later than `at_ms`. If it is not waiting yet, this takes effect when it
 * starts to. */
static void schedule_retry_by(struct local_lock *lock, int64_t at_ms) {
    lock->wait.retry_at_ms = clock_earlier(lock->wait.retry_at_ms, at_ms);
    if (lock->stage == LOCAL_WAITS)
        local_wake_by(lock, at_ms);
}

static void on_wakeup_message(struct local_lock *lock, enum doorbell_message message) {
    int64_t now_ms = clock_now_ms();

    switch (message) {
    case DOORBELL_GRANTED:
    case DOORBELL_NEAR:
        schedule_retry_by(lock, now_ms);
        break;
    case DOORBELL_FIRST:
        lock->wait.notified_first = true;
        schedule_retry_by(lock, now_ms + LAZY_MS);
        break;
    }
}

static void wake_if_waiting(struct local_lock *lock) {
    if (*lock->wait.id)
        on_wakeup_message(lock, DOORBELL_GRANTED);
}

/* A doorbell_handler callback: wakes the waiter with this id, or all waiters if `id` is NULL. A
 * message for an unknown id is ignored: see handoff.c. */
static void dispatch_wakeup_message(void *arg, enum doorbell_message message, const char *id) {
    struct local_store *store = arg;
    struct table_entry *entry;

    if (!id) {
        local_for_each_lock(store, wake_if_waiting);
        return;
    }
    entry = table_first(&store->waiters, text_hash(id, strlen(id)));
    for (; entry; entry = table_next(entry)) {
        struct local_lock *lock = LOCAL_LOCK_OF(entry, wait.entry);

        if (strcmp(lock->wait.id, id) == 0)
            on_wakeup_message(lock, message);
    }
}

void local_wait_read_wakeups(struct local_store *store) {
    doorbell_read_messages(&store->bell, dispatch_wakeup_message, store);
}

void local_wait_on_file_event(struct local_lock *lock, enum filewatch_event event) {
    struct local_wait *wait = &lock->wait;
    int64_t now_ms = clock_now_ms();

    switch (event) {
    case FILEWATCH_WRITTEN:
        schedule_retry_by(lock, wait->answered_ms <= now_ms - LAZY_MS ? now_ms : now_ms + LAZY_MS);
        break;
    case FILEWATCH_CLOSED:
        wait->recheck_ms = 1;
        schedule_retry_by(lock, now_ms);
        break;
    /* The file may be deleted and its inode number reused, so drop the watch. */
    case FILEWATCH_MOVED:
        filewatch_remove(&local_store_of(lock)->watch, &lock->watched);
        schedule_retry_by(lock, now_ms);
        break;
    }
}
