/* output.c - writes to stdout and stderr without hanging on a stderr that nobody reads. */
#include "base/output.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/loop.h"

bool output_write_all(int fd, const char *bytes, size_t length) {
    while (length) {
        ssize_t written = write(fd, bytes, length);
        if (written < 0 && errno == EINTR)
            continue;
        if (written <= 0)
            return false;
        bytes += written;
        length -= (size_t)written;
    }
    return true;
}

int output_reopen_nonblocking(int fd) {
    char path[FILE_FD_PATH_BYTES];
    struct stat status;
    int again = -1;

    file_fd_path(path, fd);
    if (fstat(fd, &status) == 0 && (S_ISFIFO(status.st_mode) || S_ISCHR(status.st_mode)))
        again = open(path, O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    return again >= 0 ? again : fd;
}

ssize_t output_write_some(int fd, const char *bytes, size_t length) {
    struct stat status;
    ssize_t written;

    if (fstat(fd, &status) != 0)
        return -1;
    if (S_ISSOCK(status.st_mode)) {
        written = send(fd, bytes, length, MSG_DONTWAIT | MSG_NOSIGNAL);
    } else {
        if (!S_ISREG(status.st_mode) && !loop_writable(fd, 0))
            return 0;
        /* Write at most PIPE_BUF bytes: a writable pipe accepts that many without blocking, even if
         * it could not be reopened with O_NONBLOCK. */
        written = write(fd, bytes, length < PIPE_BUF ? length : PIPE_BUF);
    }
    return written < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR) ? 0 : written;
}

/* Writes to a pipe, a terminal or a socket, which may take the bytes in pieces. */
static bool write_pieces_with_timeout(int fd, const char *bytes, size_t length, int timeout_ms) {
    ssize_t written = 0;

    for (; length; bytes += written, length -= (size_t)written) {
        written = loop_writable(fd, timeout_ms) ? output_write_some(fd, bytes, length) : 0;
        if (written == 0)
            errno = EAGAIN;
        if (written <= 0)
            return false;
    }
    return true;
}

static bool write_with_timeout(int fd, const char *bytes, size_t length, int timeout_ms) {
    struct stat status;
    int again, reason;
    bool ok;

    if (fstat(fd, &status) != 0 || /* write anyway: the message may be about this failure */
        (!S_ISSOCK(status.st_mode) && !S_ISFIFO(status.st_mode) && !S_ISCHR(status.st_mode)))
        return output_write_all(fd, bytes, length);
    again = output_reopen_nonblocking(fd);
    ok = write_pieces_with_timeout(again, bytes, length, timeout_ms);
    reason = errno;
    if (again != fd)
        close(again);
    errno = reason;
    return ok;
}

bool output_line(int fd, const char *bytes, size_t length, int timeout_ms) {
    sigset_t ttou, before;
    bool ok;

    /* Block SIGTTOU during the write. If the terminal has TOSTOP set, that signal would stop a
     * background job. */
    sigemptyset(&ttou);
    sigaddset(&ttou, SIGTTOU);
    sigprocmask(SIG_BLOCK, &ttou, &before);
    ok = write_with_timeout(fd, bytes, length, timeout_ms);
    sigprocmask(SIG_SETMASK, &before, NULL);
    return ok;
}

bool output_stderr(const char *bytes, size_t length, int timeout_ms) {
    return output_line(STDERR_FILENO, bytes, length, timeout_ms);
}
