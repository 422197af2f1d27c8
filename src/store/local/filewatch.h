/* filewatch.h - hearing at once that something was done to a file: inotify(7).
 *
 * A store object has one inotify descriptor, whatever the number of its locks: a process can sleep
 * for a few descriptors only, and the kernel gives each user a few. It holds one watch for each
 * file, which several locks may share, and one for the directory of the files, of which only its
 * own name matters.
 *
 * A watch is on the file itself, whatever its name leads to by now.
 *
 * The kernel tells that a descriptor was closed a moment before the locks are gone that were held
 * through that descriptor. A waiter for such a lock must look more than once. */
#ifndef VLOCK_STORE_LOCAL_FILEWATCH_H
#define VLOCK_STORE_LOCAL_FILEWATCH_H

#include <stdbool.h>

#include "base/table.h"
#include "store/local/directory.h"
#include "store/local/lockfile.h"

/* Watches are numbers from 1 on; 0: none. */
struct filewatch {
    int fd;        /* -1: not open yet */
    int directory; /* the watch on the directory */
    dev_t device;  /* which directory that is */
    ino_t inode;
    struct table files; /* the struct watched_file, by their watches */
};

/* One lock's interest in its file. */
struct watched_file {
    struct table_entry entry;
    int watch;
    dev_t device;
    ino_t inode;
};

enum filewatch_event {
    FILEWATCH_WRITTEN, /* the file was changed */
    FILEWATCH_CLOSED,  /* a process that had it open for reading has closed it */
    FILEWATCH_MOVED    /* its name, or the directory's, or what it leads to, has changed */
};

/* Watches the file that `file` stands for, and nothing else for `watched`. Returns false with errno
 * if the kernel gives us no watch. */
bool filewatch_add(struct filewatch *watch, struct watched_file *watched, struct lockfile *file,
                   const struct directory *dir);

void filewatch_remove(struct filewatch *watch, struct watched_file *watched);

/* Is called for each event, and each `watched` that it concerns; NULL: it concerns all. */
typedef void filewatch_seen(void *arg, struct watched_file *watched, enum filewatch_event event);

/* Reads what happened since the last time, or the first part of it. */
void filewatch_look(struct filewatch *watch, filewatch_seen *seen, void *arg);

/* Ends all watches of this process: one that it was forked from goes on watching. Every struct
 * watched_file must be all zero before it is used again. */
void filewatch_close(struct filewatch *watch);

#endif
