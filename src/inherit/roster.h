/* roster.h - the bytes on which the steps of one token register (steps.h).
 *
 * They are bytes of the user's private directory, at an offset that is derived from the lock and
 * the token. So it does not matter how a process has got the token, and nothing is written or left
 * to remove. A process that has a token file locks the same bytes of that file too, which reaches a
 * step under sudo or in a container. A file on a network file system is left out, because there
 * these locks conflict with the flock of tokenfile.h. /proc/locks shows the offsets to every user:
 * they are 35 bits of a hash.
 *
 * A token that the user chose may serve several grants: in two stores, or one after the other. So
 * its steps register twice, with the store and with the fence. A release frees whichever grant has
 * the token in its store, and may not know the fence. A keeper frees only its own grant. */
#ifndef VLOCK_INHERIT_ROSTER_H
#define VLOCK_INHERIT_ROSTER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "store/store.h"

/* A roster has two ranges of STEP_ID_LIMIT bytes, with one byte in each for every nested run. A run
 * locks its byte in the range at ROSTER_RUNS while it is running. A releasing process locks bytes
 * in the range at ROSTER_ENDS to ask runs to stop. */
#define STEP_ID_LIMIT ((off_t)1 << 26)
#define ROSTER_RUNS   ((off_t)0)
#define ROSTER_ENDS   STEP_ID_LIMIT

enum { ROSTER_TOKEN_FILE = STORE_PRIVATE_DIRECTORIES, ROSTER_FILES };

/* Where the steps of one token, or the scripts under one run, register. */
struct roster {
    int files[ROSTER_FILES]; /* the private directories, then the token file; -1 if not open */
    off_t bases[2];          /* the offsets of its bytes in each file; both may be the same */
    bool is_borrowed;        /* see roster_borrow() */
};

#define ROSTER_CLOSED               \
    {                               \
        .files = { -1, -1, -1, -1 } \
    }
_Static_assert(ROSTER_FILES == 4, "ROSTER_CLOSED lists each file");

/* Identifies the roster of a token. `store` and `fence` count only for a token that the user
 * chose. */
struct roster_key {
    const char *prefix, *name, *token;
    const char *store; /* the store's display URL; NULL: only the grant with this fence */
    uint64_t fence;    /* 0: not known */
};

/* Sets the roster's offsets from `key`, and opens its files unless they are open already. `path` is
 * a token file that may have the token, or NULL. */
void roster_open(struct roster *roster, const struct roster_key *key, const char *path);

/* Returns false if there is neither a private directory nor a token file. The functions on such a
 * roster find no step. */
bool roster_is_open(const struct roster *roster);

/* Returns a roster to pass to roster_open(). All such rosters share the descriptors of the private
 * directories, which stay open, so that a process can release thousands of locks at once. */
struct roster roster_borrow(void);

/* Returns a roster that lies at offset 0 of the open `file`, which may be -1. */
struct roster roster_on_file(int file);

/* Closes the files, which lets new steps begin again. */
void roster_close(struct roster *roster);

/* Takes a read lock on these bytes in each of the roster's files. Returns false if that has worked
 * in none. */
bool roster_lock(const struct roster *roster, off_t from, off_t bytes);

void roster_unlock(const struct roster *roster, off_t from, off_t bytes);

/* Returns true if another open file description has locked one of these bytes. */
bool roster_is_locked(const struct roster *roster, off_t from, off_t bytes);

#endif
