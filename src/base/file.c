/* file.c - file helpers that use system calls directly, because stdio and readdir() need more
 * calls. */
#include "base/file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/text.h"

#ifndef MFD_NOEXEC_SEAL
#define MFD_NOEXEC_SEAL 0x0008U /* Linux 6.3 */
#endif

ssize_t file_read_small_at(int directory, const char *path, char *text, size_t size) {
    int fd = openat(directory, path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    ssize_t length = fd < 0 ? -1 : read(fd, text, size - 1);
    int reason = errno;

    if (fd >= 0)
        close(fd);
    text[length > 0 ? length : 0] = '\0';
    errno = reason;
    return length;
}

ssize_t file_read_small(const char *path, char *text, size_t size) {
    return file_read_small_at(AT_FDCWD, path, text, size);
}

/* Collects one line from the chunks that read() returns. */
struct line_buffer {
    char line[FILE_LINE_BYTES];
    size_t used;
};

/* Appends a chunk to the buffer, and calls `on_line` for each complete line. Returns false if
 * `on_line` wants to stop. */
static bool split_chunk_into_lines(struct line_buffer *buffer, const char *chunk, size_t length,
                                   file_line_fn *on_line, void *arg) {
    for (;;) {
        const char *end = memchr(chunk, '\n', length);
        size_t part = end ? (size_t)(end - chunk) : length;
        size_t room = sizeof buffer->line - 1 - buffer->used, kept = part < room ? part : room;

        memcpy(buffer->line + buffer->used, chunk, kept);
        buffer->used += kept;
        buffer->line[buffer->used] = '\0';
        if (!end)
            return true;
        buffer->used = 0;
        if (!on_line(arg, buffer->line))
            return false;
        chunk += part + 1;
        length -= part + 1;
    }
}

bool file_read_lines(int directory, const char *path, file_line_fn *on_line, void *arg) {
    int fd = openat(directory, path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY), error;
    struct line_buffer buffer = {.used = 0};
    ssize_t length = -1;
    char chunk[FILE_LINE_BYTES];

    while (fd >= 0 && (length = read(fd, chunk, sizeof chunk)) > 0 &&
           split_chunk_into_lines(&buffer, chunk, (size_t)length, on_line, arg))
        ;
    error = errno;
    if (length == 0 && buffer.used)
        on_line(arg, buffer.line);
    if (fd >= 0)
        close(fd);
    errno = error;
    return length >= 0;
}

char *file_absolute_path(const char *path, const char *suffix) {
    char directory[4096] = "", *whole = NULL;

    if (*path != '/' && !getcwd(directory, sizeof directory))
        return NULL;
    if (asprintf(&whole, "%s%s%s%s", directory, *directory ? "/" : "", path, suffix) < 0)
        return NULL;
    return whole;
}

int file_create_memfd(const char *name) {
    int fd = memfd_create(name, MFD_CLOEXEC | MFD_NOEXEC_SEAL);

    return fd < 0 && errno == EINVAL ? memfd_create(name, MFD_CLOEXEC) : fd;
}

void file_fd_path(char path[FILE_FD_PATH_BYTES], int fd) {
    snprintf(path, FILE_FD_PATH_BYTES, "/proc/self/fd/%d", fd);
}

bool file_write_at(int fd, const void *bytes, size_t length, off_t offset) {
    ssize_t written;

    do
        written = pwrite(fd, bytes, length, offset);
    while (written < 0 && errno == EINTR); /* a FUSE file system may return EINTR */
    if (written >= 0 && (size_t)written < length)
        errno = ENOSPC;
    return written >= 0 && (size_t)written == length;
}

bool file_append(int fd, const void *bytes, size_t length) {
    struct stat status;
    ssize_t written;
    off_t end;

    do
        written = write(fd, bytes, length);
    while (written < 0 && errno == EINTR);
    if (written < 0 || (size_t)written == length)
        return written >= 0;
    end = lseek(fd, 0, SEEK_CUR);
    if (end >= written && fstat(fd, &status) == 0 && S_ISREG(status.st_mode) &&
        status.st_size == end) /* another process may have appended since */
        (void)!ftruncate(fd, end - written);
    errno = ENOSPC; /* assume a full disk; only another write would give the real errno */
    return false;
}

int file_sync(int fd, int (*sync)(int)) {
    int failed;

    do
        failed = sync(fd);
    while (failed && errno == EINTR);
    return failed && errno != EINVAL && errno != EBADF && errno != ENOSYS && errno != EOPNOTSUPP
               ? errno
               : 0;
}

bool file_is_at(int directory, const char *path, int fd) {
    struct stat ours, there;

    if (fstat(fd, &ours) != 0 || fstatat(directory, path, &there, AT_SYMLINK_NOFOLLOW) != 0)
        return false;
    errno = 0;
    return ours.st_dev == there.st_dev && ours.st_ino == there.st_ino;
}

/* A directory entry as getdents64(2) returns it. Not every C library declares this struct. */
struct kernel_dirent {
    uint64_t inode;
    int64_t offset;
    unsigned short length;
    unsigned char type;
    char name[];
};

const char *file_list_next(struct file_list *list) {
    const struct kernel_dirent *entry;

    if (list->at >= list->length) {
        errno = 0;
        list->at = 0;
        list->length =
            syscall(SYS_getdents64, list->directory, list->entries, sizeof list->entries);
        if (list->length <= 0)
            return NULL;
    }
    entry = (const void *)(list->entries + list->at);
    list->at += entry->length;
    return entry->name;
}

static bool must_keep_fd(int fd, const int *keep, unsigned count) {
    for (unsigned i = 0; i < count; i++)
        if (keep[i] == fd)
            return true;
    return fd < 3;
}

/* Closes the descriptors from `first` to `last`. Returns false if close_range(2) is not available:
 * Linux before 5.9 lacks it, and so do the headers of glibc 2.31. */
static bool try_close_range(unsigned first, unsigned last) {
#ifdef SYS_close_range
    return syscall(SYS_close_range, first, last, 0U) == 0;
#else
    (void)first;
    (void)last;
    return false;
#endif
}

/* Fallback without close_range(2): closes each descriptor in /proc/self/fd that is not to be
 * kept. */
static void close_fds_listed_in_proc(const int *keep, unsigned count) {
    struct file_list list = {.directory = open("/proc/self/fd", O_RDONLY | O_CLOEXEC)};
    const char *name;

    if (list.directory < 0)
        return;
    while ((name = file_list_next(&list)) != NULL) {
        int fd = (int)strtol(name, NULL, 10);

        if (!must_keep_fd(fd, keep, count) && fd != list.directory)
            close(fd);
    }
    close(list.directory);
}

void file_close_fds_except(const int *keep, unsigned count) {
    unsigned from = 3;

    for (;;) {
        unsigned next = ~0U;

        for (unsigned i = 0; i < count; i++)
            if (keep[i] >= (int)from && (unsigned)keep[i] < next)
                next = (unsigned)keep[i];
        if (next > from && !try_close_range(from, next - 1)) {
            close_fds_listed_in_proc(keep, count);
            return;
        }
        if (next == ~0U)
            return;
        from = next + 1;
    }
}

/* Callers read the inherited descriptor instead of reopening the path. That also works for a
 * socket, and for a file that only vlock's parent has permission to open. */
int file_fd_from_path(const char *path) {
    static const char *const folders[] = {"/dev/fd/", "/proc/self/fd/"};
    unsigned long long number;

    if (strcmp(path, "-") == 0 || strcmp(path, "/dev/stdin") == 0)
        return STDIN_FILENO;
    for (size_t i = 0; i < sizeof folders / sizeof *folders; i++)
        if (text_begins(path, folders[i]) &&
            text_parse_number(path + strlen(folders[i]), INT_MAX, &number))
            return (int)number;
    return -1;
}
