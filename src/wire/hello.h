/* hello.h - the greeting: the first commands on a new connection.
 *
 * The greeting is HELLO 3 with AUTH and our client name. A server that does not know HELLO only
 * gets AUTH. */
#ifndef VLOCK_WIRE_HELLO_H
#define VLOCK_WIRE_HELLO_H

#include <hiredis/hiredis.h>
#include <stdbool.h>

#include "conf/address/address.h"
#include "conf/connect.h"

enum { HELLO_WORDS = 7, HELLO_COMMANDS = 2 };

struct hello_command {
    const char *words[HELLO_WORDS];
    unsigned count;
    const char *log_text; /* the command for the log, without user and password */
};

/* Writes the commands of the greeting into `out`. Returns their number, 0 to HELLO_COMMANDS. Pass
 * `without_hello` for a server that does not support HELLO. `password` is NULL for that of
 * `connect`. */
unsigned hello_build_commands(const struct connect_options *connect, const char *password,
                              bool without_hello, struct hello_command out[HELLO_COMMANDS]);

/* Returns true if there is a user or a password to log in with. */
bool hello_has_credentials(const struct connect_options *connect);

/* What the reply to a command of the greeting means. */
enum hello_answer {
    HELLO_FINE,
    HELLO_NO_HELLO, /* the server supports no HELLO or no RESP3: use AUTH instead */
    HELLO_REFUSED   /* the server rejects the login or the connection; reply->str says why */
};

/* Interprets the reply to a command of the greeting. `command` is its first word. */
enum hello_answer hello_classify_reply(const char *command, const redisReply *reply);

/* The replication role that the server reports in its reply to HELLO. */
enum server_role { ROLE_UNKNOWN, ROLE_PRIMARY, ROLE_REPLICA };

/* Returns the role that is in the reply to HELLO. */
enum server_role hello_role(const redisReply *reply);

/* The mode that the server reports in its reply to HELLO. */
enum server_mode { MODE_UNKNOWN, MODE_STANDALONE, MODE_CLUSTER, MODE_SENTINEL };

/* Returns the mode that is in the reply to HELLO. */
enum server_mode hello_mode(const redisReply *reply);

/* Writes a message into `why` for the error reply `error`, with which the server at `address`
 * refused `command` of the greeting. Returns the outcome and sets the status as server_error_set()
 * does. */
enum outcome hello_explain_refusal(const struct address *address,
                                   const struct connect_options *connect, const char *command,
                                   const char *error, struct error *why);

/* Returns true if the push `reply` answers `command`. In RESP3, the server confirms SUBSCRIBE and
 * SSUBSCRIBE with a push message instead of a normal reply. */
bool hello_is_subscribe_reply(const char *command, const redisReply *reply);

#endif
