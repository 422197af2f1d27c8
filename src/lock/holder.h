/* holder.h - describes the holder of a lock and its waiters for people.
 *
 * A token of vlock's own form names its process. Any other token belongs to a foreign client, or to
 * a vlock that was given --token: grant.fenced in struct answer tells which. Tokens are only ever
 * shown shortened. The texts written here may contain control characters. The caller must print
 * them with message.h or error_set(), or through text_printable(), which replace those
 * characters. */
#ifndef VLOCK_LOCK_HOLDER_H
#define VLOCK_LOCK_HOLDER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/packed.h"
#include "lock/note.h"
#include "lock/token.h"
#include "store/store.h"

#define HOLDER_UNNAMED "a vlock with --token"
#define HOLDER_EXPIRES ", expires in "

enum { HOLDER_WHO_BYTES = 320, HOLDER_WHEN_BYTES = 96, HOLDER_BYTES = 832 };
enum { HOLDER_NOTE_BYTES = NOTE_WITH_USER_BYTES + sizeof " ()" };

/* Writes the holder phrase, the same in every message, into `text` (`size` bytes):
 *     held by HOST pid PID for SPAN (NOTE), EXPIRY
 *     held by 'fc1e...' (no vlock token), never expires
 *     kept by HOST until 14:05:00 (NOTE)      after the command of run --hold-for
 *     paused by USER on HOST until 14:05:00 (WHY)
 *     held shared by HOST pid PID for SPAN (NOTE), EXPIRY
 *     held in slot 1 of 3 by HOST pid PID for SPAN (NOTE), EXPIRY
 *     all 3 slots are taken, by HOST pid PID for SPAN (NOTE) and 2 more, EXPIRY
 *     held by 4 that share it: HOST pid PID for SPAN (NOTE) and 3 more, EXPIRY
 *     held by HOST pid PID (NOTE) (being stopped), EXPIRY
 * NOTE begins with the user, if the store knows the user: see note_with_user().
 * EXPIRY is "expires in 59s unless renewed": "59s left" would read as the time that the job needs.
 * A lock that is free or reserved, and a key that holds no lock, have sentences of their own. */
void holder_describe(char *text, size_t size, const struct answer *answer);

/* If the lock is paused, writes "paused by USER on HOST until ..." and returns true. `zone`: add
 * the time zone. */
bool holder_format_pause(char text[HOLDER_BYTES], const struct answer *answer, bool zone);

/* Takes the answer to a request that created a pause, and returns what could end it early, or
 * NULL. */
const char *holder_pause_caveat(const struct answer *answer);

/* Returns true if `answer` refused a client with this `limit` although the shared lock has room for
 * it. The cause is then an earlier waiter or a grace period. */
bool holder_has_room(const struct answer *answer, unsigned limit);

/* Returns true if a client with this `limit` was refused only because of a grace period: the time
 * after a server restart or data loss in which no lock is granted. */
bool holder_grace_blocks(const struct answer *answer, unsigned limit);

/* Writes "a grace period until 14:05:00, 3m12s left", and returns `text`. A grace period is the
 * time after a server restart or data loss in which no lock is granted. */
const char *holder_format_server_grace_period(char text[HOLDER_WHO_BYTES],
                                              const struct answer *answer, bool zone);

/* Returns a sentence that explains why the server grants no lock for now: it has just started, or
 * it may have lost a holder. */
const char *holder_grace_reason(const struct answer *answer);

/* Describes the holder, as holder_describe() does, for a client with this `limit` that was refused.
 * Also mentions a grace period or, if holder_has_room(), the earlier waiter `first` (NULL if not
 * known). */
void holder_describe_refusal(char *text, size_t size, const struct answer *answer, unsigned limit,
                             const struct waiter *first);

/* Writes "removed from the queue by USER on HOST". `by` is the operator's name. */
void holder_describe_removal(char *text, size_t size, const char *by);

/* Describes one holder of a shared lock or semaphore: "HOST pid PID for SPAN (NOTE), slot 2 of 3,
 * LEFT left, fence N". */
void holder_describe_share(char *text, size_t size, const struct holding *share);

/* Describes the holder, as holder_describe() does, for a command whose token does not hold the
 * lock. `has_lapsed`: that token was the last holder, and nobody has released the lock. On a
 * server, an evicted lock looks like one that has expired. */
void holder_describe_not_owned(char *text, size_t size, const struct answer *answer,
                               bool has_lapsed, bool on_server);

/* Describes how this process lost its lock, as in "the lock was taken over by web1 pid 7 (NOTE)".
 * `answer` is the store's reply that reported the loss. `expired`: the lease had ended when the
 * store was asked. */
void holder_describe_loss(char *text, size_t size, const struct answer *answer, bool expired);

