/* joined.h - finds the line of a password at the end of another setting's value.
 *
 * If a template drops a line end, `note = nightly` and `password = secret` become one line. vlock
 * would print that note, and write it into the store. */
#ifndef VLOCK_CONF_FILES_JOINED_H
#define VLOCK_CONF_FILES_JOINED_H

#include <stdbool.h>

#include "conf/options/options.h"

/* Returns true if the unquoted `value` of `option` includes the setting of a password, or of a URL
 * with a login. A note may mention one, as in "needs VLOCK_PASSWORD=...". It may also begin with
 * one, unless `may_be_empty` says that the note itself could be missing, as in an env file. */
bool config_has_joined_password(enum option option, const char *value, bool may_be_empty);

#endif
