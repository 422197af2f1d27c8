/* reclaim.c - removing unused files, so that the directory stays small.
 *
 * When a lock is released its file stays: making it anew for the next holder would take longer than
 * changing it, on a disk a hundred times longer. All files are looked at together, by a process
 * that has just made some more of them (floor.h says when), or that has no room for another.
 *
 * A directory keeps a reserve of unused files, so that their jobs can start on a full disk: as many
 * as fit into an eighth of the file system, and at most SPARED_MOST. Beyond that, and where room is
 * scarce, a release also tries to remove its own file. Other users share that room in /run/lock,
 * and cannot remove our files when they need it.
 *
 * A file is unused if its lock is free, has no living waiter, and no former holder or superseded
 * waiter may still look at it. A lease that has expired keeps its file in use for JOB_KEPT_MS, as
 * its holder may come back (`reacquire --recover`), unless there is no room otherwise. That is not
 * so for a marker, a claim, or a grant that has its result. A process that may not remove another
 * user's file makes it a hole instead (record.h).
 *
 * A file also has the history of its lock (journal.h). So the reserve consists of the newest files
 * with an event of the last JOB_KEPT_MS. Unless room is scarce, ledgers that bind no more
 * (ledger.h) are kept by the same rule, and counted apart. The events (eventfile.h) go with the
 * lock's file. A file that has only those, as after `acquire`, ranks behind all with a journal.
 *
 *     the ledger gets the journal     if the lock has a ledger
 *     the floor is raised (floor.h)   a kill after that has done no harm: fences grow somewhat more
 *     the name is removed             under the file's flock, after it was seen to lead to the file
 *
 * Another process may have the file open, or wait for its flock. It finds that the name leads there
 * no more and goes where the name leads (lockfile.h). A process that looks up the name finds
 * nothing, which is a free lock. A process that makes the file anew reads the floor after that,
 * when it has the new file flocked. A file that is flocked at the moment is in use.
 *
 * Dead bells go with the files, and so do the drafts of processes that were killed while they made
 * a file. Both must be OLD_S old: a new bell may not be open yet, a new draft not be written. */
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

enum { OLD_S = 60, SPARED_MOST = 1000 };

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

/* A file that stays if there is room for it. */
struct spared_file {
    int64_t at_ms; /* of its last event, less JOB_KEPT_MS if it ranks behind */
    char name[LOCKFILE_NAME_BYTES];
};

/* Those of one kind that have stayed so far. */
struct spared {
    unsigned most;
    struct spared_file *files;
    size_t count, room;
};

/* One pass, over the directory or over one file. */
struct reclaiming {
    struct local_store *store;
    bool expired; /* see local_reclaim() */
    struct floor floor;
    struct spared locks, ledgers;
};

/* Returns true if the file stays for now, and notes that. */
static bool spare(struct spared *spared, const char *name, int64_t at_ms, bool behind) {
    if (!spared->most || at_ms < clock_wall_ms() - JOB_KEPT_MS)
        return false;
    if (spared->count == spared->room) {
        size_t room = 2 * spared->room + spared->most;
        struct spared_file *more = realloc(spared->files, room * sizeof *more);

        if (!more)
            return false;
        spared->files = more;
        spared->room = room;
    }
    spared->files[spared->count].at_ms = behind ? at_ms - JOB_KEPT_MS : at_ms;
    return text_copy(spared->files[spared->count++].name, LOCKFILE_NAME_BYTES, name, strlen(name));
}

/* Returns true if the lease, which has ended, did so before JOB_KEPT_MS. After a reboot only the
 * last write tells that. */
static bool is_long_over(const struct reclaiming *r, int fd, const struct record *record,
                         int64_t host_ms) {
    struct stat status;

    if (strcmp(record->place.boot, r->store->here.boot) == 0)
        return record->expires_ms < host_ms - JOB_KEPT_MS;
    return fstat(fd, &status) == 0 && status.st_mtime < (clock_wall_ms() - JOB_KEPT_MS) / 1000;
}

