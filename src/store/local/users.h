/* users.h - the names of the users who acquire locks in a directory.
 *
 * The id of an acquire has only a hash of the user's name, the TAG of store/events.h. For each such
 * user, the directory has a symbolic link `.user-TAG` whose target is `name=` and the
 * percent-encoded name. The link is never followed. A link is made and read in one call each, and
 * every user can read it. /etc/passwd cannot stand in for it, because containers that share the
 * directory have different ones.
 *
 * Who holds a lock never depends on these links, so their errors are ignored. */
#ifndef VLOCK_STORE_LOCAL_USERS_H
#define VLOCK_STORE_LOCAL_USERS_H

#include "store/events.h"
#include "store/local/directory.h"

/* Makes the link of this process's user, unless there is one. */
void users_add_own(struct directory *dir);

/* Both write the name of the user whose acquire has this `id`; "" if it is not known.
 * users_find_encoded() writes it as the USER of an event. */
void users_find(const struct directory *dir, const char *id, char user[USERNAME_BYTES]);
void users_find_encoded(const struct directory *dir, const char *id, char user[EVENT_USER_BYTES]);

#endif
