/* pending.h - the commands that the server has not answered yet, in the order of their replies.
 *
 * Each command is answered once, in order. A push answers SUBSCRIBE and SSUBSCRIBE if they succeed
 * (hello_is_subscribe_reply()), an error reply if they fail. All other pushes answer no command. */
#ifndef VLOCK_WIRE_PENDING_H
#define VLOCK_WIRE_PENDING_H

#include <stdbool.h>

/* A command that was sent to the server and is waiting for its reply. */
struct pending_reply {
    const char *command; /* the command's name; must outlive this entry */
    void *owner;         /* the caller's object that sent the command; NULL if there is none */
    unsigned serial;     /* a number by which the owner tells its commands apart */
    bool hello;          /* the command belongs to the login (HELLO or AUTH) */
};

enum { PENDING_FEW = 16 };

struct pending {
    /* Storage for the first entries, so that the commands of a single lock need no allocation. */
    struct pending_reply few[PENDING_FEW];
    struct pending_reply *more; /* heap storage once `few` is too small, or NULL */
    unsigned first, count, room;
};

/* Appends a command to the queue. Returns false if out of memory. */
bool pending_add(struct pending *pending, const struct pending_reply *sent);

/* Removes the oldest command, to which the next reply belongs, and copies it to *out. Returns false
 * if the queue is empty. */
bool pending_pop(struct pending *pending, struct pending_reply *out);

/* Returns the name of the oldest unanswered command, or NULL if the queue is empty. */
const char *pending_peek_command(const struct pending *pending);

/* Removes all commands, and frees the memory. */
void pending_clear(struct pending *pending);

#endif
