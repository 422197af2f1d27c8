/* enclosing.h - VLOCK_HELD: the locks held by the `vlock run` commands around this one, at every
 * level of nesting.
 *
 * `NAME=TOKEN,NAME=TOKEN,...`, the outermost lock first, NAME and TOKEN percent-encoded. A lock
 * that is held with one of these tokens does not become free before this process ends, so waiting
 * for it would deadlock.
 *
 * VLOCK_FENCES has the same form, with the fences of one `run -l` in place of the tokens. So has
 * VLOCK_JOB_LOCKS, with the token files of all locks that the steps of a CI job have acquired.
 *
 * A run replaces VLOCK_TOKEN and removes VLOCK_TOKEN_FILE. If a script has set them after `vlock
 * acquire`, the run lists them in VLOCK_OUTER_TOKENS and VLOCK_OUTER_FILES, under the name `*` if
 * they name no lock. No command takes the token to release or to extend from there. An entry may be
 * stale: a token counts only if it holds the lock, and a file only if it has the token. */
#ifndef VLOCK_LOCK_ENCLOSING_H
#define VLOCK_LOCK_ENCLOSING_H

#include <stdbool.h>
#include <stddef.h>

#include "base/outcome.h"
#include "store/store.h"

/* Returns true if VLOCK_HELD has the lock `name` with this token. Of a token that vlock made,
 * another NAME is enough: prefix and NAME may be divided in another way there. */
bool enclosing_has(const char *name, const char *token);

/* Copies the token that VLOCK_HELD has for the lock `name` to `out`, which has room for `bytes`
 * bytes with the NUL. If the lock is listed more than once, the innermost entry counts. Returns
 * false, with `out` unchanged, if there is no entry or no room for the token. */
bool enclosing_token(const char *name, char *out, size_t bytes);

/* Copies the token of the entry number `index`, from 0, among those that VLOCK_HELD has for the
 * lock `name`: a run with --take adds one for each slot. Returns false if there are fewer. */
bool enclosing_token_at(const char *name, unsigned index, char out[TOKEN_MAX_BYTES + 1]);

/* Returns the fence that VLOCK_FENCES has for the lock `name`; 0 if there is none. */
uint64_t enclosing_fence(const char *name);

/* Copies the slots that VLOCK_SLOTS has for the lock `name`, as in "1,3", if `slot` is among them.
 * Otherwise returns false. */
bool enclosing_slots(const char *name, unsigned slot, char *out, size_t bytes);

/* Returns the token file that the variables name for the lock `name`, or NULL. That is
 * VLOCK_TOKEN_FILE, unless VLOCK_JOB_LOCKS has the lock and the script has chosen no token of its
 * own. A path from that list is written to `room`. */
const char *enclosing_token_file(const char *name, char room[TOKEN_MAX_BYTES + 1]);

/* Copies the token that a script outside a run around us has for the lock `name`. Returns false,
 * with `out` unchanged, if there is none. */
bool enclosing_outer_token(const char *name, char out[TOKEN_MAX_BYTES + 1]);

/* Returns the token file of such a script, or of the CI job, in `room`; or NULL. */
const char *enclosing_outer_file(const char *name, char room[TOKEN_MAX_BYTES + 1]);

/* Writes the NAME of the innermost lock. Returns false if there is none. */
bool enclosing_innermost(char name[NAME_MAX_BYTES + 1]);

/* Returns true if VLOCK_TOKEN is not for the lock `name`: VLOCK_NAME is another, and VLOCK_HELD
 * does not list `name` with this very token. */
bool enclosing_is_of_another(const char *name);

/* Tokens that the shell around this command may hold. No `vlock run` put them into VLOCK_HELD: the
 * shell acquired these locks with `vlock acquire`. */
struct enclosing_shell {
    char token[TOKEN_MAX_BYTES + 1];       /* VLOCK_TOKEN, if it is for this lock; else empty */
    char file_token[TOKEN_MAX_BYTES + 1];  /* the token in the file VLOCK_TOKEN_FILE; else empty */
    char old_token[TOKEN_MAX_BYTES + 1];   /* that in the file which acquire replaces; else empty */
    char outer_token[TOKEN_MAX_BYTES + 1]; /* enclosing_outer_token(); else empty */
    bool can_reenter;                      /* this command has the option --reenter */
    bool is_acquire;                       /* ... or is `vlock acquire` */
};

/* Returns true if `token` is one of these. */
bool enclosing_shell_has(const struct enclosing_shell *shell, const char *token);

/* Returns why waiting for the lock `name`, which is held with `token`, would deadlock, and what to
 * do; NULL if the wait can end. It deadlocks if a command around this one holds the lock, or the
 * shell that waits for this command. If `shell` is NULL, only commands are checked. */
const char *enclosing_reason(const char *name, const char *token,
                             const struct enclosing_shell *shell);

/* Returns FAILED/78 if VLOCK_HELD is set and malformed. */
enum outcome enclosing_check(struct error *why);

/* Add the lock to VLOCK_HELD, or to a `variable` such as VLOCK_FENCES, in this process. Return
 * FAILED/71 if there is no memory. */
enum outcome enclosing_add(const char *name, const char *token, struct error *why);
enum outcome enclosing_add_slots(const char *name, const char *slots, struct error *why);
enum outcome enclosing_add_number(const char *variable, const char *name, uint64_t number,
                                  struct error *why);

/* Adds to VLOCK_OUTER_TOKENS and VLOCK_OUTER_FILES. `name` and `path` may be NULL. FAILED/71. */
enum outcome enclosing_add_outer(const char *name, const char *token, const char *path,
                                 struct error *why);

#endif
