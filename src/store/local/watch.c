/* watch.c - lets a holder detect at once that its lock was lost or changed.
 *
 * inotify reports when the lock file is written, renamed or deleted, and when the directory is
 * renamed or deleted (filewatch.h). The holder then reads the record, and checks that it still has
 * our token, our fence, and no earlier expiry. That is cheap and needs no flock: a half-written
 * record fails its checksum, and another event follows when the write is complete. Changes to the
 * queue and our own writes pass the check, and cause no request. The holder also reads the record
 * right after adding the watch, so that no change is missed.
 *
 * The holder of a share also reads only the record. It compares the group marker instead of its
 * token, and sends a request when a process has ended or shortened another's share (`cuts` in
 * shares.h).
 *
 * If no watch can be added (inotify has per-user limits), the record is polled every POLL_MS. A
 * rename of an ancestor directory causes no event; the next renewal detects it. */
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "store/local/grant.h"

enum {
    MIN_CHECK_INTERVAL_MS = 5, /* minimum time between two reads of the record */
    POLL_MS = 1000
};

/* Returns a descriptor for reading the lock file, or -1. */
static int fd_for_reading(struct local_lock *lock) {
    if (lock->file.fd < 0 && lock->file.liveness_fd < 0)
        local_switch_open_file(lock);
    return lockfile_fd_for_reading(&lock->file, &local_store_of(lock)->dir);
}

/* Schedules a check of the record for a holder, and passes the event to wait.c otherwise. A holder
 * that is not watching yet misses nothing, because it checks when it starts to watch. */
static void on_file_event(struct local_lock *lock, enum filewatch_event event) {
    if (lock->stage != LOCAL_HOLDS)
        local_wait_on_file_event(lock, event);
    else if (event != FILEWATCH_CLOSED)
        local_wake_by(lock, clock_after(lock->hold.checked_ms, MIN_CHECK_INTERVAL_MS));
}

static void on_directory_event(struct local_lock *lock) {
    if (lock->watched.watch)
        on_file_event(lock, FILEWATCH_MOVED);
}

/* A filewatch_handler: passes the event to its lock, or to all locks if `watched` is NULL. */
static void dispatch_file_event(void *arg, struct watched_file *watched,
                                enum filewatch_event event) {
    if (watched)
        on_file_event(LOCAL_LOCK_OF(watched, watched), event);
    else
        local_for_each_lock(arg, on_directory_event);
}

void local_watch_read_events(struct local_store *store) {
    filewatch_read_events(&store->watch, dispatch_file_event, store);
}

void local_watch_on_answer(const struct local_txn *txn, enum outcome outcome) {
    const struct record *record = &txn->record;
    struct local_hold *hold = &txn->lock->hold;
    int64_t expires_ms = local_current_grant_expiry(txn);

    *hold = (struct local_hold){.fence = outcome == DONE ? record->fence : 0,
                                .ends_ms = expires_ms ? expires_ms : CLOCK_NEVER};
    if (!txn->share)
        return;
    hold->shares = true;
    hold->token_hash = text_hash(record->token, strlen(record->token));
    hold->cuts = txn->group->cuts;
}

/* Starts watching the lock file; does nothing more if we do not hold the lock. Pending inotify
 * events, including those from our own writes, are drained first, because the record is checked
 * right afterwards anyway. */
void local_watch_start(struct local_lock *lock, const struct request *request) {
    lock->stage = LOCAL_HOLDS;
    if (!lock->hold.fence) {
        local_wake_at(lock, CLOCK_NEVER);
        return;
    }
    if (!lock->hold.shares)
        lock->hold.token_hash = text_hash(request->token, strlen(request->token));
    directory_save_real_path(&local_store_of(lock)->dir);
    local_watch_read_events(local_store_of(lock));
    if (fd_for_reading(lock) >= 0)
        local_watch_file(lock);
    local_wake_at(lock, clock_now_ms());
}

/* Returns true if the file still has our grant, with the same fence and token, and no earlier
 * expiry. */
static bool is_grant_unchanged(struct local_lock *lock) {
    const struct local_hold *hold = &lock->hold;
    struct record record;
    int fd = fd_for_reading(lock);

    if (fd < 0 || lockfile_is_gone(&lock->file, &local_store_of(lock)->dir) ||
        record_read(fd, &record) != RECORD_GOOD)
        return false;
    if (record.expires_ms && record.expires_ms < hold->ends_ms)
        return false;
    return record.fence == hold->fence && shares_external_change_count(&record) == hold->cuts &&
           text_hash(record.token, strlen(record.token)) == hold->token_hash;
}

bool local_watch_may_be_lost(struct local_lock *lock) {
    struct local_hold *hold = &lock->hold;

    hold->checked_ms = clock_now_ms();
    if (!is_grant_unchanged(lock))
        return true;
    if (!lock->watched.watch)
        local_wake_at(lock, clock_after(hold->checked_ms, POLL_MS));
    return false;
}
