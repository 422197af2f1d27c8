/* output.h - writes bytes to stdout and stderr. */
#ifndef VLOCK_BASE_OUTPUT_H
#define VLOCK_BASE_OUTPUT_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

/* Writes all `length` bytes to `fd`. Returns false with errno if that failed. */
bool output_all(int fd, const char *bytes, size_t length);

/* For output_some(): opens the pipe or terminal behind `fd` again, because other processes share
 * `fd` itself, and must not find it non-blocking. Returns `fd` if that is not possible or not
 * needed. */
int output_open_again(int fd);

/* Writes what `fd`, from output_open_again(), takes at once. Returns the number of bytes, perhaps
 * 0; -1 with errno if the reader is gone or the write failed. A file on a disk that hangs still
 * blocks. */
ssize_t output_some(int fd, const char *bytes, size_t length);

/* Writes `length` bytes to `fd`, which other processes share. If that is a pipe, terminal or socket
 * that nobody reads, waits at most `timeout_ms`, then drops the bytes and returns false with
 * errno. A pipe takes all of PIPE_BUF bytes or none. A file on a disk that hangs still blocks
 * vlock. The terminal does not stop a background job for this write, even if it has tostop set. */
bool output_line(int fd, const char *bytes, size_t length, int timeout_ms);

/* Does the same for stderr. */
bool output_error(const char *bytes, size_t length, int timeout_ms);

#endif
