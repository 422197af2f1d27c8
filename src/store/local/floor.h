/* floor.h - the floor: an upper bound for the fences of deleted lock files, and so a lower bound
 * for those of new ones. Each lock directory stores it in the file `.fence`.
 *
 * A lock's last fence is stored in its lock file. Before that file is deleted, the floor is raised
 * to at least this fence, and the first fence of a new file is above the floor. Fences normally
 * follow the wall clock; the floor keeps them increasing even if the clock was set back. One floor
 * serves all locks, because it only has to be high enough.
 *
 * `.fence` also counts the lock files created since the last garbage collection (gc.c). The
 * next collection is due when that count reaches both FLOOR_GC_THRESHOLD and the number of files
 * that the last collection kept. So unused files stay few, and the cost of a collection is spread
 * over as many new files as it has to scan.
 *
 * Only a process that deletes files needs the flock on `.fence`, and that process can wait or skip
 * the deletion. So a process that is stopped while holding the flock, or holds it on purpose,
 * blocks only garbage collection. Other processes read without the flock if necessary, and detect a
 * concurrent write by the checksum.
 *
 * All users may read `.fence`. Users who could write to the directory when it was created may also
 * write it, and its name may refer to any kind of file. So we write it only after reading it and
 * finding it valid. If it is damaged or not a regular file, we leave it alone, delete no lock
 * files, and take fences from the clock alone. A floor above FLOOR_MAX is read as FLOOR_MAX: clocks
 * stay below that until the year 2255, JSON parsers keep it exact, and it leaves room for all
 * future fences.
 *
 * A valid `.fence` in the format of another vlock version (intact.h) may be ahead of the clock. We
 * leave it alone, too, and refuse to give a new lock its first fence while it exists. */
#ifndef VLOCK_STORE_LOCAL_FLOOR_H
#define VLOCK_STORE_LOCAL_FLOOR_H

#include <stdbool.h>
#include <stdint.h>

#include "base/outcome.h"
#include "store/local/directory.h"

enum { FLOOR_GC_THRESHOLD = 16 };

#define FLOOR_NAME ".fence"
#define FLOOR_MAX  ((uint64_t)1 << 53)

struct floor {
    int fd;         /* open and flocked, or -1 */
    uint64_t fence; /* no deleted lock file had a higher fence */
    uint32_t made;  /* lock files created since the last garbage collection */
    uint32_t kept;  /* files that the last garbage collection kept */
};

enum floor_state {
    FLOOR_FLOCKED,
    FLOOR_BUSY,      /* another process has it flocked */
    FLOOR_REFUSED,   /* opening, creating or flocking it failed, perhaps temporarily */
    FLOOR_UNRELIABLE /* it is damaged, not writable by us, or not a file of vlock */
};

/* Reads the floor into *fence (0 if unknown); the first fence of a new lock file must exceed it.
 * Also counts the new file, if we may write `.fence`, and sets *due if garbage collection is due.
 * Returns FAILED/71 if the system is out of descriptors or memory, because a retry may find the
 * floor, and FAILED/76 if another vlock version wrote `.fence`. */
enum outcome floor_read_for_new_file(const struct directory *dir, uint64_t *fence, bool *due,
                                     struct error *why);

/* Opens or creates `.fence`, flocks it without blocking, and reads it into *floor. */
enum floor_state floor_open_and_flock(struct floor *floor, const struct directory *dir);

/* Raises the floor to at least `fence`, and syncs it. Returns false with errno on failure; the
 * caller must then not delete the lock file that has this fence. */
bool floor_raise(struct floor *floor, uint64_t fence);

/* Records that a garbage collection has finished and has left `kept` files. */
void floor_record_gc(struct floor *floor, uint32_t kept);

/* Releases the flock, and closes the file. */
void floor_close(struct floor *floor);

#endif
