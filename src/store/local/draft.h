/* draft.h - a file of the locks' directory gets its name only when it is complete.
 *
 * The file is written and synced without a name (O_TMPFILE), then linked. Where the file system has
 * no such thing, it gets a temporary name, and is renamed if its own name is not taken yet. (It is
 * not linked and unlinked: a kill in between would leave a file with two names.) A kill leaves no
 * file, or a '.new-...' that means nothing and is removed one day (reclaim.c). If two processes
 * make a file at the same time, the second one throws its own away and opens the other. */
#ifndef VLOCK_STORE_LOCAL_DRAFT_H
#define VLOCK_STORE_LOCAL_DRAFT_H

#include <stdbool.h>

#include "store/local/directory.h"

#define DRAFT_BEGINS ".new-"

/* Writes the contents of the file. Returns false with errno. */
typedef bool draft_fill(int fd, const void *arg);

/* Makes the file `name` in `dir`, with the group and mode of the directory. Returns 0 or errno.
 * After 0 look the name up again: another process may have made the file, or removed the draft. */
int draft_make(const struct directory *dir, const char *name, draft_fill *fill, const void *arg);

#endif
