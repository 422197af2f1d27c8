/* holder.h - the holder of a lock and its waiters, in words for people.
 *
 * A token of vlock's own form names its process. Any other token belongs to a foreign client, or to
 * a vlock that was given --token: the field `fenced` of struct answer tells which. Tokens are only
 * ever shown shortened. The texts written here may contain control characters. The caller must
 * print them with message.h or error_set(), or through text_printable(), which replace those
 * characters. */
#ifndef VLOCK_LOCK_HOLDER_H
#define VLOCK_LOCK_HOLDER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lock/token.h"
#include "store/store.h"

enum { HOLDER_WHO_BYTES = 320, HOLDER_WHEN_BYTES = 80, HOLDER_BYTES = 640 };

/* Writes the holder phrase, the same in every message, into `text` (`size` bytes):
 *     held by HOST pid PID for SPAN (NOTE), LEFT left
 *     held by 'fc1e...' (no vlock token), never expires
 *     kept by HOST until 14:05:00 (NOTE)      after the command of run --hold-for
 * A lock that is free or reserved, and a key that holds no lock, have sentences of their own. */
void holder_describe(char *text, size_t size, const struct answer *answer);

/* Does the same for a command whose token does not hold the lock. If the lock is free, the text
 * says that it may have expired. */
void holder_describe_instead(char *text, size_t size, const struct answer *answer);

/* Describes how this process lost its lock, as in "the lock was taken over by web1 pid 7 (NOTE)".
 * `answer` is the answer that was LOST. `expired`: the lease had ended when the store was asked. */
void holder_describe_loss(char *text, size_t size, const struct answer *answer, bool expired);

/* Writes the process that `token` names, as in "web1 pid 7", or else the shortened token. `fenced`:
 * the token belongs to a vlock. */
void holder_who(char text[HOLDER_WHO_BYTES], const char *token, bool fenced);

/* If --hold-for keeps the lock although its command has ended, writes "kept by HOST until 14:05:00"
 * and returns true. A time that is not today has its date. */
bool holder_kept(char text[HOLDER_WHO_BYTES], const struct answer *answer);

/* Returns the pid that a token of vlock's own form names. Returns 0 if that process was on this
 * host and has ended: no process has the pid now, or one that started after the token was made. */
long holder_pid(const struct token_holder *holder);

/* Writes an instant of the wall clock in local time, and how long ago it was:
 * "2026-12-01 02:58:38 (3m12s ago)". Writes "an unknown time" if there is no such date. */
void holder_when(char text[HOLDER_WHEN_BYTES], int64_t wall_ms);

/* Writes the time that is left of a lease: "42s left", or "never expires" for TTL_NONE. */
void holder_left(char text[HOLDER_WHEN_BYTES], int64_t ttl_ms);

/* Brings an answer that was given earlier up to date: subtracts the time since then from what was
 * left of the lease. */
void holder_count_down(struct answer *answer);

/* An answer without the unused room of its token, for a caller that keeps thousands. */
struct holder_copy;

/* Returns a copy of `answer`, which the caller frees; NULL without memory. */
struct holder_copy *holder_copy(const struct answer *answer);

/* Writes the answer that was copied to *out, and returns `out`. */
struct answer *holder_restore(const struct holder_copy *copy, struct answer *out);

/* Returns the fence that the holder got; 0: none, because it is no vlock. */
uint64_t holder_fence(const struct answer *answer);

/* Returns when the lock was acquired, in ms of the wall clock. If the store does not know, returns
 * when the holder's token was made; 0 if the token does not tell either. */
int64_t holder_since_ms(const struct answer *answer);

/* Returns true if the value of the key was not written by a vlock. */
bool holder_is_foreign(const struct answer *answer);

#endif