static bool is_free(const struct reclaiming *r, int fd, const struct record *record) {
    int64_t now_ms, host_ms;

    if (!*record->token)
        return true;
    hostclock_read(&r->store->clock, &now_ms, &host_ms);
    return local_lease_has_ended(r->store, record, record->expires_ms, host_ms) &&
           (r->expired || store_is_marker(record->token) || record->claims > 0 ||
            local_grant_is_reported(record) || is_long_over(r, fd, record, host_ms));
}

/* A waiter that was killed stays in the queue until the lock is next used. One whose claim has
 * expired, or that was superseded, is not in the queue. */
static bool is_waited_for(const struct directory *dir, int fd, const struct record *record) {
    const struct record_queue *queue = &record->queue;
    struct queue_entry entry;

    for (unsigned i = 0; i < JOURNAL_BELLS; i++) {
        const char *bell = record->journal.bells[i];

        if (*bell && doorbell_look(dir, bell) != DOORBELL_DEAD)
            return true;
    }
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

    if (record_read(fd, record) != RECORD_GOOD || !is_free(r, fd, record) ||
        is_waited_for(&r->store->dir, fd, record) || lockfile_sees_any_life(fd))
        return false;
    lockfile_init(&file, record->key);
    return strcmp(file.name, name) == 0;
}

/* Brings the journal of an unused file up to date, in memory. */
static void close_journal(int fd, struct record *record) {
    if (shares_are_named(record))
        local_group_mourn_all(fd, record);
    else if (local_grant_was_deserted(record))
        journal_note_death(&record->journal, record->token, record->since_ms);
    record->grants -= local_grant_is_unconfirmed(record);
}

/* Returns true if the unused file stays for its history. Otherwise a ledger gets that. */
static bool stays(struct reclaiming *r, int fd, struct record *record, const char *name) {
    const struct directory *dir = &r->store->dir;
    struct ledger ledger;
    int64_t at_ms;

    close_journal(fd, record);
    at_ms = journal_last_ms(&record->journal);
    if (spare(&r->locks, name, at_ms, false) ||
        spare(&r->locks, name, eventfile_written_ms(dir, name), true))
        return true;
    if (!record->journal.exists || ledger_read(dir, record->key, &ledger, NULL) != DONE ||
        !ledger.used_ms)
        return false;
    if (ledger.used_ms < at_ms)
        ledger.used_ms = at_ms;
    (void)ledger_write(dir, record, &ledger);
    return false;
}

