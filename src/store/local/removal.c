/* removal.c - writes, reads and deletes the links of removed waiters. */
#include "store/local/removal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { PATH_BYTES = sizeof REMOVAL_PREFIX + DOORBELL_NAME_BYTES + 1 + REQUEST_ID_BYTES };

static const char *format_file_name(char path[PATH_BYTES], const char *bell, const char *id) {
    snprintf(path, PATH_BYTES, REMOVAL_PREFIX "%s-%s", bell, id);
    return path;
}

bool removal_write(const struct directory *dir, const char *bell, const char *id, const char *by) {
    char path[PATH_BYTES];

    return symlinkat(by, dir->fd, format_file_name(path, bell, id)) == 0 || errno == EEXIST;
}

bool removal_read(const struct directory *dir, const char *bell, const char *id,
                  char by[TOKEN_MAX_BYTES + 1]) {
    char path[PATH_BYTES];
    ssize_t length = readlinkat(dir->fd, format_file_name(path, bell, id), by, TOKEN_MAX_BYTES);

    by[length < 0 ? 0 : length] = '\0';
    return length >= 0;
}

void removal_delete(const struct directory *dir, const char *bell, const char *id) {
    char path[PATH_BYTES];

    unlinkat(dir->fd, format_file_name(path, bell, id), 0);
}

void removal_delete_if_unused(const struct directory *dir, const char *name) {
    char bell[DOORBELL_NAME_BYTES + 1];

    snprintf(bell, sizeof bell, "%s", name + strlen(REMOVAL_PREFIX));
    if (doorbell_probe(dir, bell) == DOORBELL_DEAD)
        unlinkat(dir->fd, name, 0);
}
