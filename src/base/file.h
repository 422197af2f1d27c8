/* file.h - reads and writes small files with a single call, reads others by lines, and lists
 * directories. Only file_absolute() allocates.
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

/* file_read_small() for a `path` that begins at `directory`, a descriptor. */
ssize_t file_read_small_at(int directory, const char *path, char *text, size_t size);

enum { FILE_LINE_BYTES = 1024 }; /* with the NUL */

/* Takes a line, without its end. Returns false if it needs no more. */
typedef bool file_take_line(void *arg, const char *line);

/* Gives `on_line` the lines of the file at `path`, which begins at the descriptor `directory`. A
 * line is cut to FILE_LINE_BYTES, and the last one need not have an end. Returns false with errno
 * if the file cannot be read. */
bool file_read_lines(int directory, const char *path, file_take_line *on_line, void *arg);

/* Returns `path`, made absolute if it is not, with `suffix` behind it, to be freed. NULL with errno
 * if there is no current directory, or no memory. */
char *file_absolute(const char *path, const char *suffix);

/* Opens a new file that only descriptors lead to. /proc shows `name`. Returns -1 with errno if the
 * system refuses. */
int file_in_memory(const char *name);

enum { FILE_FD_PATH_BYTES = 32 };

/* Writes a path that leads to the file behind `fd`, also if the file has no name. Needs /proc. */
void file_fd_path(char path[FILE_FD_PATH_BYTES], int fd);

/* Writes `length` bytes at `offset`, with one pwrite(2): a second one would raise SIGXFSZ if the
 * first has met RLIMIT_FSIZE. Returns false with errno if not all were written; ENOSPC: a part. */
bool file_write_at(int fd, const void *bytes, size_t length, off_t offset);

/* Appends the bytes with one write(2), so that those of other processes do not come in between. If
 * the disk has room for a part of them only, takes that back: the next line would be joined to it.
 * Returns false with errno if they were not written. */
bool file_append(int fd, const void *bytes, size_t length);

/* Returns true if `path`, looked up from `directory`, leads to the file that `fd` has open, and not
 * through a symbolic link. Else errno is 0 if another file is there, and ENOENT if there is none;
 * after any other error nothing is known. */
bool file_is_at(int directory, const char *path, int fd);

/* A directory that is being listed, from where its descriptor stands. */
struct file_list {
    int directory;
    long at, length; /* private, as is the rest */
    _Alignas(8) char entries[4096];
};

/* Returns the next name, "." and ".." included, which is valid until the next call. Returns NULL at
 * the end with errno 0, or with errno if the directory cannot be listed. */
const char *file_list_next(struct file_list *list);

/* Closes all descriptors but 0 to 2 and the `count` in `keep`. */
void file_close_others(const int *keep, unsigned count);

/* Returns the number of the descriptor that `path` stands for: "-", /dev/stdin, /dev/fd/N. Returns
 * -1 if `path` names a file. */
int file_descriptor_of(const char *path);

#endif
