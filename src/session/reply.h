/* reply.h - formats answers and events, and buffers them until the client reads. They keep their
 * order, and no function blocks. */
#ifndef VLOCK_SESSION_REPLY_H
#define VLOCK_SESSION_REPLY_H

#include "lock/lock.h"
#include "lock/report.h"
#include "session/session.h"

enum {
    ID_MAX_BYTES = 64,           /* maximum length of a request's ID */
    MAX_PENDING_OUTPUT = 1 << 20 /* with this many bytes of unwritten output, stop reading stdin */
};

/* An answer, or an event. */
struct reply {
    int status;
    const char *word;
    uint64_t fence;              /* the fencing number, or 0 to omit it */
    int64_t ttl_ms;              /* the TTL, or 0 to omit it; TTL_NONE if the lock never expires */
    const char *handle;          /* the client's name for the lock, or NULL to omit it */
    const char *name;            /* the lock's name, printed only with --json; may be NULL */
    const char *message;         /* a sentence for people, or NULL to omit it */
    const char *reason;          /* the machine-readable reason in a `lost` event */
    const struct lock *acquired; /* the acquired lock, whose token, limit and slot are reported */
    const struct answer *holder; /* the current holder, for `busy`, `waiting` and `held` */
    /* For a `status` request: the lock's full state, and the key and the store request with which
     * it was read. */
    const struct answer *lock;
    const char *key;
    const struct request *peek;
    const struct details *details;
};

/* The replies that the client has not read yet. */
struct replies {
    const struct session_settings *set;
    char *bytes; /* those from `at` on are not written yet */
    size_t at, length, capacity;
    int fd;
    bool gone;       /* nothing more can be written */
    int write_errno; /* errno of a failed write; 0 if the reader just closed its end */
    bool no_memory;  /* a reply was lost */
};

/* `fd` must not block. replies_close() closes it, unless it is stdout. */
void replies_init(struct replies *r, const struct session_settings *set, int fd);
void replies_on_reader_gone(struct replies *r);
void replies_close(struct replies *r);

/* With --json, writes the `ready` event. It means that the options are valid, not that the store
 * was reached. */
void replies_add_ready(struct replies *r);

/* Appends the answer to the request `id` to the output buffer, or an event if `id` is NULL. */
void replies_add(struct replies *r, const char *id, const struct reply *reply);

/* Returns the human-readable message for a failure word such as "lost"; NULL for any other word. */

/* replies_flush() writes as much buffered output as `fd` accepts without blocking.
 * replies_pending() returns the number of bytes that are still buffered. */
void replies_flush(struct replies *r);
size_t replies_pending(const struct replies *r);

#endif
