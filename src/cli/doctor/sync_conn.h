/* sync_conn.h - a blocking connection: sends one command at a time, and waits for its reply. */
#ifndef VLOCK_CLI_DOCTOR_SYNC_CONN_H
#define VLOCK_CLI_DOCTOR_SYNC_CONN_H

#include <stdbool.h>
#include <stdint.h>

#include "base/loop.h"
#include "base/outcome.h"
#include "conf/address/address.h"
#include "conf/connect.h"
#include "wire/hello.h"

struct sync_conn;

/* Returns NULL if there is no memory. The arguments must outlive the connection. */
struct sync_conn *sync_conn_new(const struct address *address,
                                const struct connect_options *connect, struct loop *loop);

/* Sends a command of at most 8 words, the last of which is followed by NULL, and waits for the
 * answer until `deadline_ms` (CLOCK_BOOTTIME). Connects if there is no connection. The command
 * may be sent twice.
 * DONE: *answer is the answer as text, to be freed: a number in digits, the elements of a list one
 * a line. LOST: the server refused the command, and *answer says why. FAILED: see `why`. */
enum outcome sync_conn_command(struct sync_conn *conn, const char *const words[],
                               int64_t deadline_ms, char **answer, struct error *why);

/* What a reply shows about the user's permission to run the command. */
enum permission {
    PERMISSION_GRANTED,    /* the user may run it, even if the server could not carry it out now */
    PERMISSION_DENIED,     /* denied by an ACL, or because the client has not logged in */
    PERMISSION_NO_COMMAND, /* the server, or a proxy, has no such command */
    PERMISSION_UNCLEAR     /* there was no answer, or one that vlock does not know */
};

/* Interprets what sync_conn_command() has returned. */
enum permission permission_from_reply(enum outcome outcome, const char *answer);

/* Returns the role that the server gave in its reply to HELLO. */
enum server_role sync_conn_role(const struct sync_conn *conn);

/* Returns the mode that the server gave in its reply to HELLO: standalone, cluster or Sentinel. */
enum server_mode sync_conn_mode(const struct sync_conn *conn);

/* Returns the last reply, or NULL. It is valid until the next command. */
const redisReply *sync_conn_last_reply(const struct sync_conn *conn);

/* Waits until the server pushes a message of this kind ("smessage", "invalidate"). Returns false if
 * none came by `deadline_ms`. */
bool sync_conn_wait_for_push(struct sync_conn *conn, const char *kind, int64_t deadline_ms);

/* Closes the connection. Returns true if the server's host name resolves to another IP address that
 * has not been tried since `since_ms`. The next command then connects to that address. */
bool sync_conn_switch_to_next_address(struct sync_conn *conn, int64_t since_ms);

/* Returns true if a connection was ever established, even if the server then refused or closed
 * it. */
bool sync_conn_has_connected(const struct sync_conn *conn);

/* Returns true if the server speaks RESP3, and so can push messages. */
bool sync_conn_has_resp3(const struct sync_conn *conn);

/* Returns for how many days the server's certificate is valid; -1: there is none, or it was not
 * verified. */
int sync_conn_certificate_days_left(const struct sync_conn *conn);

/* Closes and frees `conn`, which may be NULL. */
void sync_conn_free(struct sync_conn *conn);

#endif
