/* client.h - plays the client of a session, through two sockets. */
#ifndef VLOCK_TESTS_SESSION_CLIENT_H
#define VLOCK_TESTS_SESSION_CLIENT_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "session/dispatch.h"

static int client_fd;

static struct session *client_begin(const struct session_settings *set) {
    struct session *s = session_new(set);
    int fds[2];

    if (!s || socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds) != 0)
        exit(2);
    client_fd = fds[0];
    replies_init(&s->replies, set, fds[1]);
    return s;
}

static void client_write(struct session *s, const char *text, size_t length) {
    if (write(client_fd, text, length) != (ssize_t)length)
        exit(2);
    input_read(&s->input, s->replies.fd, s->set->messages);
}

/* Returns all that the session has written since the last call. The caller frees it. */
static char *client_read(struct session *s) {
    char *text, chunk[4096];
    size_t length;
    FILE *to = open_memstream(&text, &length);
    ssize_t got;

    if (!to)
        exit(2);
    do {
        replies_flush(&s->replies);
        got = read(client_fd, chunk, sizeof chunk);
    } while (got > 0 && fwrite(chunk, (size_t)got, 1, to));
    if (fclose(to) != 0)
        exit(2);
    return text;
}

static void client_end(struct session *s) {
    session_free(s);
    close(client_fd);
}

#endif
