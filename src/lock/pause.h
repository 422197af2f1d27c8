/* pause.h - a pause: a grant that no process holds, and that only keeps others out.
 *
 * To a store and to redis-py, a pause is an exclusive lock with a TTL. It
 * differs from a job only in its token, which has a PID that no process can have. So no --note can
 * make a job look like a pause. These two PIDs and the note "paused by USER[: WHY]" are a stored
 * format, and so is what pause_encode_options_in_token() writes.
 *
 * A pause is never acquired. A holder turns its grant into one: see `pause` in store/job.h. */
#ifndef VLOCK_LOCK_PAUSE_H
#define VLOCK_LOCK_PAUSE_H

#include <stdbool.h>
#include <stdint.h>

#include "lock/token.h"
#include "store/pause_mark.h"
#include "store/store.h"

enum pause_cause {
    PAUSE_NONE = 0,
    PAUSE_CHOSEN = STORE_PAUSE_PID,   /* by `vlock pause` */
    PAUSE_FAILURE = STORE_FAILURE_PID /* by a failed job, or `release --pause` */
};

struct pause {
    char user[NOTE_MAX_BYTES + 1], host[TOKEN_HOST_BYTES];
    char reason[NOTE_MAX_BYTES + 1]; /* may be empty */
    bool is_matched;                 /* the pause was created by `vlock pause --match` */
};

/* Returns true if a token with this PID is that of a pause. */
static inline bool pause_is_reserved_pid(long pid) {
    return pid == PAUSE_CHOSEN || pid == PAUSE_FAILURE;
}

/* Makes the token of a pause by this user and host. Truncates `reason` to fit. Returns FAILED/71 if
 * the kernel gives no random bits. */
enum outcome pause_make_token(char token[TOKEN_MAX_BYTES + 1], enum pause_cause cause,
                              const char *reason, struct error *why);

/* Returns how many bytes of a reason fit. */
size_t pause_max_reason_bytes(void);

/* For --pause-unless-done: makes the token of the pause that begins if the holder, whose token is
 * `holder_token`, never reports how its job ended. Fails as pause_make_token() does. */
enum outcome pause_make_token_for_unfinished_job(char token[TOKEN_MAX_BYTES + 1],
                                                 const char *holder_token, struct error *why);

/* Returns true if pause_make_token_for_unfinished_job() made the token. */
bool pause_is_unfinished(const char *token);

/* Returns true if `answer` shows such a pause, and no grant has come after the one with `fence`, so
 * that the pause is the one which that grant has left. A `fence` of 0 means that it is not known.
 */
bool pause_is_left_by_grant(const struct answer *answer, uint64_t fence);

/* Returns the cause of the pause with this token, or PAUSE_NONE if it is no pause. Fills in *out,
 * which may be NULL. */
enum pause_cause pause_read(const char *token, struct pause *out);

/* Makes the token that holds a lock after a resume, for the `hold_ms` that remain of its
 * --hold-for. The lock was granted `age_ms` ago. Fails as pause_make_token() does. */
enum outcome pause_make_token_after_resume(char token[TOKEN_MAX_BYTES + 1], int64_t hold_ms,
                                           int64_t age_ms, struct error *why);

/* Returns the word for JSON and metrics. */
const char *pause_cause_name(enum pause_cause cause);

/* Returns true if this user has chosen the pause. Behind sudo, SUDO_USER must be the same, too. */
bool pause_is_own(const char *token);

#endif