/* Returns true if the file is gone, or as good as that. */
static bool reclaim_open(struct reclaiming *r, int fd, const char *name) {
    int directory = r->store->dir.fd;
    bool is_hole = record_is_reclaimed(fd, name);
    struct record record;

    if (!is_hole && (!is_unused(r, fd, name, &record) || stays(r, fd, &record, name) ||
                     !floor_raise(&r->floor, shares_last_fence(&record))))
        return false;
    eventfile_remove(&r->store->dir, name);
    return unlinkat(directory, name, 0) == 0 || (!is_hole && record_reclaim(fd, name));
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

/* Removes the file if it is a dead bell, an old draft, or the events of no lock. Returns false if
 * its name is that of a lock's file. */
static bool reclaim_other(const struct directory *dir, const char *name) {
    if (text_begins(name, DOORBELL_BEGINS)) {
        const char *bell = name + strlen(DOORBELL_BEGINS);

        if (is_old(dir, name) && doorbell_look(dir, bell) == DOORBELL_DEAD)
            doorbell_remove(dir, bell);
        return true;
    }
    if (text_begins(name, DRAFT_BEGINS) && is_old(dir, name))
        unlinkat(dir->fd, name, 0);
    if (text_begins(name, EVENTFILE_BEGINS)) {
        const char *of = name + strlen(EVENTFILE_BEGINS);

        if (fstatat(dir->fd, of, &(struct stat){0}, 0) != 0 && errno == ENOENT)
            eventfile_remove(dir, of);
    }
    return *name == '.';
}

/* Returns when the lock `key` was last used, as far as its file tells; 0: it has none. */
static int64_t last_use_ms(const struct directory *dir, const char *key) {
    struct lockfile file;
    struct stat status;

    lockfile_init(&file, key);
    if (fstatat(dir->fd, file.name, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return 0;
    return clock_earlier(status.st_mtime, clock_wall_ms() / 1000) * 1000;
}

/* Returns true if the ledger is gone. As on a server, each use of the lock keeps it. */
static bool reclaim_ledger(struct reclaiming *r, const char *name) {
    const struct directory *dir = &r->store->dir;
    char key[KEY_MAX_BYTES + 1];
    struct ledger ledger;
    int64_t written_ms, used_ms;

    if (!ledger_read_file(dir, name, key, &ledger) || !ledger.used_ms)
        return ledger_remove(dir, name, 0);
    written_ms = ledger.used_ms;
    used_ms = last_use_ms(dir, key);
    if (ledger.used_ms < used_ms)
        ledger.used_ms = used_ms;
    return !ledger_binds(&ledger, clock_wall_ms()) &&
           !spare(&r->ledgers, name, ledger.used_ms, false) && ledger_remove(dir, name, written_ms);
}

static int newer_first(const void *a, const void *b) {
    int64_t one = ((const struct spared_file *)a)->at_ms;
    int64_t other = ((const struct spared_file *)b)->at_ms;

    return one > other ? -1 : one < other;
}

/* Removes the files that have stayed, but for the newest. Returns how many. */
static uint32_t reclaim_spared(struct reclaiming *r, struct spared *spared,
                               bool (*remove_one)(struct reclaiming *, const char *name)) {
    size_t most = spared->most;
    uint32_t gone = 0;

    spared->most = 0;
    if (spared->count > most)
        qsort(spared->files, spared->count, sizeof *spared->files, newer_first);
    for (size_t i = most; i < spared->count; i++)
        gone += remove_one(r, spared->files[i].name);
    free(spared->files);
    return gone;
}

/* Removes all unused files. Returns how many files of locks and ledgers are left. */
static uint32_t reclaim_all(struct reclaiming *r, DIR *list) {
    const struct directory *dir = &r->store->dir;
    const struct dirent *entry;
    uint32_t kept = 0;

    r->locks.most = directory_files_to_spare(dir, SPARED_MOST);
    r->ledgers.most = r->expired || directory_room_is_scarce(dir) ? 0 : r->locks.most;
    while ((entry = readdir(list))) {
        if (text_begins(entry->d_name, LEDGER_BEGINS))
            kept += !reclaim_ledger(r, entry->d_name);
        else if (!reclaim_other(dir, entry->d_name))
            kept += !reclaim(r, entry->d_name);
    }
    kept -= reclaim_spared(r, &r->locks, reclaim);
    return kept - reclaim_spared(r, &r->ledgers, reclaim_ledger);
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
                    "'%s/" FLOOR_NAME
                    "' is damaged, not writable, or not a file of vlock: files of "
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

bool local_exceeds_reserve(const struct directory *dir) {
    unsigned most = directory_files_to_spare(dir, SPARED_MOST), count = 0;
    const struct dirent *entry;
    DIR *list = open_list(dir);

    if (!list)
        return true;
    while (count <= most && (entry = readdir(list)))
        count += *entry->d_name != '.';
    closedir(list);
    return count > most;
}

void local_reclaim_one(struct local_lock *lock) {
    struct reclaiming r = {.store = local_store_of(lock)};

    if (floor_enter(&r.floor, &r.store->dir) != FLOOR_ENTERED)
        return;
    if (reclaim(&r, lock->file.name))
        lockfile_close(&lock->file); /* an open file would keep its room */
    floor_leave(&r.floor);
}
