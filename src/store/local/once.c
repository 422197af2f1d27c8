/* once.c - reading, writing and removing the files of `run --once`. */
#include "store/local/once.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/limits.h"
#include "base/text.h"
#include "store/local/draft.h"

static const uint64_t magic = 0x3165636e6f6c76; /* "vlonce1" on a little-endian machine */

enum { NAME_BYTES = 24, WRITE_TRIES = 16 };

struct stored {
    uint64_t checksum;
    uint64_t magic;
    int64_t started_ms;
    int64_t until_ms;
    uint64_t key_bytes;
    char key[KEY_MAX_BYTES];
};

static size_t length_of(const struct stored *stored) {
    return offsetof(struct stored, key) + (size_t)stored->key_bytes;
}

static uint64_t checksum_of(const struct stored *stored) {
    return text_hash((const char *)stored + sizeof stored->checksum,
                     length_of(stored) - sizeof stored->checksum);
}

static void name_of(const char *key, char name[NAME_BYTES]) {
    snprintf(name, NAME_BYTES, ONCE_BEGINS "%016llx",
             (unsigned long long)text_hash(key, strlen(key)));
}

/* Anybody may have put something else under the name. */
static int open_file(const struct directory *dir, const char *name, int access) {
    return openat(dir->fd, name, access | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
}

/* Returns true if the file has a success: of `key`, unless that is NULL. */
static bool read_from(int fd, const char *key, struct stored *out) {
    *out = (struct stored){0};
    if (pread(fd, out, sizeof *out, 0) < 0 || out->magic != magic || out->started_ms <= 0 ||
        out->key_bytes > KEY_MAX_BYTES || out->checksum != checksum_of(out))
        return false;
    return !key || (strlen(key) == out->key_bytes && memcmp(key, out->key, strlen(key)) == 0);
}

enum outcome once_read(const struct directory *dir, const char *key, int64_t *started_ms,
                       struct error *why) {
    char name[NAME_BYTES];
    struct stored stored;
    int fd;

    name_of(key, name);
    fd = open_file(dir, name, O_RDONLY);
    if (fd < 0 && errno != ENOENT && errno != ELOOP && errno != ENXIO)
        return error_set(why, FAILED, errno == EACCES ? EXIT_REFUSED : EXIT_SYSTEM,
                         "cannot read the last success in '%s/%s': %s", dir->path, name,
                         strerror(errno));
    *started_ms = fd >= 0 && read_from(fd, key, &stored) ? stored.started_ms : 0;
    if (fd >= 0)
        close(fd);
    return DONE;
}

/* A draft_fill. */
static bool write_to(int fd, const void *stored) {
    return file_write_at(fd, stored, length_of(stored), 0);
}

/* Returns 0 or errno; EAGAIN: try again. Writes to no file that is not known to be this key's: the
 * name may be a second one of any file (lockfile.h). */
static int write_once(const struct directory *dir, const char *key, const struct stored *stored) {
    char name[NAME_BYTES];
    struct stored before;
    int fd, reason;

    name_of(key, name);
    fd = open_file(dir, name, O_RDWR);
    if (fd < 0 && errno == ENOENT)
        return directory_is_nearly_full(dir) ? ENOSPC : draft_make(dir, name, write_to, stored);
    if (fd < 0)
        return errno;
    if (flock(fd, LOCK_EX | LOCK_NB) != 0 || !file_is_at(dir->fd, name, fd))
        reason = EAGAIN;
    else if (read_from(fd, key, &before))
        reason = write_to(fd, stored) ? 0 : errno;
    else
        reason = unlinkat(dir->fd, name, 0) == 0 ? EAGAIN : errno;
    close(fd);
    return reason;
}

bool once_write(const struct directory *dir, const char *key, int64_t started_ms,
                int64_t until_ms) {
    struct stored stored = {.magic = magic,
                            .started_ms = started_ms,
                            .until_ms = until_ms,
                            .key_bytes = strlen(key)};
    int reason;

    memcpy(stored.key, key, (size_t)stored.key_bytes);
    stored.checksum = checksum_of(&stored);
    reason = write_once(dir, key, &stored);
    for (int tries = 1; reason == EAGAIN && tries < WRITE_TRIES; tries++) {
        sched_yield();
        reason = write_once(dir, key, &stored);
    }
    errno = reason;
    return reason == 0;
}

static bool lasts(int fd) {
    struct stored stored;

    return read_from(fd, NULL, &stored) && stored.until_ms > clock_wall_ms();
}

/* Looks without the flock first, so that it is rarely in the way of a writer. */
bool once_reclaim(const struct directory *dir, const char *name) {
    int fd = open_file(dir, name, O_RDONLY);
    bool gone = fd >= 0 && !lasts(fd) && flock(fd, LOCK_EX | LOCK_NB) == 0 && !lasts(fd) &&
                file_is_at(dir->fd, name, fd) && unlinkat(dir->fd, name, 0) == 0;

    if (fd >= 0)
        close(fd);
    return gone;
}
