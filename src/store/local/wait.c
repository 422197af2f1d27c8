/* wait.c - when a waiter asks again.
 *
 * A waiter in the queue asks again when
 *
 *   its bell says 'granted'     at once: it must confirm that the lock is its own
 *   its bell says 'first'       LAZY_MS later, unless it was 'granted' before that. In a fast queue
 *                               every waiter is first for less than that, and need not look
 *   its bell says 'near'        at once, to learn when the holder's lease ends
 *   the lease must have ended   the first three, one after the other, RANK_MS apart: the first may
 *                               be stopped
 *   the lease has ended, but    the first watches the file: a holder that shows its life to the
 *   the holder lives            kernel keeps the lock until its descriptor is closed
 *   none of these               after SLOW_MS, the first after SLOW_FIRST_MS, the next ones sooner,
 *                               SLOW_STEP_MS for each place: the file may have been removed or
 *                               replaced, the first may be stopped, or a ring was lost
 *
 * Behind a group, the lease is the one that ends next, and any sharer may be the holder that lives.
 *
 * An ASK_PEEK that waits watches the file, and the lease. It looks at a file that is written to
 * every LAZY_MS at most.
 *
 * Not every first waiter watches the file: that would cost each hand-off two system calls. A waiter
 * that can have no bell, or no watch, looks again and again.
 *
 * A process may wait for thousands of locks. It then looks at each of them less often: EACH_MS for
 * each lock of the store. Ten thousand waiters take 4 % of a processor that way. */
#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "store/local/internal.h"
#include "store/waiting.h"

enum {
    SLOW_FIRST_MS = 2000, /* instead of SLOW_MS */
    EACH_MS = 1,
    POLL_FIRST_MS = 20
};

void local_wait_end(struct local_lock *lock) {
    struct local_store *store = local_store_of(lock);
    struct local_wait *wait = &lock->wait;

    if (*wait->id) {
        table_remove(&store->waiters, &wait->entry);
        if (store->waiters.count == 0)
            doorbell_take_down(&store->bell, &store->dir);
    }
    filewatch_remove(&store->watch, &lock->watched);
    *wait = (struct local_wait){0};
}

void local_wait_begin(struct local_lock *lock, const struct request *request) {
    struct local_wait *wait = &lock->wait;
    bool looks_on = request->kind == ASK_PEEK;

    if (looks_on ? wait->looks_on : strcmp(wait->id, request->id) == 0)
        return;
    local_wait_end(lock);
    wait->looks_on = looks_on;
    wait->pause_ms = POLL_FIRST_MS;
    if (looks_on)
        return;
    text_copy(wait->id, sizeof wait->id, request->id, strlen(request->id));
    wait->entry.hash = text_hash(wait->id, strlen(wait->id));
    table_add(&local_store_of(lock)->waiters, &wait->entry);
}

/* Returns true if the request has to do with the wait. */
static bool is_of_wait(const struct local_step *step) {
    const struct local_wait *wait = &step->lock->wait;
    const struct request *request = step->request;

    if (request->kind == ASK_PEEK)
        return request->waits;
    return (request->kind == ASK_ACQUIRE || request->kind == ASK_WITHDRAW) && *wait->id &&
           strcmp(wait->id, request->id) == 0;
}

/* Returns true if only the watched file tells when to look. */
static bool needs_watch(const struct local_wait *wait) {
    return wait->looks_on || (wait->overdue && wait->place == 0);
}

/* Watches the file. If the watch is new, earlier events were missed: ask once more. */
static void watch(const struct local_step *step) {
    struct local_lock *lock = step->lock;
    int before = lock->watched.watch;

    if (step->file->fd >= 0 && local_watch_file(lock) && lock->watched.watch != before)
        lock->wait.look_ms = step->now_ms;
}

/* As local_group_next_end(), for any lock. */
static int64_t next_end(const struct local_step *step, bool *overdue) {
    int64_t end_ms = step->held && step->record.expires_ms ? step->record.expires_ms : CLOCK_NEVER;

    if (step->group)
        return local_group_next_end(step, overdue);
    *overdue = step->lives && end_ms <= step->host_ms;
    return *overdue ? CLOCK_NEVER : end_ms;
}

