/* internal.h - what child.c, path.c and failure.c share. */
#ifndef VLOCK_PROC_CHILD_INTERNAL_H
#define VLOCK_PROC_CHILD_INTERNAL_H

#include <stdbool.h>

#include "proc/child/child.h"

enum { CHILD_FILE_BYTES = 4096 + 256 };

/* Returns the list of directories to search for a command, for child_next_path_candidate(). */
const char *child_search_path(void);

/* Writes the path that the command `name` has in the first directory of *path into `file`, and
 * moves *path to the next directory, or to NULL. Returns false if the path is too long. Only calls
 * string functions, as it runs between vfork() and execve(). */
bool child_next_path_candidate(const char **path, const char *name, char file[CHILD_FILE_BYTES]);

/* Explains in `why` why execve() of `name` failed with the errno `error`. Always returns FAILED:
 * with status 127 if there is no such file, otherwise 126. */
enum outcome child_explain_exec_error(const char *name, int error, struct error *why);

#endif
