/* locks.c - what the store keeps for each of its locks: a timer, an open file, a watch. */
#include <errno.h>
#include <string.h>

#include "store/local/txn.h"

struct local_store *local_store_of(const struct local_lock *lock) {
    return (struct local_store *)lock->base.store;
}

bool local_request_has_id(const struct local_txn *txn, const char *id) {
    return txn->request->id && strcmp(txn->request->id, id) == 0;
}

void local_write_if_possible(struct local_txn *txn) {
    if (txn->write == WRITE_NOTHING)
        txn->write = WRITE_OPTIONAL;
}

enum outcome local_write_error(const struct local_txn *txn) {
    bool limited = errno == EFBIG && txn->group;

    if (errno == ENOSPC || errno == EDQUOT)
        txn->file->obstacle = LOCKFILE_FULL;
    return error_set(txn->why, FAILED, EXIT_CANNOT_WRITE, "cannot write '%s/%s': %s%s",
                     txn->store->dir.path, txn->file->name, strerror(errno),
                     limited ? ": raise ulimit -f to 49 MiB, which a shared lock needs" : "");
}

void local_for_each_lock(struct local_store *store, void (*act)(struct local_lock *lock)) {
    struct local_link *next;

    for (struct local_link *at = store->locks.next; at != &store->locks; at = next) {
        next = at->next;
        act(LOCAL_LOCK_OF(at, of_store));
    }
}

void local_wake_at(struct local_lock *lock, int64_t at_ms) {
    timers_set(&local_store_of(lock)->timers, &lock->timer, at_ms);
}

void local_wake_by(struct local_lock *lock, int64_t at_ms) {
    if (!lock->timer.heap_index || at_ms < lock->timer.at_ms)
        local_wake_at(lock, at_ms);
}

/* The most recently used lock file stays open, because it is usually the next one used. So a single
 * lock is opened only once, and any number of locks need one descriptor. A watched file that was
 * opened read-only also stays open, because closing it would cause an inotify event that wakes
 * us. */
void local_switch_open_file(struct local_lock *lock) {
    struct local_store *store = local_store_of(lock);
    struct local_lock *before = store->open;

    store->open = lock;
    if (before && before != lock && !(before->file.read_only && before->watched.watch))
        lockfile_close_data_fd(&before->file);
}

bool local_watch_file(struct local_lock *lock) {
    struct local_store *store = local_store_of(lock);
    bool watched = filewatch_add(&store->watch, &lock->watched, &lock->file, &store->dir);

    if (!watched && !lock->watch_refused)
        connect_log(store->connect, "the lock's file cannot be watched (%s): polling instead",
                    strerror(errno));
    lock->watch_refused = !watched;
    return watched;
}
