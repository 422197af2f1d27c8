/* removal.h - the file that tells a waiter that `vlock queue` has removed it.
 *
 * A waiter that is merely missing from the queue joins it again. So a removal also leaves a
 * symbolic link `.removed-BELL-ID`, which is never followed. BELL is the name of the waiter's FIFO,
 * ID is the id of its acquire, and the target is the operator's name (see "Names" in store.h).
 *
 * The link is not in the lock file, because a suspended waiter may sleep through the deletion of
 * that file. The waiter deletes the link. If it cannot, gc.c does so once the bell is dead. */
#ifndef VLOCK_STORE_LOCAL_REMOVAL_H
#define VLOCK_STORE_LOCAL_REMOVAL_H

#include "store/local/doorbell.h"

#define REMOVAL_PREFIX ".removed-"

/* Returns false with errno. */
bool removal_write(const struct directory *dir, const char *bell, const char *id, const char *by);

/* Returns true, with the operator's name in `by`, if this waiter was removed. */
bool removal_read(const struct directory *dir, const char *bell, const char *id,
                  char by[TOKEN_MAX_BYTES + 1]);

void removal_delete(const struct directory *dir, const char *bell, const char *id);

/* Deletes the file `name`, which begins with REMOVAL_PREFIX, if its waiter has ended. */
void removal_delete_if_unused(const struct directory *dir, const char *name);

#endif
