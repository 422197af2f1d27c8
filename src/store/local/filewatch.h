/* filewatch.h - reports changes to lock files immediately, using inotify(7).
 *
 * A store object uses one inotify descriptor for all of its locks, because our event loop polls
 * only a few descriptors, and the kernel limits the inotify instances of each user. There is one
 * watch for each file, which several locks may share. One more watch reports when the lock
 * directory itself is renamed or deleted.
 *
 * A watch follows the inode, even if the file's name now refers to another file.
 *
 * The kernel reports that a descriptor was closed shortly before it releases the byte-range locks
 * of that descriptor. So a waiter for such a lock must check more than once after the event. */
#ifndef VLOCK_STORE_LOCAL_FILEWATCH_H
#define VLOCK_STORE_LOCAL_FILEWATCH_H

#include <stdbool.h>

#include "base/table.h"
#include "store/local/directory.h"
#include "store/local/lockfile.h"

/* Watch descriptors start at 1; 0 means no watch. */
struct filewatch {
    int fd;        /* -1: not open yet */
    int directory; /* the watch on the directory */
    dev_t device;  /* device and inode of the watched directory */
    ino_t inode;
    struct table files; /* of struct watched_file, keyed by watch descriptor */
};

/* The inotify watch of one lock on its file. */
struct watched_file {
    struct table_entry entry;
    int watch;
    dev_t device;
    ino_t inode;
};

enum filewatch_event {
    FILEWATCH_WRITTEN, /* the file was changed */
    FILEWATCH_CLOSED,  /* a process that had it open for reading has closed it */
    /* the file or the directory was renamed or deleted, or attributes changed */
    FILEWATCH_MOVED
};

/* Starts watching the lock file `file`, and removes any earlier watch of `watched` on another file.
 * Returns false with errno if inotify refuses. */
bool filewatch_add(struct filewatch *watch, struct watched_file *watched, struct lockfile *file,
                   const struct directory *dir);

void filewatch_remove(struct filewatch *watch, struct watched_file *watched);

/* Called for each event, once for every `watched` on that file. If `watched` is NULL, the event
 * applies to all files. */
typedef void filewatch_handler(void *arg, struct watched_file *watched, enum filewatch_event event);

/* Reads one buffer of pending inotify events, and calls `handler` for each. */
void filewatch_read_events(struct filewatch *watch, filewatch_handler *handler, void *arg);

/* Closes the inotify descriptor in this process; after a fork, the parent's watches continue. Every
 * struct watched_file must be zeroed before it is used again. */
void filewatch_close(struct filewatch *watch);

#endif
