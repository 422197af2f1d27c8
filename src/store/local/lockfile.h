/* lockfile.h - the file of one lock, from outside: its name, how it is made, who may look into it.
 *
 * Names. The key is percent-encoded, so that no name is '.', has a slash or begins with a dot. A
 * name that would be too long is '=' and a hash. The record has the key itself, and the caller
 * compares it: a collision (or a file system that does not tell 'a' from 'A') is an error, never
 * another lock.
 *
 * Making. A file gets its name only when it is complete (draft.h).
 *
 * Removing. An unused file is removed one day (reclaim.c), by a process that has it flocked and has
 * seen that its name leads to it. Another process may have opened the file before that. When that
 * process gets the flock, or is refused it, it looks up the name, finds that it leads elsewhere,
 * and opens or makes the file again. Nothing that it read before counts.
 *
 * Opening never makes, follows or waits: no O_CREAT (fs.protected_regular would refuse it for
 * another user's file in a sticky directory), no symbolic links, no FIFO that blocks.
 *
 * Second names. A user that may write to a shared directory can give a file there a second name, or
 * put another file of ours under a lock's name (a hard link). Names are not counted, because one of
 * them would shut everybody out. Instead, nothing is written to a file and its mode is not changed
 * before it was read and holds a valid record of this very key, and it stays flocked meanwhile. A
 * file that does hold such a record belongs to a lock of the same key in another directory. Then
 * the two directories share one lock, which excludes more than it needs to, and never less.
 *
 * Losing. A holder has lost its lock if the lock's name, or the path of the directory, is absent or
 * leads elsewhere: other processes make, or have made, another lock there. A name that cannot be
 * looked up (the directory was closed to the holder) says nothing by itself. Then the open file
 * serves on, and the byte below stays locked, unless the kernel says that the file or the directory
 * has moved (directory.h).
 *
 * Looking. lockfile_enter() takes flock(2), which the kernel takes back from a process that dies.
 * Each process holds it for some microseconds, but a stopped one holds it for ever. So
 * lockfile_enter() does not wait for it. The caller tries again, until its deadline.
 *
 * Living. lockfile_show_life() locks one byte beyond the data, at an offset that belongs to one
 * fence, and keeps it locked through a descriptor of its own. That is another open file description
 * than the one that is flocked: a process that shares it (FRONT of a `run`, a keeper) must keep the
 * byte locked when we die, and must not keep the flock. It is a read lock, so that all who have the
 * token can show that they live; a process that looks tests for a write lock. There is a byte for
 * each fence, because a holder that gave the lock away (a release by its own command, a break) may
 * live on while the next one holds it. A sharer locks two bytes: that of its own fence, and that of
 * its group's. An older vlock looks at the second, so it waits for as long as any sharer lives. */
#ifndef VLOCK_STORE_LOCAL_LOCKFILE_H
#define VLOCK_STORE_LOCAL_LOCKFILE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/outcome.h"
#include "store/local/directory.h"

enum { LOCKFILE_NAME_BYTES = 144 }; /* with the NUL: fits every file system, eCryptfs too */

/* Why something failed that may succeed later. */
enum lockfile_obstacle {
    LOCKFILE_NO_OBSTACLE,
    LOCKFILE_FLOCKED, /* by another process */
    LOCKFILE_FULL     /* the disk is full */
};

struct lockfile {
    int fd;         /* -1: not open */
    bool read_only; /* our rights are good for ASK_PEEK alone */
    enum lockfile_obstacle obstacle;
    dev_t device;         /* of the file that was open last */
    ino_t inode;          /* 0: none was */
    int living;           /* the descriptor that locks the byte of a fence, or -1 */
    uint64_t fence_shown; /* that fence */
    uint64_t lock_shown;  /* the record's fence then, whose byte is locked, too */
    const char *key;      /* the caller's */
    char name[LOCKFILE_NAME_BYTES];
};

enum lockfile_need {
    LOCKFILE_LOOK,   /* reading will do; a file that is missing is no error */
    LOCKFILE_CHANGE, /* a file that is missing is no error */
    LOCKFILE_MAKE    /* a file that is missing is made */
};

/* Names the file of `key`, which must outlive it. Opens nothing. */
void lockfile_init(struct lockfile *file, const char *key);

/* Opens the file if it is not open yet or was replaced, and flocks it. DONE with file->fd < 0:
 * there is none (and `need` is not LOCKFILE_MAKE). A directory that was removed or renamed is
 * opened, or made, again. `tries`: how often this was tried in vain.
 * FAILED/69 with LOCKFILE_FLOCKED: another process has it; try again after lockfile_pause_ms().
 * FAILED/77 closed to us; FAILED/73 cannot be made, with LOCKFILE_FULL if there is no room;
 * FAILED/71 no regular file, and the like. If file->living was open before and is not after, the
 * file that it belonged to is gone, whatever the outcome. */
enum outcome lockfile_enter(struct lockfile *file, struct directory *dir, enum lockfile_need need,
                            unsigned tries, struct error *why);

/* How long to wait after so many tries. */
int64_t lockfile_pause_ms(unsigned tries);

/* Releases the flock. */
void lockfile_leave(const struct lockfile *file);

/* A descriptor to read the file through, which is opened if there is none; -1 if that fails. What
 * is read without the flock may be just being written: see record_read(). */
int lockfile_readable(struct lockfile *file, const struct directory *dir);

/* Returns true if the name, or the directory's path, does not lead to the file any more. */
bool lockfile_is_gone(const struct lockfile *file, const struct directory *dir);

/* From now on, until lockfile_hide_life() or the end of all processes that share the descriptor
 * file->living, this shows that the holder with `fence` lives, and so the one that the record has
 * under `lock_fence`: the same, or its group. Returns false if the kernel has no lock or no
 * descriptor for us. lockfile_hide_life() ends it for all of them, lockfile_close() for this
 * process alone. */
bool lockfile_show_life(struct lockfile *file, const struct directory *dir, uint64_t fence,
                        uint64_t lock_fence);
void lockfile_hide_life(struct lockfile *file);

/* Returns true if this process shows now that the holder with `fence` lives. */
bool lockfile_shows_life(const struct lockfile *file, uint64_t fence);

/* Returns true if any process (ours, too) shows that the holder with `fence` lives. */
bool lockfile_sees_life(const struct lockfile *file, uint64_t fence);

/* Returns true if any process shows, or may show, that a holder with whatever fence lives. That
 * holder may have lost the lock without knowing it yet. */
bool lockfile_sees_any_life(int fd);

/* Closes the file, but goes on showing that the holder lives. */
void lockfile_close_data(struct lockfile *file);

/* Closes all; the file can be entered again. */
void lockfile_close(struct lockfile *file);

#endif
