/* reclaim.c - removing unused files, so that the directory stays small.
 *
 * When a lock is released its file stays: making it anew for the next holder would take longer than
 * changing it, on a disk a hundred times longer. All files are looked at together, by a process
 * that has just made some more of them (floor.h says when), or that has no room for another.
 *
 * Where room is scarce, a release also tries to remove its own file. Other users share that room in
 * /run/lock, and cannot remove our files when they need it.
 *
 * A file is unused if its lock was released, has no living waiter, and no former holder may still
 * look at it. A lock whose lease has expired is in use, as its holder may come back (`reacquire
 * --recover`), unless there is no room otherwise. A process that may not remove another user's file
 * makes it a hole instead (record.h).
 *
 * A file also has the last result of its lock (journal.h). So a look at all files keeps the newest
 * of those with a result of the last month: as many as fit into an eighth of the file system, and
 * at most RESULTS_MOST. Where room is scarce it keeps none.
 *
 *     the floor is raised (floor.h)   a kill after that has done no harm: fences grow somewhat more
 *     the name is removed             under the file's flock, after it was seen to lead to the file
 *
 * Another process may have the file open, or wait for its flock. It finds that the name leads there
 * no more and goes where the name leads (lockfile.h). A process that looks up the name finds
 * nothing, which is a free lock. A process that makes the file anew reads the floor after that,
 * when it has the new file flocked. A file that is flocked at the moment is in use.
 *
 * Dead bells go with the files, and so do the drafts of processes that were killed while they made
 * a file. Both must be OLD_S old: a new bell may not be open yet, a new draft not be written. The
 * file of a success (once.h) goes when its DUR has ended. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/text.h"
#include "store/local/doorbell.h"
#include "store/local/draft.h"
#include "store/local/floor.h"
#include "store/local/internal.h"
#include "store/local/once.h"

enum { OLD_S = 60, RESULTS_MOST = 1000 };

static const int64_t month_ms = (int64_t)31 * 24 * 60 * 60 * 1000;

/* Opens the file of a lock and flocks it; -1 if it is none, or in use. */
static int open_idle(const struct directory *dir, const char *name) {
    const int flags = O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;
    int fd = openat(dir->fd, name, O_RDWR | flags);
    struct stat ours;

    if (fd < 0)
        return -1;
    if (fstat(fd, &ours) == 0 && S_ISREG(ours.st_mode) && (!dir->own || ours.st_uid == geteuid()) &&
        flock(fd, LOCK_EX | LOCK_NB) == 0 && file_is_at(dir->fd, name, fd))
        return fd;
    close(fd);
    return -1;
}

/* An unused file that stays for its result. */
struct result_file {
    int64_t at_ms; /* of its last result or skip */
    char name[LOCKFILE_NAME_BYTES];
};

/* One pass, over the directory or over one file. */
struct reclaiming {
    struct local_store *store;
    bool expired; /* see local_reclaim() */
    struct floor floor;
    unsigned spare;              /* how many files may stay for their results */
    struct result_file *results; /* those that have stayed so far */
    size_t count, room;
};

static bool is_free(const struct reclaiming *r, const struct record *record) {
    int64_t now_ms, host_ms;

    if (!*record->token)
        return true;
    hostclock_read(&r->store->clock, &now_ms, &host_ms);
    return r->expired && local_lease_has_ended(r->store, record, record->expires_ms, host_ms);
}

/* A waiter that was killed stays in the queue until the lock is next used. */
static bool is_waited_for(const struct directory *dir, int fd, const struct record_queue *queue) {
    struct queue_entry entry;

    for (uint64_t at = queue->first; at < queue->next; at++) {
        enum queue_state state = queue_read(fd, queue, at, &entry);

        if (state == QUEUE_UNKNOWN ||
            (state == QUEUE_WAITS && doorbell_look(dir, entry.bell) != DOORBELL_DEAD))
            return true;
    }
    return false;
}

/* Returns true if the record is that of a lock with this file's name, and it is unused. */
static bool is_unused(const struct reclaiming *r, int fd, const char *name, struct record *record) {
    struct lockfile file;

    if (record_read(fd, record) != RECORD_GOOD || !is_free(r, record) ||
        is_waited_for(&r->store->dir, fd, &record->queue) || lockfile_sees_any_life(fd))
        return false;
    lockfile_init(&file, record->key);
    return strcmp(file.name, name) == 0;
}

/* Returns true if the unused file stays for its result, and notes that. */
static bool stays(struct reclaiming *r, const struct record *record, const char *name) {
    const struct history *history = &record->journal.history;
    int64_t at_ms = clock_after(history->last.started_ms, history->last.duration_ms);

    if (at_ms < history->skip_ms)
        at_ms = history->skip_ms;
    if (!r->spare || at_ms == 0 || at_ms < clock_wall_ms() - month_ms)
        return false;
    if (r->count == r->room) {
        size_t room = 2 * r->room + r->spare;
        struct result_file *more = realloc(r->results, room * sizeof *more);

        if (!more)
            return false;
        r->results = more;
        r->room = room;
    }
    r->results[r->count].at_ms = at_ms;
    text_copy(r->results[r->count++].name, LOCKFILE_NAME_BYTES, name, strlen(name));
    return true;
}

