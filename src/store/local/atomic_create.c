/* atomic_create.c - writes a new file completely, and only then gives it its name. */
#include "store/local/atomic_create.h"

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/file.h"
#include "base/rename_new.h"

enum { TEMPORARY_BYTES = 32 };

/* Opens an unnamed file (O_TMPFILE). If the file system lacks that, creates a file with a random
 * name, and stores the name in `temporary`. */
static int open_temp_file(int dir, char temporary[TEMPORARY_BYTES]) {
    uint64_t random = 0;
    int fd = openat(dir, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);

    temporary[0] = '\0';
    if (fd >= 0 || (errno != EOPNOTSUPP && errno != EISDIR && errno != EINVAL))
        return fd;
    if (getrandom(&random, sizeof random, 0) < 0)
        return -1;
    snprintf(temporary, TEMPORARY_BYTES, TEMP_FILE_PREFIX "%016llx", (unsigned long long)random);
    return openat(dir, temporary, O_CREAT | O_EXCL | O_NOFOLLOW | O_RDWR | O_CLOEXEC, 0600);
}

/* Gives the finished file its final name. Also returns true if another process created that name
 * first, or deleted our temporary file; the caller looks the name up again. */
static bool link_into_place(int dir, int fd, const char *temporary, const char *name) {
    char path[FILE_FD_PATH_BYTES];
    int result;

    file_fd_path(path, fd);
    if (*temporary)
        result = rename_noreplace(dir, temporary, name);
    else
        result = linkat(AT_FDCWD, path, dir, name, AT_SYMLINK_FOLLOW);
    return result == 0 || errno == EEXIST || (*temporary && errno == ENOENT);
}

int atomic_create_file(const struct directory *dir, const char *name, atomic_fill_fn *fill,
                       const void *arg) {
    char temporary[TEMPORARY_BYTES];
    int fd = open_temp_file(dir->fd, temporary);
    int reason = 0;

    if (fd < 0)
        return errno;
    directory_apply_permissions(dir, fd);
    /* Sync before linking, so that a crash cannot leave an empty file: see record.h. */
    if (!fill(fd, arg) || fdatasync(fd) != 0 || !link_into_place(dir->fd, fd, temporary, name))
        reason = errno;
    if (*temporary)
        unlinkat(dir->fd, temporary, 0); /* it still exists only after a failure */
    close(fd);
    return reason;
}
