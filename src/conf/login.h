/* login.h - finds the logins and the TLS settings for a store: the server's, and the Sentinels'. */
#ifndef VLOCK_CONF_LOGIN_H
#define VLOCK_CONF_LOGIN_H

#include "base/loop.h"
#include "base/outcome.h"
#include "conf/address.h"
#include "conf/connect.h"
#include "conf/settings.h"

/* A password from a file. A timer may replace the file, so each connection reads it anew. */
struct password_file {
    char *password;     /* with room for the longest one; NULL: no file was named */
    char *path;         /* absolute; NULL: the file cannot be read again */
    struct error fault; /* why the last attempt to read it again has failed; or empty */
};

struct login {
    const char *password_from; /* "VLOCK_PASSWORD", or the file that has the server's password */
    struct password_file of_server, of_sentinels;
    char *map;                           /* what connect_options.map points to */
    struct connect_options to_sentinels; /* what connect_options.sentinel points to */
    struct connect_options to_members[ADDRESS_MEMBERS]; /* and connect_options.members */
};

/* Fills in `connect`, except its callbacks. Its timeouts must be set; those of the URL's query may
 * replace them. `scope` is that of `address`. A password file may be a pipe: waits for it in
 * `loop`. FAILED/78 if that file cannot be read, or its first line is empty or too long; /64 or 78
 * if the value of another of these settings is bad. `login` and `address` must last as long as
 * `connect`.
 */
enum outcome login_find(struct login *login, const struct options *options,
                        const struct address *address, const struct url_scope *scope,
                        struct loop *loop, struct connect_options *connect, struct error *why);

/* Returns why `connect` has an old password: its file could not be read again. NULL if it was read,
 * or there is no file. Say this if a server refuses the login. */
const char *login_fault(const struct connect_options *connect);

/* Frees `login`, and overwrites the passwords. */
void login_end(struct login *login);

#endif
