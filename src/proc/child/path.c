/* path.c - goes through PATH for a command name without a slash. */
#include <stdlib.h>
#include <string.h>

#include "proc/child/internal.h"

const char *child_search_path(void) {
    const char *path = getenv("PATH");

    return path ? path : "/usr/local/bin:/bin:/usr/bin";
}

bool child_next_path_candidate(const char **path, const char *name, char file[CHILD_FILE_BYTES]) {
    const char *directory = *path;
    size_t length = strcspn(directory, ":"), rest = strlen(name) + 1;
    size_t slash = length > 0; /* an empty part means the current directory */

    *path = directory[length] ? directory + length + 1 : NULL;
    if (length + slash + rest > CHILD_FILE_BYTES)
        return false;
    memcpy(file, directory, length);
    memcpy(file + length, "/", slash);
    memcpy(file + length + slash, name, rest);
    return true;
}
