/* output.h - writes bytes to stdout and stderr. */
#ifndef VLOCK_BASE_OUTPUT_H
#define VLOCK_BASE_OUTPUT_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

/* Writes all `length` bytes to `fd`. Returns false with errno if that failed. */
bool output_write_all(int fd, const char *bytes, size_t length);

/* Reopens the pipe or terminal of `fd` with O_NONBLOCK, and returns the new descriptor for
 * output_write_some(). Setting the flag on `fd` itself would affect the other processes that share
 * it. Returns `fd` if reopening is impossible or unnecessary. */
int output_reopen_nonblocking(int fd);

/* Writes as many bytes as `fd` accepts without blocking. `fd` comes from
 * output_reopen_nonblocking(). Returns the number of bytes, perhaps 0, or -1 with errno if the
 * reader is gone or the write failed. A file on a hung disk still blocks. */
ssize_t output_write_some(int fd, const char *bytes, size_t length);

/* Writes `length` bytes to `fd`, which other processes share. If that is a pipe, terminal or
 * socket that nobody reads, waits at most `timeout_ms`, then drops the bytes and returns false
 * with errno. Up to PIPE_BUF bytes are written to a pipe atomically. A file on a disk that hangs
 * still blocks vlock. The terminal does not stop a background job for this write, even if it has
 * tostop set. */
bool output_line(int fd, const char *bytes, size_t length, int timeout_ms);

/* Calls output_line() for stderr. */
bool output_stderr(const char *bytes, size_t length, int timeout_ms);

#endif
