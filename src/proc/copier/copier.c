/* copier.c - starts the copier, and talks to it from the main process and the guard. */
#include "proc/copier/copier.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "proc/copier/internal.h"

enum {
    SHELL_FDS = 32, /* a script's copies of a stream, as by `exec {log}>&1`, are below this */
    LARGEST_PIPE_BYTES = 1 << 20 /* the default of fs.pipe-max-size */
};

static bool is_same_stream(int fd, const struct stat *stream) {
    struct stat found;

    return fstat(fd, &found) == 0 && found.st_dev == stream->st_dev &&
           found.st_ino == stream->st_ino;
}

static void close_pair(int ends[2]) {
    for (int i = 0; i < 2; i++) {
        if (ends[i] >= 0)
            close(ends[i]);
        ends[i] = -1;
    }
}

/* ---- the start ---- */

static int socket_option(int fd, int name) {
    int value = 0;

    getsockopt(fd, SOL_SOCKET, name, &value, &(socklen_t){sizeof value});
    return value;
}

static bool open_pipe(int ends[2], int bytes) {
    if (pipe2(ends, O_CLOEXEC) != 0)
        return false;
    fcntl(ends[1], F_SETPIPE_SZ, bytes);
    return true;
}

/* systemd gives the journal's socket 16 MB, and Node.js loses what does not fit when it exits.
 * Without the right to such a socket, a pipe holds more than the largest one that we may have. */
static bool open_input_for_socket(int ends[2]) {
    int bytes = socket_option(STDERR_FILENO, SO_SNDBUF), half = bytes / 2; /* Linux doubles it */
    int granted;

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return false;
    if (setsockopt(ends[1], SOL_SOCKET, SO_SNDBUFFORCE, &half, sizeof half) != 0)
        setsockopt(ends[1], SOL_SOCKET, SO_SNDBUF, &half, sizeof half);
    granted = socket_option(ends[1], SO_SNDBUF);
    if (granted >= 2 * half || granted >= LARGEST_PIPE_BYTES)
        return shutdown(ends[0], SHUT_WR) == 0;
    close_pair(ends);
    return open_pipe(ends, LARGEST_PIPE_BYTES);
}

/* The same users can then open /dev/stderr. A hardened service is killed for any call of fchown(2),
 * so that call is made only where it has an effect. */
static void copy_owner(int input, const struct stat *real) {
    fchmod(input, (real->st_mode & (S_IRWXU | S_IRWXG | S_IRWXO)) | COPIER_MARK);
    if (geteuid() == 0 && (real->st_uid != 0 || real->st_gid != getegid()))
        (void)!fchown(input, real->st_uid, real->st_gid);
}

static bool is_unnamed(int fd) {
    char path[FILE_FD_PATH_BYTES], first;

    file_fd_path(path, fd);
    return readlink(path, &first, 1) == 1 && first != '/';
}

/* Leaves out a stream that is also stdin, as under inetd, a socket for datagrams, and a named FIFO,
 * whose reader may come back. */
static bool open_input(struct copier *copier, int ends[2]) {
    const struct stat *real = &copier->real;

    if (fstat(STDERR_FILENO, &copier->real) != 0 || is_same_stream(STDIN_FILENO, real))
        return false;
    if (S_ISFIFO(real->st_mode)) {
        if (!is_unnamed(STDERR_FILENO) || !open_pipe(ends, fcntl(STDERR_FILENO, F_GETPIPE_SZ)))
            return false;
        copy_owner(ends[1], real);
    } else if (socket_option(STDERR_FILENO, SO_TYPE) != SOCK_STREAM ||
               !open_input_for_socket(ends)) {
        return false;
    } else {
        fchmod(ends[1], S_IRUSR | S_IWUSR | COPIER_MARK);
    }
    return fstat(ends[1], &copier->own) == 0;
}

static pid_t fork_copier(int from, int link, struct copier_shared *shared,
                         const struct title *title) {
    sigset_t all, before;
    pid_t pid;

    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, &before);
    pid = fork();
    if (pid == 0) {
        title_set(title, COPIER_NAME, COPIER_NAME);
        copier_process_main(from, link, shared);
    }
    sigprocmask(SIG_SETMASK, &before, NULL);
    return pid;
}

