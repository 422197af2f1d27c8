/* process.c - the code that runs in the copier. It never blocks on its reader, because it must be
 * able to answer COPIER_TAIL. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/exits.h"
#include "base/file.h"
#include "base/output.h"
#include "proc/copier/internal.h"

enum {
    SHIFT_BYTES = 8 * TAIL_BYTES, /* the buffer drops all but its tail when it has this much */
    SOCKET_PIECE_BYTES = 32768,   /* a Unix socket takes this much in one piece */
    WATCH_MS = 200,               /* how often to look for the progress of a slow reader */
    /* Less is not worth tee(2). That call also fills a whole page of the reader's pipe with each
     * short write, so a pipe that is read only after the run would be full too early. */
    BULK_BYTES = 4 * PIPE_BUF
};

struct copy {
    int from, to, link; /* -1 once closed */
    bool is_socket;     /* `to` is a socket; otherwise it is a pipe, and so is `from` */
    bool is_full;       /* `to` had no room for the input, which is still in `from` */
    int awaited;        /* COPIER_DELIVERY or COPIER_END until it is answered; or 0 */
    int unread;         /* what `to` held when we last looked */
    struct copier_shared *shared;
    /* The buffer has `room` bytes. Those before `sent` were passed on, and those up to `end` are
     * still to be. */
    char *bytes;
    size_t sent, end, room;
};

static void close_fd(int *fd) {
    if (*fd >= 0)
        close(*fd);
    *fd = -1;
}

/* ---- the input ---- */

static size_t count_input(const struct copy *c) {
    int bytes = 0;

    return ioctl(c->from, FIONREAD, &bytes) == 0 && bytes > 0 ? (size_t)bytes : 0;
}

/* Makes room for `wanted` more bytes, and returns how many of them fit. */
static size_t make_room(struct copy *c, size_t wanted) {
    char *larger;

    if (c->sent == c->end && c->end >= SHIFT_BYTES) {
        memmove(c->bytes, c->bytes + c->end - TAIL_BYTES, TAIL_BYTES);
        c->sent = c->end = TAIL_BYTES;
    }
    if (c->room - c->end < wanted && (larger = realloc(c->bytes, c->end + wanted + SHIFT_BYTES))) {
        c->bytes = larger;
        c->room = c->end + wanted + SHIFT_BYTES;
    }
    if (!c->bytes)
        _exit(EXIT_SYSTEM);
    return c->room - c->end < wanted ? c->room - c->end : wanted;
}

static void read_input(struct copy *c, size_t wanted) {
    size_t fitting = make_room(c, wanted);
    ssize_t length;

    c->is_full = false;
    if (c->from < 0 || !fitting)
        return;
    length = read(c->from, c->bytes + c->end, fitting);
    if (length > 0)
        c->end += (size_t)length;
    else if (length == 0 || errno != EAGAIN)
        close_fd(&c->from);
}

/* Reads all that has been written, and no more, so that the buffer ends with a whole write. */
static void read_all_input(struct copy *c) {
    if (!count_input(c))
        read_input(c, 1); /* finds the end of the input */
    read_input(c, count_input(c));
}

/* Takes new input, when the buffer has been passed on. Between two pipes, much input goes by
 * tee(2), which saves a copy and many writes. It passes on whole pages, and a write of up to
 * PIPE_BUF bytes lies within one page, so no other writer gets into that write. */
static void take_input(struct copy *c) {
    size_t bytes = count_input(c);
    ssize_t passed;

    if (c->is_socket || bytes < BULK_BYTES || make_room(c, bytes) < bytes) {
        read_all_input(c);
        return;
    }
    passed = tee(c->from, c->to, bytes, SPLICE_F_NONBLOCK);
    c->is_full = passed < 0 && errno == EAGAIN;
    if (passed > 0) {
        read_input(c, (size_t)passed);
        c->sent = c->end;
    } else if (!c->is_full) {
        read_all_input(c);
    }
}

/* ---- the output ---- */

/* Closes the input, so that the command's next write fails as it would without us. */
static void lose_reader(struct copy *c) {
    read_all_input(c);
    close_fd(&c->from);
    close_fd(&c->to);
    c->sent = c->end;
}

/* Returns the length of the next write: whole lines, and no more than the stream takes in one
 * piece, so that no other writer gets into a line. A longer line has a write of its own, which
 * stays whole if the reader has room. */
static size_t next_write_length(const struct copy *c) {
    size_t length = c->end - c->sent, most = c->is_socket ? SOCKET_PIECE_BYTES : PIPE_BUF;
    const char *bytes = c->bytes + c->sent, *last;

    if (length <= most)
        return length;
    last = memrchr(bytes, '\n', most);
    if (!last)
        last = memchr(bytes, '\n', length);
    return last ? (size_t)(last + 1 - bytes) : length;
}

