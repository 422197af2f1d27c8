/* once.h - the last success of `run --once`, in a file of its own: `.once-` and a hash of the key.
 *
 * The success must outlast the lock's file, which any vlock may remove when the lock is free. An
 * older vlock leaves a name alone if it begins with a dot.
 *
 *     file   checksum (of the rest), magic, when the run began, when its DUR ends (wall clock,
 * fixed size, native byte order), the key's length; the key
 *
 * The lock's flock puts the readers and writers of one key in order. The file has a flock of its
 * own, which a writer and reclaim.c take. So no success is written to a file that is being removed.
 * A file that is damaged, or has another key, tells of no success, and a writer replaces it. Only a
 * new file is synced, so a power failure may take the last success with it. */
#ifndef VLOCK_STORE_LOCAL_ONCE_H
#define VLOCK_STORE_LOCAL_ONCE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/outcome.h"
#include "store/local/directory.h"

#define ONCE_BEGINS ".once-"

/* Sets *started_ms to when the last success of `key` began, or to 0 if none is known. FAILED/77 or
 * FAILED/71 if there is a file that cannot be read. */
enum outcome once_read(const struct directory *dir, const char *key, int64_t *started_ms,
                       struct error *why);

/* Records a success, to be kept until `until_ms`. Makes no new file where the disk is nearly full:
 * the locks need that room. Returns false with errno. */
bool once_write(const struct directory *dir, const char *key, int64_t started_ms, int64_t until_ms);

/* Removes the file `name`, unless it has a success whose DUR lasts. Returns true if it is gone. */
bool once_reclaim(const struct directory *dir, const char *name);

#endif
