/* server_error.h - what a server's error reply means for a lock, in one table. */
#ifndef VLOCK_WIRE_SERVER_ERROR_H
#define VLOCK_WIRE_SERVER_ERROR_H

#include <stdbool.h>

#include "base/outcome.h"

/* The advice when a quorum member cannot parse its register, the key that holds a lock's state. */
#define SERVER_REGISTER_ADVICE                                                                  \
    "upgrade vlock, or else delete that key once the lock's TTL has passed, after which a job " \
    "with "                                                                                     \
    "--once may run again"

/* What an error reply means for the caller's next move. Unless said otherwise, the server has not
 * carried out the command. */
enum server_fault {
    FAULT_UNKNOWN,      /* an unknown error: the command may have been executed */
    FAULT_PERMANENT,    /* a retry would fail in the same way */
    FAULT_NO_COMMAND,   /* the server does not have the command */
    FAULT_LOGIN,        /* the connection is not logged in, or no longer */
    FAULT_WRONG_TYPE,   /* a key holds a value of the wrong type */
    FAULT_NO_SCRIPT,    /* the server does not know the hash of the script */
    FAULT_NOT_SELECTED, /* retry only after SELECT on the connection */
    FAULT_READ_ONLY,    /* the server is a replica */
    FAULT_FULL,         /* no memory or disk, until somebody repairs the server */
    /* Transient errors, which clear up without intervention: */
    FAULT_BUSY,
    FAULT_STARTING, /* the server is loading its data, or is a replica without a primary */
    /* a proxy forwarded the command but got no reply, so the command may have been executed */
    FAULT_NO_ANSWER,
    FAULT_CLUSTER_DOWN,
    FAULT_TRY_AGAIN,
    /* Redirects to another node of the cluster: */
    FAULT_MOVED,
    FAULT_ASK
};

/* Returns what the error reply `error` means, even if a script passed it on. */
enum server_fault server_error_fault(const char *error);

/* Writes a message for the error reply `error` ("NOPERM this user has ...") into `why`. `address`
 * is the server's URL for messages, and `request` names the request that failed. Returns FAILED,
 * with the status and the cause from the table: EXIT_UNREACHABLE for transient errors (loading,
 * failing over, too many clients). Returns UNSURE if the error may come from a proxy after the
 * server executed the request. An unknown error gives UNSURE with exit status 76. */
enum outcome server_error_set(struct error *why, const char *address, const char *request,
                              const char *error);

/* Like server_error_set(), but `advice` replaces the table's advice unless it is NULL. */
enum outcome server_error_set_advice(struct error *why, const char *address, const char *request,
                                     const char *error, const char *advice);

/* Returns what a key holds instead of a lock ("list", "sorted set"), from the WRONGTYPE error of a
 * script. NULL if `error` is another error or does not name the type. */
const char *server_error_key_type(const char *error);

/* Returns true for a WRONGTYPE error, unless it names another key than `key`. */
bool server_error_is_wrongtype_for(const char *error, const char *key);

/* Returns true if the server could not compile a script, for example because it does not support
 * the '#!lua' line. */
bool server_error_is_syntax(const char *error);

/* Returns true for an error that is not in the table and was not raised inside a Lua script. */
bool server_error_is_unknown_outside_script(const char *error);

/* Returns true for "MOVED SLOT HOST:PORT" and "ASK SLOT HOST:PORT". These errors quote no argument
 * of the command. Do not mask passwords or tokens in them: a chance match with the host name would
 * corrupt the address. */
bool server_error_is_redirect(const char *error);

/* Returns true for a transient error: the server cannot serve the request now, but may soon. */
bool server_error_is_transient(const char *error);

/* Returns how many bytes of `error` are safe to show: some errors repeat the command's
 * arguments. */
int server_error_safe_length(const char *error);

/* Returns true if `code` ("NOSCRIPT") is the error's code, even if a script passed the error on. */
bool server_error_is(const char *error, const char *code);

#endif
