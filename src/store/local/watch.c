/* watch.c - a holder sees at once that its lock is not what it was.
 *
 * The kernel tells when the lock's file is written to or loses its name, and when the directory
 * loses its own (filewatch.h). Each time the holder reads the record: does it still say our token,
 * our fence, and no earlier end? That is cheap, and needs no flock: a record that is just being
 * written is not valid yet, and its event comes when it is. What waiters write (the queue), and
 * what we write ourselves, is no reason to ask. The holder also reads the record when it begins to
 * listen, as soon as the file is watched, so that no change is missed.
 *
 * A sharer reads only the record, too. It looks for its group's marker in place of its token, and
 * asks when a process has ended or shortened the share of another (`cuts` in shares.h).
 *
 * Where nothing can be watched (inotify is limited for each user) the record is read now and then.
 * A directory above that was renamed is not watched: the next renewal finds that. */
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "store/local/internal.h"

enum {
    LOOK_MS = 5, /* between two looks, however often the file is written to */
    POLL_MS = 1000
};

/* A descriptor to read the lock's file through, or -1. */
static int readable(struct local_lock *lock) {
    if (lock->file.fd < 0 && lock->file.living < 0)
        local_open_only(lock);
    return lockfile_readable(&lock->file, &local_store_of(lock)->dir);
}

/* A holder that does not listen yet looks when it begins to. */
static void see(struct local_lock *lock, enum filewatch_event event) {
    if (lock->stage != LOCAL_HOLDS)
        local_wait_see(lock, event);
    else if (event != FILEWATCH_CLOSED)
        local_wake_by(lock, clock_after(lock->hold.looked_ms, LOOK_MS));
}

static void see_moved(struct local_lock *lock) {
    if (lock->watched.watch)
        see(lock, FILEWATCH_MOVED);
}

/* A filewatch_seen. */
static void find_and_see(void *arg, struct watched_file *watched, enum filewatch_event event) {
    if (watched)
        see(LOCAL_LOCK_OF(watched, watched), event);
    else
        local_for_each(arg, see_moved);
}

void local_watch_look(struct local_store *store) {
    filewatch_look(&store->watch, find_and_see, store);
}

void local_watch_answered(const struct local_step *step, enum outcome outcome) {
    const struct record *record = &step->record;
    struct local_hold *hold = &step->lock->hold;
    int64_t expires_ms = local_expiry_of(step);

    *hold = (struct local_hold){.fence = outcome == DONE ? record->fence : 0,
                                .ends_ms = expires_ms ? expires_ms : CLOCK_NEVER};
    if (!step->share)
        return;
    hold->shares = true;
    hold->token_hash = text_hash(record->token, strlen(record->token));
    hold->cuts = step->group->cuts;
}

/* Of a lock that is not ours there is nothing to hear. The events until now, of our own writes too,
 * are read first, as the record is looked at anyway. */
void local_watch_listen(struct local_lock *lock, const struct request *request) {
    lock->stage = LOCAL_HOLDS;
    if (!lock->hold.fence) {
        local_wake_at(lock, CLOCK_NEVER);
        return;
    }
    if (!lock->hold.shares)
        lock->hold.token_hash = text_hash(request->token, strlen(request->token));
    directory_note_place(&local_store_of(lock)->dir);
    local_watch_look(local_store_of(lock));
    if (readable(lock) >= 0)
        local_watch_file(lock);
    local_wake_at(lock, clock_now_ms());
}

/* Returns true if the lease is what it was. */
static bool is_unchanged(struct local_lock *lock) {
    const struct local_hold *hold = &lock->hold;
    struct record record;
    int fd = readable(lock);

    if (fd < 0 || lockfile_is_gone(&lock->file, &local_store_of(lock)->dir) ||
        record_read(fd, &record) != RECORD_GOOD)
        return false;
    if (record.expires_ms && record.expires_ms < hold->ends_ms)
        return false;
    return record.fence == hold->fence && shares_cuts(&record) == hold->cuts &&
           text_hash(record.token, strlen(record.token)) == hold->token_hash;
}

bool local_watch_check(struct local_lock *lock) {
    struct local_hold *hold = &lock->hold;

    hold->looked_ms = clock_now_ms();
    if (!is_unchanged(lock))
        return true;
    if (!lock->watched.watch)
        local_wake_at(lock, clock_after(hold->looked_ms, POLL_MS));
    return false;
}