/* Like output_write_some(), but does not split a write to a pipe that we could reopen. */
static ssize_t write_some(const struct copy *c) {
    const char *bytes = c->bytes + c->sent;
    ssize_t written;

    if (c->to == STDERR_FILENO)
        return output_write_some(c->to, bytes, next_write_length(c));
    written = write(c->to, bytes, next_write_length(c));
    return written < 0 && errno == EAGAIN ? 0 : written;
}

static void write_buffer(struct copy *c) {
    while (c->sent < c->end) {
        ssize_t written = write_some(c);

        if (written < 0)
            lose_reader(c);
        if (written <= 0)
            return;
        c->sent += (size_t)written;
    }
}

/* poll(2) reports a pipe only once a whole page is free, and a socket once it is nearly empty. A
 * slow reader needs minutes for that, so this looks at how much the stream holds. */
static void note_progress(struct copy *c, bool has_written) {
    int unread = 0;

    ioctl(c->to, c->is_socket ? TIOCOUTQ : FIONREAD, &unread);
    if (has_written || (c->shared->is_behind && unread != c->unread))
        c->shared->stalled_since_ms = clock_now_ms();
    c->unread = unread;
    c->shared->is_behind = true;
}

/* ---- requests ---- */

static void answer(const struct copy *c, char request) {
    send(c->link, &request, 1, MSG_DONTWAIT | MSG_NOSIGNAL);
}

static void share_tail(const struct copy *c) {
    char *to = c->shared->tail;

    for (size_t i = c->end > TAIL_BYTES ? c->end - TAIL_BYTES : 0; i < c->end; i++)
        if (c->bytes[i])
            *to++ = c->bytes[i];
    *to = '\0';
}

static void take_request(struct copy *c) {
    char request;

    if (recv(c->link, &request, 1, 0) != 1)
        request = COPIER_END;
    read_all_input(c);
    if (request == COPIER_TAIL) {
        share_tail(c);
        answer(c, request);
        return;
    }
    c->awaited = (unsigned char)request;
    if (!c->shared->stalled_since_ms) /* end_wait() has crossed with this request */
        c->shared->stalled_since_ms = clock_now_ms();
}

/* Answers the request that has waited until the buffer was passed on. */
static void end_wait(struct copy *c) {
    if (c->awaited == COPIER_DELIVERY) {
        answer(c, COPIER_DELIVERY);
        c->shared->stalled_since_ms = 0;
    } else {
        read_all_input(c); /* finds the end of the input, unless a daemon has it */
        c->shared->has_exited = c->from < 0 && c->sent == c->end;
        close_fd(&c->link);
    }
    c->awaited = 0;
}

/* ---- the loop ---- */

/* Reads new input only once the buffer is passed on, so that a slow reader holds up the command. */
static void wait_and_copy(struct copy *c) {
    enum { FROM, TO, LINK, FDS };
    bool is_behind = c->sent < c->end || c->is_full;
    struct pollfd fds[FDS] = {[FROM] = {.fd = is_behind ? -1 : c->from, .events = POLLIN},
                              [TO] = {.fd = c->to, .events = is_behind ? POLLOUT : 0},
                              [LINK] = {.fd = c->awaited == COPIER_END ? -1 : c->link,
                                        .events = POLLIN}};
    size_t sent;

    poll(fds, FDS, c->awaited ? WATCH_MS : -1);
    if (fds[TO].revents & (POLLERR | POLLHUP))
        lose_reader(c);
    else if (fds[FROM].revents || (fds[TO].revents && c->is_full))
        take_input(c);
    if (fds[LINK].revents)
        take_request(c);
    sent = c->sent;
    write_buffer(c);
    if (c->awaited && c->sent == c->end)
        end_wait(c);
    else if (c->awaited)
        note_progress(c, c->sent > sent);
}

void copier_process_main(int from, int link, struct copier_shared *shared) {
    struct copy c = {.from = from, .link = link, .shared = shared};
    struct stat stream;

    setsid();
    file_close_fds_except((int[]){from, link}, 2);
    (void)!chdir("/"); /* a daemon may keep us for months */
    fcntl(from, F_SETFL, O_NONBLOCK);
    c.to = output_reopen_nonblocking(STDERR_FILENO);
    /* Only now: with a pipe as its stdin, the copier would look like a filter to an outer run. */
    close(STDIN_FILENO);
    close(STDOUT_FILENO);
    c.is_socket = fstat(c.to, &stream) == 0 && S_ISSOCK(stream.st_mode);
    while (c.from >= 0 || c.link >= 0 || c.sent < c.end)
        wait_and_copy(&c);
    _exit(EXIT_DONE);
}