/* Returns true if the file is gone, or as good as that. */
static bool reclaim_open(struct reclaiming *r, int fd, const char *name) {
    int directory = r->store->dir.fd;
    struct record record;

    if (record_is_reclaimed(fd, name))
        return unlinkat(directory, name, 0) == 0;
    return is_unused(r, fd, name, &record) && !stays(r, &record, name) &&
           floor_raise(&r->floor, shares_last_fence(&record)) &&
           (unlinkat(directory, name, 0) == 0 || record_reclaim(fd, name));
}

/* The same for a file that is not open yet. */
static bool reclaim(struct reclaiming *r, const char *name) {
    int fd = open_idle(&r->store->dir, name);
    bool gone = fd >= 0 && reclaim_open(r, fd, name);

    if (fd >= 0)
        close(fd);
    return gone;
}

static bool is_old(const struct directory *dir, const char *name) {
    struct stat status;
    int64_t age_s;

    if (fstatat(dir->fd, name, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return false;
    age_s = clock_wall_ms() / 1000 - status.st_mtime;
    return age_s > OLD_S || age_s < -OLD_S; /* the clock may have been set */
}

/* Removes the file if it is a dead bell or an old draft. Returns false if its name is that of a
 * lock's file. */
static bool reclaim_other(const struct directory *dir, const char *name) {
    if (text_begins(name, DOORBELL_BEGINS)) {
        const char *bell = name + strlen(DOORBELL_BEGINS);

        if (is_old(dir, name) && doorbell_look(dir, bell) == DOORBELL_DEAD)
            doorbell_remove(dir, bell);
        return true;
    }
    if (text_begins(name, DRAFT_BEGINS) && is_old(dir, name))
        unlinkat(dir->fd, name, 0);
    return *name == '.';
}

static int newer_first(const void *a, const void *b) {
    int64_t one = ((const struct result_file *)a)->at_ms;
    int64_t other = ((const struct result_file *)b)->at_ms;

    return one > other ? -1 : one < other;
}

/* Removes the files that have stayed for their results, but for the newest. Returns how many. */
static uint32_t reclaim_results(struct reclaiming *r) {
    size_t spare = r->spare;
    uint32_t gone = 0;

    r->spare = 0;
    if (r->count > spare)
        qsort(r->results, r->count, sizeof *r->results, newer_first);
    for (size_t i = spare; i < r->count; i++)
        gone += reclaim(r, r->results[i].name);
    free(r->results);
    return gone;
}

/* Removes all unused files. Returns how many files of locks and of successes are left. */
static uint32_t reclaim_all(struct reclaiming *r, DIR *list) {
    const struct directory *dir = &r->store->dir;
    const struct dirent *entry;
    uint32_t kept = 0;

    if (!r->expired && !directory_room_is_scarce(dir))
        r->spare = directory_files_to_spare(dir, RESULTS_MOST);
    while ((entry = readdir(list))) {
        if (text_begins(entry->d_name, ONCE_BEGINS))
            kept += !once_reclaim(dir, entry->d_name);
        else if (!reclaim_other(dir, entry->d_name))
            kept += !reclaim(r, entry->d_name);
    }
    return kept - reclaim_results(r);
}

static DIR *open_list(const struct directory *dir) {
    int fd = openat(dir->fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *list = fd < 0 ? NULL : fdopendir(fd);

    if (fd >= 0 && !list)
        close(fd);
    return list;
}

enum local_reclaimed local_reclaim(struct local_store *store, bool expired) {
    struct reclaiming r = {.store = store, .expired = expired};
    DIR *list;

    switch (floor_enter(&r.floor, &store->dir)) {
    case FLOOR_ENTERED:
        break;
    case FLOOR_BUSY:
        return RECLAIM_BUSY;
    case FLOOR_UNRELIABLE:
        connect_log(store->connect,
                    "'%s/" FLOOR_NAME "' is damaged, not ours to write, or not vlock's: files of "
                    "unused locks are not removed",
                    store->dir.path);
        return RECLAIM_REFUSED;
    case FLOOR_REFUSED:
        return RECLAIM_REFUSED;
    }
    list = open_list(&store->dir);
    floor_note_look(&r.floor, list ? reclaim_all(&r, list) : r.floor.kept);
    floor_leave(&r.floor);
    if (!list)
        return RECLAIM_REFUSED;
    closedir(list);
    return RECLAIM_DONE;
}

void local_reclaim_one(struct local_lock *lock) {
    struct reclaiming r = {.store = local_store_of(lock)};

    if (floor_enter(&r.floor, &r.store->dir) != FLOOR_ENTERED)
        return;
    if (reclaim(&r, lock->file.name))
        lockfile_close(&lock->file); /* an open file would keep its room */
    floor_leave(&r.floor);
}
