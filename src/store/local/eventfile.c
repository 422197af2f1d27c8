/* eventfile.c - reading, writing and removing the events of a lock. */
#include "store/local/eventfile.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/text.h"

enum { SEEN_AT = 17, LINES_AT = 3 * SEEN_AT };

static const char *format_file_name(const char *name, char path[NAME_MAX + 1]) {
    snprintf(path, NAME_MAX + 1, EVENTFILE_PREFIX "%s", name);
    return path;
}

static bool parse_text(struct eventfile *file) {
    size_t length = strlen(file->text);
    char *at;

    if (length < LINES_AT || file->text[length - 1] != '\n' ||
        strtoull(file->text, &at, 16) != text_hash(file->text + SEEN_AT, length - SEEN_AT))
        return false;
    file->seen = strtoull(at, &at, 16);
    file->dropped = strtoull(at, NULL, 16);
    for (at = file->text + LINES_AT; *at && file->count <= EVENTS_KEPT; at = strchr(at, '\n') + 1)
        file->lines[file->count++] = at;
    return true;
}

/* Returns true if `path` refers to `fd` and the file has no other hard link. Another user could
 * have linked an unrelated file under this name (lockfile.h), which we must not truncate. */
static bool has_single_link(const struct directory *dir, const char *path, int fd) {
    struct stat named, opened;

    return fstatat(dir->fd, path, &named, AT_SYMLINK_NOFOLLOW) == 0 && named.st_nlink == 1 &&
           fstat(fd, &opened) == 0 && named.st_ino == opened.st_ino;
}

void eventfile_open(const struct directory *dir, const char *name, int access,
                    struct eventfile *out) {
    const int flags = (access & O_ACCMODE) | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;
    char path[NAME_MAX + 1];
    int fd = openat(dir->fd, format_file_name(name, path), flags);
    ssize_t length = fd < 0 ? -1 : pread(fd, out->text, sizeof out->text - 1, 0);

    out->text[length < 0 ? 0 : length] = '\0';
    out->seen = out->dropped = out->count = 0;
    out->damaged = fd < 0 ? errno != ENOENT : length != 0 && !parse_text(out);
    if (out->damaged)
        *out->text = '\0';
    if (fd >= 0 && !*out->text && !(has_single_link(dir, path, fd) && ftruncate(fd, 0) == 0)) {
        close(fd);
        fd = -1;
    } else if (fd < 0 && access & O_CREAT && !directory_is_low_on_space(dir)) {
        fd = openat(dir->fd, path, flags | O_CREAT | O_EXCL, 0600);
        if (fd >= 0)
            directory_apply_permissions(dir, fd);
    }
    out->fd = fd;
}

void eventfile_write(const struct eventfile *file) {
    size_t before = strlen(file->text), used = LINES_AT;
    char text[EVENTFILE_BYTES];

    memset(text, 0, before);
    sprintf(text + SEEN_AT, "%016" PRIx64 " %016" PRIx64 "\n", file->seen, file->dropped);
    for (unsigned i = 0; i < file->count; i++) {
        size_t length = strcspn(file->lines[i], "\n") + 1;

        if (length > EVENT_LINE_BYTES)
            continue;
        memcpy(text + used, file->lines[i], length);
        used += length;
    }
    sprintf(text, "%016" PRIx64, text_hash(text + SEEN_AT, used - SEEN_AT));
    text[SEEN_AT - 1] = ' ';
    if (!file_write_at(file->fd, text, used > before ? used : before, 0)) {
        (void)file_write_at(file->fd, file->text, before, 0);
        (void)!ftruncate(file->fd, (off_t)before);
    }
}

void eventfile_remove(const struct directory *dir, const char *name) {
    char path[NAME_MAX + 1];
    struct eventfile file;

    if (unlinkat(dir->fd, format_file_name(name, path), 0) == 0 || errno == ENOENT)
        return;
    eventfile_open(dir, name, O_RDWR, &file);
    if (file.fd < 0)
        return;
    (void)!ftruncate(file.fd, 0);
    close(file.fd);
}

int64_t eventfile_mtime_ms(const struct directory *dir, const char *name) {
    char path[NAME_MAX + 1];
    struct stat status;

    if (fstatat(dir->fd, format_file_name(name, path), &status, AT_SYMLINK_NOFOLLOW) != 0)
        return 0;
    return clock_earlier(status.st_mtime, clock_wall_ms() / 1000) * 1000;
}