void local_wait_answered(const struct local_step *step, enum outcome outcome) {
    struct local_lock *lock = step->lock;
    struct local_wait *wait = &lock->wait;
    int64_t end_ms;

    if (!is_of_wait(step) || outcome == FAILED)
        return;
    if (step->request->kind != ASK_PEEK && (outcome != HELD || step->declined)) {
        local_wait_end(lock);
        return;
    }
    wait->place = wait->looks_on ? 0 : step->place;
    wait->known_ms = step->now_ms;
    end_ms = next_end(step, &wait->overdue);
    wait->ends_ms =
        end_ms == CLOCK_NEVER ? end_ms : clock_after(step->now_ms, end_ms - step->host_ms);
    wait->told_first = false;
    wait->look_ms = CLOCK_NEVER;
    wait->echo_ms = wait->overdue && wait->echo_ms <= SLOW_FIRST_MS ? wait->echo_ms * 2 : 0;
    if (needs_watch(wait))
        watch(step);
    else
        filewatch_remove(&step->store->watch, &lock->watched);
    if (step->kept)
        wait->look_ms = step->now_ms + LAZY_MS;
}

/* Returns true if no ring and no event would wake the waiter. */
static bool polls(const struct local_lock *lock) {
    return needs_watch(&lock->wait) ? !lock->watched.watch : lock->wait.place < 0;
}

/* How long to listen before the next look. */
static int64_t pause_ms(const struct local_lock *lock) {
    int64_t place = lock->wait.place;

    if (polls(lock))
        return lock->wait.pause_ms;
    if (place == 0)
        return SLOW_FIRST_MS;
    return waiting_slow_ms(place);
}

/* Returns when to ask again if there is no ring and no event. */
static int64_t look_at(const struct local_lock *lock) {
    const struct local_wait *wait = &lock->wait;
    int64_t span_ms = pause_ms(lock),
            least_ms = (int64_t)local_store_of(lock)->base.count * EACH_MS;
    int64_t at_ms =
        clock_after(wait->known_ms, clock_spread_ms(span_ms > least_ms ? span_ms : least_ms));

    at_ms = clock_earlier(at_ms, wait->look_ms);
    if (wait->place >= 0 && wait->place < RANKS)
        at_ms = clock_earlier(at_ms, clock_after(wait->ends_ms, wait->place * RANK_MS));
    if (wait->echo_ms)
        at_ms = clock_earlier(at_ms, clock_after(wait->known_ms, wait->echo_ms));
    return at_ms;
}

void local_wait_listen(struct local_lock *lock) {
    struct local_wait *wait = &lock->wait;

    lock->stage = LOCAL_WAITS;
    local_wake_at(lock, look_at(lock));
    wait->pause_ms = clock_earlier(wait->pause_ms * 2, POLL_MOST_MS);
}

/* Has the waiter ask again at `at_ms`, or once it listens. */
static void look_by(struct local_lock *lock, int64_t at_ms) {
    lock->wait.look_ms = clock_earlier(lock->wait.look_ms, at_ms);
    if (lock->stage == LOCAL_WAITS)
        local_wake_by(lock, at_ms);
}

static void hear_ring(struct local_lock *lock, enum doorbell_call call) {
    int64_t now_ms = clock_now_ms();

    switch (call) {
    case DOORBELL_GRANTED:
    case DOORBELL_NEAR:
        look_by(lock, now_ms);
        break;
    case DOORBELL_FIRST:
        lock->wait.told_first = true;
        look_by(lock, now_ms + LAZY_MS);
        break;
    }
}

static void hear_all(struct local_lock *lock) {
    if (*lock->wait.id)
        hear_ring(lock, DOORBELL_GRANTED);
}

/* A doorbell_heard. A ring for a waiter that is unknown here has no effect: see handoff.c. */
static void find_and_hear(void *arg, enum doorbell_call call, const char *id) {
    struct local_store *store = arg;
    struct table_entry *entry;

    if (!id) {
        local_for_each(store, hear_all);
        return;
    }
    entry = table_first(&store->waiters, text_hash(id, strlen(id)));
    for (; entry; entry = table_next(entry)) {
        struct local_lock *lock = LOCAL_LOCK_OF(entry, wait.entry);

        if (strcmp(lock->wait.id, id) == 0)
            hear_ring(lock, call);
    }
}

void local_wait_hear(struct local_store *store) {
    doorbell_listen(&store->bell, find_and_hear, store);
}

void local_wait_see(struct local_lock *lock, enum filewatch_event event) {
    struct local_wait *wait = &lock->wait;
    int64_t now_ms = clock_now_ms();

    switch (event) {
    case FILEWATCH_WRITTEN:
        look_by(lock, wait->known_ms <= now_ms - LAZY_MS ? now_ms : now_ms + LAZY_MS);
        break;
    case FILEWATCH_CLOSED:
        wait->echo_ms = 1;
        look_by(lock, now_ms);
        break;
    case FILEWATCH_MOVED: /* perhaps for good, and then another file may have its number */
        filewatch_remove(&local_store_of(lock)->watch, &lock->watched);
        look_by(lock, now_ms);
        break;
    }
}
