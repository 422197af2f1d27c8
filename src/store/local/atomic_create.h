/* atomic_create.h - creates a file in the lock directory atomically: its name appears only when its
 * contents are complete.
 *
 * The file is written and synced without a name (O_TMPFILE), and then linked. If the file system
 * lacks O_TMPFILE, the file gets a temporary name, and is renamed unless the final name already
 * exists. (Link plus unlink is not used, because a kill in between would leave a file with two
 * names.) A kill leaves either no file, or a stale '.new-...' that gc.c deletes later. If two
 * processes create the same file at once, the second one discards its copy and opens the first
 * one's. */
#ifndef VLOCK_STORE_LOCAL_ATOMIC_CREATE_H
#define VLOCK_STORE_LOCAL_ATOMIC_CREATE_H

#include <stdbool.h>

#include "store/local/directory.h"

#define TEMP_FILE_PREFIX ".new-"

/* Writes the contents of the file. Returns false with errno. */
typedef bool atomic_fill_fn(int fd, const void *arg);

/* Creates the file `name` in `dir`, with the directory's group and mode. Returns 0 or errno, never
 * a descriptor. After 0, open the file by name and be prepared to retry: another process may have
 * created it first, or may have deleted our temporary file. */
int atomic_create_file(const struct directory *dir, const char *name, atomic_fill_fn *fill,
                       const void *arg);

#endif
