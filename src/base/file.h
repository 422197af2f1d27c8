/* file.h - reads and writes small files with a single call, reads others by lines, and lists
 * directories. Only file_absolute_path() allocates.
 *
 *     char text[512];
 *     if (file_read_small("/proc/self/stat", text, sizeof text) < 0) ... errno ...
 *
 *     struct file_list list = {.directory = fd};
 *     while ((name = file_list_next(&list)) != NULL) ... */
#ifndef VLOCK_BASE_FILE_H
#define VLOCK_BASE_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

/* Reads at most `size` - 1 bytes from the file at `path` into `text`, with one read(2), and ends
 * them with a NUL. Returns the number of bytes; -1 with errno, and an empty `text`, if the file
 * cannot be read. If the file is a pipe, does not wait for a writer. */
ssize_t file_read_small(const char *path, char *text, size_t size);

/* Like file_read_small(), but a relative `path` starts at the descriptor `directory`, as in
 * openat(2). */
ssize_t file_read_small_at(int directory, const char *path, char *text, size_t size);

enum { FILE_LINE_BYTES = 1024 }; /* the size of a line's buffer, including the NUL */

/* Callback that receives one line, without its newline. Returns false to stop reading. */
typedef bool file_line_fn(void *arg, const char *line);

/* Calls `on_line` for each line of the file at `path`, which is relative to the descriptor
 * `directory`. Lines are truncated to FILE_LINE_BYTES, and the last one may lack its newline.
 * Returns false with errno if the file cannot be read. */
bool file_read_lines(int directory, const char *path, file_line_fn *on_line, void *arg);

/* Returns `path` as an absolute path with `suffix` appended. The caller frees the result. Returns
 * NULL with errno if there is no current directory, or no memory. */
char *file_absolute_path(const char *path, const char *suffix);

/* Creates an anonymous file in memory with memfd_create(2), and returns its descriptor, or -1 with
 * errno. `name` only labels the file in /proc. */
int file_create_memfd(const char *name);

enum { FILE_FD_PATH_BYTES = 32 };

/* Writes "/proc/self/fd/N" for `fd`. That path opens the file even if the file has no name. */
void file_fd_path(char path[FILE_FD_PATH_BYTES], int fd);

/* Writes `length` bytes at `offset` with a single pwrite(2). A short write is not continued: at
 * RLIMIT_FSIZE a second call would raise SIGXFSZ. Returns false with errno on failure; a short
 * write gives ENOSPC. */
bool file_write_at(int fd, const void *bytes, size_t length, off_t offset);

/* Appends the bytes with a single write(2), so that they do not interleave with the writes of other
 * processes. After a short write (a full disk), truncates the partial line away, because the next
 * line would be joined to it. Returns false with errno on failure. */
bool file_append(int fd, const void *bytes, size_t length);

/* Calls `sync` on `fd`. Returns 0 or errno. Ignores a file system that cannot sync (EINVAL) and an
 * unreadable directory (EBADF, from O_PATH), which are no reason to refuse the lock. */
int file_sync(int fd, int (*sync)(int));

/* Returns true if `path`, relative to `directory`, is the file that `fd` has open. Does not follow
 * a final symbolic link. After false, errno is 0 if another file is at `path`, and ENOENT if no
 * file is there. Any other errno means that the answer is unknown. */
bool file_is_at(int directory, const char *path, int fd);

/* An iterator over a directory. It starts at the current offset of the descriptor `directory`. */
struct file_list {
    int directory;
    long at, length; /* private: read offset in `entries`, and its number of valid bytes */
    _Alignas(8) char entries[4096];
};

/* Returns the next name, "." and ".." included, which is valid until the next call. Returns NULL at
 * the end with errno 0, or with errno if the directory cannot be listed. */
const char *file_list_next(struct file_list *list);

/* Closes all descriptors except 0, 1, 2 and the `count` descriptors in `keep`. */
void file_close_fds_except(const int *keep, unsigned count);

/* Returns the number of the descriptor that `path` stands for: "-", /dev/stdin, /dev/fd/N. Returns
 * -1 if `path` names a file. */
int file_fd_from_path(const char *path);

#endif
