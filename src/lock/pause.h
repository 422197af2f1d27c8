/* pause.h - a pause: a grant that no process holds, and that only keeps others out.
 *
 * To a store, to an older vlock and to redis-py it is an exclusive lock with a TTL. Only its token
 * tells it from a job, by a PID that no process can have. So no --note can make a job look like a
 * pause. These two PIDs and the note "paused by USER[: WHY]" are a stored format, and so is what
 * pause_mark() writes.
 *
 * A pause is never acquired. A holder turns its grant into one: see `pause` in store/job.h. */
#ifndef VLOCK_LOCK_PAUSE_H
#define VLOCK_LOCK_PAUSE_H

#include <stdbool.h>
#include <stdint.h>

#include "lock/token.h"
#include "store/pause_mark.h"

enum pause_cause {
    PAUSE_NONE = 0,
    PAUSE_CHOSEN = STORE_PAUSE_PID,   /* by `vlock pause` */
    PAUSE_FAILURE = STORE_FAILURE_PID /* by a failed job, or `release --pause` */
};

struct pause {
    char user[NOTE_MAX_BYTES + 1], host[TOKEN_HOST_BYTES];
    char reason[NOTE_MAX_BYTES + 1]; /* may be empty */
    bool is_matched;                 /* `pause --match` has made it */
};

/* Returns true if a token with this PID is that of a pause. */
static inline bool pause_has_pid(long pid) {
    return pid == PAUSE_CHOSEN || pid == PAUSE_FAILURE;
}

/* Makes the token of a pause by this user and host. Cuts `reason` to fit. FAILED/71. */
enum outcome pause_make(char token[TOKEN_MAX_BYTES + 1], enum pause_cause cause, const char *reason,
                        struct error *why);

/* Returns how many bytes of a reason fit. */
size_t pause_reason_room(void);

/* Makes the token of the pause that the store leaves if the holder of the token `of` never reports
 * how its job has ended (--pause-unless-done). FAILED/71. */
enum outcome pause_make_unfinished(char token[TOKEN_MAX_BYTES + 1], const char *of,
                                   struct error *why);

/* Returns true if that function has made the token. */
bool pause_is_unfinished(const char *token);

/* Returns why the lock with this token is paused, and fills in *out, which may be NULL. */
enum pause_cause pause_read(const char *token, struct pause *out);

/* Makes the token for the `hold_ms` that are left of a --hold-for after a resume. The lock was
 * granted `age_ms` ago. FAILED/71. */
enum outcome pause_make_hold(char token[TOKEN_MAX_BYTES + 1], int64_t hold_ms, int64_t age_ms,
                             struct error *why);

/* Returns the word for JSON and metrics. */
const char *pause_cause_name(enum pause_cause cause);

#endif
