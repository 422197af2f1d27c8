/* lockfile.h - naming, creating, opening and flocking the file of one lock. For its contents, see
 * record.h.
 *
 * Names. The file name is the percent-encoded key, so it never contains a slash or begins with a
 * dot. If that would be too long, the name is '=' followed by a hash. The record contains the full
 * key, and the caller compares it. So a hash collision, or a case-insensitive file system, causes
 * an error, and two keys never share a lock.
 *
 * Creation. A file gets its name only when its contents are complete (atomic_create.h).
 *
 * Deletion. Garbage collection (gc.c) deletes an unused file while holding its flock, after
 * checking that the name still refers to that file. Another process may already have the file open.
 * So after each attempt to flock, successful or not, a process looks up the name again. If it
 * refers to another file or to none, the process discards what it has read, and opens or creates
 * the file again.
 *
 * Opening. We never use O_CREAT, which fs.protected_regular would refuse for another user's file in
 * a sticky directory. We never follow a symbolic link, and never block on a FIFO.
 *
 * Hard links. A user who may write to a shared directory can add a hard link to a lock file, or
 * link another file of ours under a lock's name. We do not check the link count, because one extra
 * link would then lock everybody out. Instead, we change a file's contents or mode only after
 * reading a valid record with our key from it, and hold its flock in between. A linked file with
 * such a record belongs to a lock with the same key in another directory. The two directories then
 * share one lock, which excludes more than necessary, but never less.
 *
 * Loss. A holder has lost its lock if the file's name or the directory's path is missing or refers
 * to something else, because other processes will create a new lock there. A lookup that fails for
 * another reason, such as permissions, proves nothing. The holder then keeps using the open file
 * and its liveness lock, unless /proc shows that the file or the directory has moved (directory.h).
 *
 * Flock. lockfile_open_and_flock() takes flock(2), which the kernel releases when a process dies. A
 * process normally holds it for microseconds, but a stopped process holds it indefinitely. So we
 * never block on the flock; the caller retries until its deadline.
 *
 * Liveness. A holder proves that it is alive with a liveness lock: a byte-range lock on one byte
 * past the record, at an offset derived from its fence. The liveness lock uses a separate open file
 * description, because a process that shares it (the main process of a `run`, a keeper) must keep
 * the byte locked when we die, but must not keep the flock. It is a read lock, so that every
 * process with the token can take it; other processes test whether a write lock would conflict.
 * Each fence has its own byte, because a former holder (after a break, or a release by its own
 * command) may still be alive while the next one holds the lock. The holder of a share locks two
 * bytes, for its own fence and for the group's. If the table of shares is invalid, the group's
 * byte keeps others out while any member of the group is alive. */
#ifndef VLOCK_STORE_LOCAL_LOCKFILE_H
#define VLOCK_STORE_LOCAL_LOCKFILE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/outcome.h"
#include "store/local/directory.h"

enum { LOCKFILE_NAME_BYTES = 144 }; /* with the NUL: fits every file system, eCryptfs too */

/* The reason for a failure that a retry may overcome. */
enum lockfile_obstacle {
    LOCKFILE_NO_OBSTACLE,
    LOCKFILE_FLOCKED, /* by another process */
    LOCKFILE_FULL     /* the disk is full */
};

struct lockfile {
    int fd;         /* -1: not open */
    bool read_only; /* opened without write permission, which suffices only for a peek */
    enum lockfile_obstacle obstacle;
    dev_t device;                   /* of the file that was open last */
    ino_t inode;                    /* 0: no file has been opened yet */
    int liveness_fd;                /* the descriptor that holds the liveness lock, or -1 */
    uint64_t liveness_fence;        /* the fence whose byte is locked */
    uint64_t liveness_record_fence; /* the record's fence at that time; its byte is locked, too */
    const char *key;                /* owned by the caller */
    char name[LOCKFILE_NAME_BYTES];
};

enum lockfile_access {
    LOCKFILE_READ,  /* read access suffices; a missing file is no error */
    LOCKFILE_WRITE, /* needs write access; a missing file is no error */
    LOCKFILE_CREATE /* needs write access; a missing file is created */
};

/* Initializes *file and computes the file name for `key`, which must outlive *file. Opens
 * nothing. */
void lockfile_init(struct lockfile *file, const char *key);

/* Opens the lock file, unless it is open and still has its name, and flocks it without blocking.
 * Returns DONE with file->fd < 0 if the file does not exist and `need` is not LOCKFILE_CREATE.
 * Reopens or recreates the directory if it was removed or renamed. `tries` is the number of earlier
 * failed attempts. Errors:
 *
 *   FAILED/69  another process has the flock (LOCKFILE_FLOCKED); retry after lockfile_backoff_ms()
 *   FAILED/77  permission denied
 *   FAILED/73  the file cannot be created; with LOCKFILE_FULL if the disk is full
 *   FAILED/71  not a regular file, or another system error
 *
 * If the call closes file->liveness_fd, the file that it belonged to is gone, whatever the
 * outcome. */
enum outcome lockfile_open_and_flock(struct lockfile *file, struct directory *dir,
                                     enum lockfile_access need, unsigned tries, struct error *why);

/* Returns the delay before the next flock attempt, after `tries` failed attempts. */
int64_t lockfile_backoff_ms(unsigned tries);

/* Releases the flock. */
void lockfile_unflock(const struct lockfile *file);

/* Returns a descriptor for reading the lock file, and opens the file if necessary. Returns -1 on
 * failure. A read without the flock may overlap a write: see record_read(). */
int lockfile_fd_for_reading(struct lockfile *file, const struct directory *dir);

/* Returns true if the name, or the directory's path, does not lead to the file any more. */
bool lockfile_is_gone(const struct lockfile *file, const struct directory *dir);

/* Takes the liveness lock, a byte-range lock that shows other processes that the holder is alive.
 * Locks the byte for the holder's `fence`, and that for `lock_fence`, which is the record's fence.
 * The two differ only for a shared lock or semaphore. Returns false if no descriptor or byte-range
 * lock is available.
 *
 * The liveness lock lasts until every process that shares file->liveness_fd has closed it.
 * lockfile_close() closes only our descriptor; lockfile_drop_liveness_lock() unlocks for all these
 * processes. */
bool lockfile_take_liveness_lock(struct lockfile *file, const struct directory *dir, uint64_t fence,
                                 uint64_t lock_fence);
void lockfile_drop_liveness_lock(struct lockfile *file);

/* Returns true if this process holds the byte-range lock (liveness lock) which shows that the
 * holder with the fencing token `fence` is alive. */
bool lockfile_has_liveness_lock(const struct lockfile *file, uint64_t fence);

/* Returns true if the holder with the fencing token `fence` is alive: some process, possibly ours,
 * holds its byte-range lock (liveness lock). Also returns true if the test fails. */
bool lockfile_is_holder_alive(const struct lockfile *file, uint64_t fence);

/* Returns true if any current or former holder is alive: some process holds a byte-range lock
 * (liveness lock) on the file, for any fencing token. That process may have lost the lock without
 * knowing it yet. Also returns true if the test fails. */
bool lockfile_is_any_holder_alive(int fd);

/* Closes file->fd, but keeps the byte-range lock that shows that we are alive. */
void lockfile_close_data_fd(struct lockfile *file);

/* Closes both descriptors. lockfile_open_and_flock() can open the file again. */
void lockfile_close(struct lockfile *file);

#endif
