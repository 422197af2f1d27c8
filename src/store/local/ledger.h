/* ledger.h - what must outlast the file of a lock: the successes of --once, and the serial.
 *
 * Any vlock may remove the lock's file when the lock is free. So a lock with either has a second
 * file, `.once-` and a hash of the key. If another key has that name, a second hash is added. The
 * ledger also has a copy of the journal, with which a new file of the lock begins.
 *
 *     front   checksum (of the rest), magic, when the last success began, until when the file is
 *             to stay (wall clock, fixed size, native byte order), the key's length; the key
 *     back    checksum (of the rest), magic, numbers, the journal
 *     plan    checksum (of the rest), magic, when the success began that it is about, numbers, WHEN
 *
 * 0.3.0 leaves the plan as it is. 0.2.0 reads and overwrites only the front, and removes the file
 * after the time that the front names. Earlier releases leave a name alone if it begins with a dot.
 *
 * The lock's flock puts the readers and writers of one key in order. The file has a flock of its
 * own, which is taken to write or remove it. So nothing is written to a file that is being removed.
 * A file that is damaged tells nothing, and a writer replaces it. Only a new file is synced, so a
 * power failure may take the last change with it. */
#ifndef VLOCK_STORE_LOCAL_LEDGER_H
#define VLOCK_STORE_LOCAL_LEDGER_H

#include <stdbool.h>
#include <stdint.h>

#include "base/outcome.h"
#include "store/local/directory.h"
#include "store/local/record.h"

#define LEDGER_BEGINS ".once-"

struct ledger {
    bool exists;     /* else all is zero */
    int64_t used_ms; /* when the lock was last used, as far as the ledger knows (wall clock) */
    struct success success;
    bool has_serial;
    uint64_t serial;
    uint64_t grants; /* as in struct record */
    char journal[JOURNAL_BYTES];
};

/* FAILED/77 or FAILED/71 if there is a file that cannot be read. `why` may be NULL. */
enum outcome ledger_read(const struct directory *dir, const char *key, struct ledger *out,
                         struct error *why);

/* Writes the ledger of the lock that has this record, with a copy of its journal. Makes no new file
 * where the disk is nearly full: the locks need that room. Returns false with errno. */
bool ledger_write(const struct directory *dir, const struct record *record, struct ledger *ledger);

/* Gives the copy of the journal to a record that has none and was never granted. */
void ledger_restore(const struct ledger *ledger, struct record *record);

/* Removes the ledger of `key`, if there is one. Returns false with errno. */
bool ledger_forget(const struct directory *dir, const char *key);

/* Reads the file `name`, and tells its key. Returns false if it is no ledger. */
bool ledger_read_file(const struct directory *dir, const char *name, char key[KEY_MAX_BYTES + 1],
                      struct ledger *out);

/* Returns true if a run may still be declined because of the ledger: it has a success that holds
 * back a run like itself, or a serial of the last JOB_KEPT_MS. Also returns true until JOB_KEPT_MS
 * after a success was due, so that `list --late` sees the job. */
bool ledger_binds(const struct ledger *ledger, int64_t now_ms);

/* Removes the file `name`, unless it was written since it had this `used_ms` (0: it was no ledger).
 * Returns true if it is gone. */
bool ledger_remove(const struct directory *dir, const char *name, int64_t used_ms);

#endif
