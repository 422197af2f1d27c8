/* once_file.h - the once file: the last success for --once, and the serial, which must outlive the
 * lock file.
 *
 * Any vlock may delete a lock file while the lock is free. So a lock with a success or a serial has
 * a second file, named `.once-` plus a hash of the key. If another key already uses that name, a
 * second hash is appended. The once file also has a copy of the job state (job_state.h), from which
 * a new lock file is initialized.
 *
 *     base       checksum (of the rest), magic, when the last success began, until when the file is
 *                to stay (wall clock, fixed size, native byte order), the key's length; the key
 *     extension  checksum (of the rest), magic, numbers, the job state
 *     plan       checksum (of the rest), magic, when its success began, numbers, WHEN
 *
 * A stored file may end after the base or after the extension, and its base may be newer than the
 * other sections. Each section therefore says to which success it belongs.
 *
 * The flock on the lock file serializes the readers and writers of one key. Writing or deleting the
 * once file also takes a flock on the once file itself, so nothing is written to a file that is
 * being deleted. A damaged file is read as absent, and the next writer replaces it. Only a new file
 * and a raised serial are synced, so a power failure may lose any other change. */
#ifndef VLOCK_STORE_LOCAL_ONCE_FILE_H
#define VLOCK_STORE_LOCAL_ONCE_FILE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/outcome.h"
#include "store/local/directory.h"
#include "store/local/record.h"

#define ONCE_FILE_PREFIX ".once-"

struct once_file {
    int64_t used_ms; /* the last recorded use of the lock (wall clock) */
    struct success success;
    bool has_serial;
    uint64_t serial;
    uint64_t grants; /* as in struct record */
    char job_state[JOB_STATE_BYTES];
};

/* Reads the once file of `key`; *out is zeroed if there is none. Returns FAILED/77 or FAILED/71 if
 * the file exists but cannot be read. `why` may be NULL. */
enum outcome once_file_read(const struct directory *dir, const char *key, struct once_file *out,
                            struct error *why);

/* Writes the once file of record->key, including a copy of the record's job state. On a nearly
 * full disk, creates a file only for a serial, because lock files need that space. Returns false
 * with errno. */
bool once_file_write(const struct directory *dir, const struct record *record,
                     struct once_file *once_file);

/* Syncs the contents of the once file of `key`, but not its name. Returns 0 or errno. */
int once_file_sync(const struct directory *dir, const char *key);

/* Copies the saved job state into a new record, which has no job state and no grant yet. */
void once_file_restore_job_state(const struct once_file *once_file, struct record *record);

/* Deletes the once file of `key`, if it exists. Returns false with errno. */
bool once_file_remove_by_key(const struct directory *dir, const char *key);

/* Reads the once file with the file name `name`, and copies its key to `key`. Returns false if it
 * is not a valid once file. */
bool once_file_read_by_name(const struct directory *dir, const char *name,
                            char key[KEY_MAX_BYTES + 1], struct once_file *out);

/* Returns true if the once file must be kept because it can still decline a run: its --once
 * interval has not ended, or it has a serial, which only REQ_FORGET ends. Also returns true
 * until JOB_KEPT_MS after a success was due, so that `list --late` sees the job. */
bool once_file_is_needed(const struct once_file *once_file, int64_t now_ms);

/* Deletes the once file `name` if its `used_ms` still has this value, which is 0 for an invalid
 * file. Returns true if the file was deleted. */
bool once_file_remove_if_unchanged(const struct directory *dir, const char *name, int64_t used_ms);

#endif
