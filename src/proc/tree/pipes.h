/* pipes.h - opens further ends of the pipes that the listed processes use, for pipe_helper.c.
 *
 * Only what joins two processes of the job may be opened. So these are left alone: the pipes
 * that the run has inherited, a connection to a server, and a FIFO that the job only reads. */
#ifndef VLOCK_PROC_TREE_PIPES_H
#define VLOCK_PROC_TREE_PIPES_H

#include <poll.h>
#include <sys/types.h>

#include "proc/tree/tree.h"

enum {
    PIPES_MAX = 448, /* each takes two descriptors, and the usual limit is 1024 */
    PIPES_MAX_SOCKETS = 64,
    PIPES_MAX_OWN = 32
};

/* The files that need not be opened: our own, and those that have been opened already. */
struct known_files {
    unsigned count;
    struct {
        dev_t device;
        ino_t inode;
    } all[PIPES_MAX_OWN + PIPES_MAX_SOCKETS + PIPES_MAX];
};

struct pipe_ends {
    unsigned count;
    int readers[PIPES_MAX]; /* -1 for a FIFO */
    /* The caller may append the copies of sockets, and one more descriptor. */
    struct pollfd writers[PIPES_MAX + PIPES_MAX_SOCKETS + 1];
};

/* Sets *known to our own pipes and sockets. Each function below may then add to it once. */
void pipes_list_own(const struct tree *tree, struct known_files *known);

/* Opens both ends of each unnamed pipe, and a writing end of each FIFO that has a reader. Hangs for
 * as long as a process waits in splice(2) with one of them. Changes the file system user of root.
 */
void pipes_open(const struct tree *tree, struct known_files *known, struct pipe_ends *ends);

/* Copies the ends of socket pairs, which Node.js and ksh93 use as pipes, until
 * `deadline_ms`. Returns how many. Under Yama, only an ancestor of the processes may do that. */
unsigned pipes_copy_sockets(const struct tree *tree, struct known_files *known, int64_t deadline_ms,
                            int copies[PIPES_MAX_SOCKETS]);

#endif