void copier_start(struct copier *copier, const struct title *title) {
    int input[2] = {-1, -1}, link[2] = {-1, -1};
    pid_t pid = -1;

    if (open_input(copier, input) &&
        socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, link) == 0 &&
        (copier->shared = mmap(NULL, sizeof *copier->shared, PROT_READ | PROT_WRITE,
                               MAP_SHARED | MAP_ANONYMOUS, -1, 0)) != MAP_FAILED)
        pid = fork_copier(input[0], link[0], copier->shared, title);
    if (pid > 0) {
        copier->pid = pid;
        copier->input = input[1];
        copier->link = link[1];
        input[1] = link[1] = -1;
    }
    close_pair(input);
    close_pair(link);
}

/* ---- the redirection ---- */

/* By this variable, a program finds out that its stderr leads to systemd's journal. */
static void update_journal_stream(const struct copier *copier) {
    const char *found = getenv("JOURNAL_STREAM");
    char text[48];

    snprintf(text, sizeof text, "%ju:%ju", (uintmax_t)copier->real.st_dev,
             (uintmax_t)copier->real.st_ino);
    if (!found || strcmp(found, text) != 0)
        return;
    snprintf(text, sizeof text, "%ju:%ju", (uintmax_t)copier->own.st_dev,
             (uintmax_t)copier->own.st_ino);
    setenv("JOURNAL_STREAM", text, 1);
}

/* Returns true if the command inherits `fd` as a copy of stderr. A further descriptor of a socket
 * does not count if the command could read from it. */
static bool is_copy_of_stderr(const struct copier *copier, int fd) {
    struct pollfd end = {.fd = fd, .events = POLLRDHUP};

    if (!is_same_stream(fd, &copier->real) || fcntl(fd, F_GETFD) != 0)
        return false;
    return fd <= STDERR_FILENO || (fcntl(fd, F_GETFL) & O_ACCMODE) == O_WRONLY ||
           (S_ISSOCK(copier->real.st_mode) && poll(&end, 1, 0) == 1);
}

bool copier_redirect(const struct copier *copier) {
    struct pollfd ends[] = {{.fd = STDERR_FILENO}, {.fd = copier->input}};

    if (!copier->pid || poll(ends, 2, 0) != 0) /* the reader or the copier has ended */
        return false;
    for (int fd = STDOUT_FILENO; fd < SHELL_FDS; fd++)
        if (is_copy_of_stderr(copier, fd))
            dup2(copier->input, fd);
    update_journal_stream(copier);
    return true;
}

/* ---- requests ---- */

static void close_input(const struct copier *copier) {
    for (int fd = STDOUT_FILENO; fd < SHELL_FDS; fd++)
        if (fd != copier->input && is_same_stream(fd, &copier->own))
            close(fd);
    close(copier->input);
}

int copier_ask(const struct copier *copier, enum copier_request request) {
    if (request != COPIER_TAIL && !copier->shared->stalled_since_ms)
        copier->shared->stalled_since_ms = clock_now_ms();
    if (request == COPIER_END) {
        close_input(copier);
        shutdown(copier->link, SHUT_WR);
    } else {
        send(copier->link, &(char){(char)request}, 1, MSG_DONTWAIT | MSG_NOSIGNAL);
    }
    return copier->link;
}

/* Skips the answers to earlier requests, for which nobody waits any more. */
bool copier_has_answered(const struct copier *copier, enum copier_request request) {
    ssize_t length;
    char answer;

    while ((length = recv(copier->link, &answer, 1, MSG_DONTWAIT)) == 1)
        if (answer == (char)request)
            return true;
    return length == 0 || errno != EAGAIN;
}

int64_t copier_stalled_since_ms(const struct copier *copier) {
    int64_t since_ms = copier->shared->stalled_since_ms;

    return since_ms ? since_ms : clock_now_ms(); /* the answer is on its way */
}

bool copier_is_behind(const struct copier *copier) {
    return copier->shared->is_behind;
}

char *copier_tail(const struct copier *copier) {
    return copier->shared->tail;
}

void copier_reap(const struct copier *copier) {
    if (copier->shared->has_exited)
        waitpid(copier->pid, NULL, 0);
}
