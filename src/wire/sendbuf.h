/* sendbuf.h - the buffer of RESP-encoded commands that wait to be sent.
 *
 * The commands are zeroed once they are sent, as one of them may hold a password. The memory is
 * kept for the next command. */
#ifndef VLOCK_WIRE_SENDBUF_H
#define VLOCK_WIRE_SENDBUF_H

#include <stdbool.h>
#include <stddef.h>

struct sendbuf {
    char *bytes;
    size_t at, length; /* still to be sent: from `at` to `length` */
    size_t room;       /* size of `bytes` */
};

/* Appends a command of `argc` words with their lengths in bytes. Returns false if out of memory. */
bool sendbuf_add(struct sendbuf *sendbuf, unsigned argc, const char **argv, const size_t *lengths);

/* Returns true if there is nothing left to send. */
bool sendbuf_is_empty(const struct sendbuf *sendbuf);

/* Marks the next `count` bytes as sent. */
void sendbuf_mark_sent(struct sendbuf *sendbuf, size_t count);

/* Empties the buffer, including unsent commands, and zeroes its content. */
void sendbuf_clear(struct sendbuf *sendbuf);

/* Zeroes the buffer's content, and frees its memory. */
void sendbuf_free(struct sendbuf *sendbuf);

#endif
