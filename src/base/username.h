/* username.h - the current user's name, or the UID if there is no name. */
#ifndef VLOCK_BASE_USERNAME_H
#define VLOCK_BASE_USERNAME_H

#include <stdbool.h>
#include <stddef.h>

enum { USERNAME_BYTES = 64 };

/* Writes the name that /etc/passwd gives the effective user into `text` (`size` bytes) and
 * returns true. If the file has no name, or one that does not fit, writes "uid N" and returns
 * false. It never asks a directory service: vlock must not wait for a network, and the static
 * build cannot load NSS modules. */
bool user_account(char *text, size_t size);

/* Writes the name to show to people. That is the name of user_account(), but a user without an
 * entry, as from LDAP, gets LOGNAME unless /etc/passwd gives that name to somebody else. Anybody
 * can set that variable, so no decision may depend on this name. */
void user_name(char *text, size_t size);

/* Returns true if /etc/passwd has a user of this name. */
bool user_exists(const char *name);

#endif