/* Writes the process that `token` names, as in "web1 pid 7", or else the shortened token. `fenced`:
 * the token belongs to a vlock. */
void holder_format_process(char text[HOLDER_WHO_BYTES], const char *token, bool fenced);

/* Both describe the client with this token: as "USER: NOTE", and as " (USER: NOTE)". They leave out
 * what is not known, and return `text`. */
const char *holder_user_and_note(char text[NOTE_WITH_USER_BYTES], const char *token,
                                 const char *user);
const char *holder_format_note(char text[HOLDER_NOTE_BYTES], const char *token, const char *user);

/* Returns when `waiter` began to wait, in ms of the wall clock. */
int64_t holder_waiting_since_ms(const struct waiter *waiter);

/* Writes the process identified by `name` ("Names" in store.h), as in "web1 pid 7 (NOTE)". */
void holder_format_name(char *text, size_t size, const char *name);

/* If --hold-for keeps the lock although its command has ended, writes "kept by HOST until 14:05:00"
 * and returns true. A time that is not today has its date. If `zone` is true, the time zone's
 * abbreviation follows the time. Returns false, and writes nothing, for any other holder. */
bool holder_format_kept(char text[HOLDER_WHO_BYTES], const struct answer *answer, bool zone);

/* Returns holder->pid, or 0 if that process ran on this host and has exited. It has exited if the
 * pid does not exist, or was reused by a process that started after the token was created. */
long holder_live_pid(const struct token_holder *holder);

/* Returns the PID in `token` if the token has our host name and that process lives, else 0. */
long holder_local_pid(const char *token);

/* Returns the PID in `token` if it fits one of our ancestors other than `own_pid`, else 0. That is
 * no proof: a process in another container can have the same host name and PID. */
long holder_ancestor_pid(const char *token, long own_pid);

/* Writes an instant of the wall clock in local time: "2026-12-01 02:58:38", with `zone` also
 * " CET". If there is no such date, writes "an unknown time" and returns false. */
bool holder_format_date(char text[HOLDER_WHEN_BYTES], int64_t wall_ms, bool zone);

/* Both write the date and how long ago it was: "2026-12-01 02:58:38 (3m12s ago)".
 * holder_format_when() omits the time zone. */
void holder_format_past(char text[HOLDER_WHEN_BYTES], int64_t wall_ms, bool zone);
void holder_format_when(char text[HOLDER_WHEN_BYTES], int64_t wall_ms);

/* Writes the time that is left of a lease: "42s left", or "never expires" for TTL_NONE. */
void holder_format_ttl(char text[HOLDER_WHEN_BYTES], int64_t ttl_ms);

/* Like holder_format_ttl(), but if `lives` is set (the holder keeps the lock as long as it is
 * alive), writes that the lock is held until its vlock process ends. For a session or a keeper,
 * that is not the process named in the token. */
void holder_format_expiry(char text[HOLDER_WHEN_BYTES], int64_t ttl_ms, bool lives);

/* Returns true if the lease has expired, but the lock stays held because its process is alive. */
bool holder_is_overdue(const struct answer *answer);

/* Returns the name of the holder that is being stopped, if it is known; else the holder's token. */
const char *holder_display_token(const struct answer *answer);

/* Brings an answer that was given earlier up to date: subtracts the time since then from what was
 * left of the lease and of the grace period. */
void holder_subtract_elapsed_time(struct answer *answer);

/* Returns a compact copy of `answer`, which the caller frees; NULL if out of memory. */
struct packed *holder_pack(const struct answer *answer);

/* Expands a copy from holder_pack() into *out, and returns `out`. */
struct answer *holder_unpack(const struct packed *packed, struct answer *out);

/* Returns true if the lock is currently held in shared mode or as a semaphore, even if by only one
 * holder. */
bool holder_is_group(const struct answer *answer);

/* Returns true if this holder is being stopped: `vlock stop` has replaced its token with a
 * placeholder (the stop marker), which keeps the lock until the holder's command has exited. */
bool holder_is_stopping(const struct holding *share);

/* Overwrites *answer so that it describes `share`, one holder of a shared lock or semaphore, as if
 * it held an exclusive lock. */
void holder_from_share(struct answer *answer, const struct holding *share);

/* Returns the holder's fencing token; 0 if the holder is not a vlock. */
uint64_t holder_fence(const struct answer *answer);

/* Returns when the lock was acquired, in ms of the wall clock. If the store does not know, returns
 * when the holder's token was made; 0 if the token does not tell either. */
int64_t holder_since_ms(const struct answer *answer);

/* Returns true if the lock's holder is, or may be, a client other than vlock. We cannot tell if the
 * key is marked as a shared lock, but the server has lost the list of its holders. */
bool holder_is_foreign(const struct answer *answer);

#endif
