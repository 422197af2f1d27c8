/* outcome.h - how an operation ended, and the message for the user.
 *
 * src/base holds utilities that know nothing of locks, servers and commands: clocks, text,
 * durations, messages and the event loop. Every other folder may use src/base, which depends on no
 * other folder.
 *
 * A lock operation has more results than success and failure. So every operation that can fail
 * returns an `enum outcome`, and writes the message for the user into the caller's `struct error`.
 * It does not print the message: only the upper layers do that, such as src/cli and src/supervise.
 * A failing path is one line:
 *
 *     return error_set(why, UNSURE, EXIT_UNREACHABLE, "no answer from %s", address);
 *
 * Some comments abbreviate: "FAILED/71" means FAILED, with exit status 71 (exits.h) in `why`. */
#ifndef VLOCK_BASE_OUTCOME_H
#define VLOCK_BASE_OUTCOME_H

#include <stdbool.h>

#include "base/exits.h"

enum outcome {
    DONE,    /* done, or true: the store has confirmed it */
    HELD,    /* another client holds the lock */
    LOST,    /* our token does not hold the lock, or no longer */
    SPENT,   /* this request id was already withdrawn: retry with a new id */
    UNSURE,  /* the request was sent but not answered: it may have been carried out */
    STOPPED, /* the wait was interrupted, for example by a signal */
    PENDING, /* not finished yet: call again after the next poll */
    FAILED   /* it did not happen; why->status says what kind of failure */
};

/* The cause of an error, for callers that handle causes differently. Never parse the message
 * text. */
enum error_cause {
    CAUSE_OTHER,
    CAUSE_UNREACHABLE,  /* the store is unreachable now; default for EXIT_UNREACHABLE */
    CAUSE_CERTIFICATE,  /* TLS was not set up, because one side does not trust the other */
    CAUSE_PROTOCOL,     /* the server violates the protocol */
    CAUSE_LOGIN,        /* the server wants another user or password, or none */
    CAUSE_ACL,          /* the user may not run a command, or touch a key or channel */
    CAUSE_DATABASE,     /* the server has no such database, or the user may not select it */
    CAUSE_REPLICA,      /* the server is not the primary */
    CAUSE_FEW_REPLICAS, /* too few replicas are connected, or have acknowledged */
    CAUSE_FULL,         /* the server refuses writes for now: it has no memory, or cannot save */
    CAUSE_TOPOLOGY,     /* the URL is for another kind of server, or forbids that node */
    CAUSE_OTHER_OWNER,  /* the file of this one lock belongs to another user */
    CAUSE_DAMAGE        /* the keys of this one lock hold something that vlock cannot read */
};

/* The exact cause, where errors with the same error_cause need different advice. Code tests
 * only for single values, so a new value cannot change which requests are retried. */
enum error_detail {
    DETAIL_NONE,
    DETAIL_WRONG_LOGIN,    /* the user or the password is wrong; the server does not say which */
    DETAIL_URL_USER_ALONE, /* the URL has a user and no password, so the user may be the password */
    DETAIL_SUBSCRIBE_DENIED,  /* the ACL denies the command SUBSCRIBE */
    DETAIL_COMMAND_DENIED,    /* the ACL denies another command, rather than a key or channel */
    DETAIL_CANNOT_SAVE,       /* the server cannot write to its disk */
    DETAIL_NAME_SERVER,       /* the name server does not answer */
    DETAIL_PLAIN_CLOSED,      /* a TCP connection without TLS was closed before any reply */
    DETAIL_HANDSHAKE_CLOSED,  /* the connection was closed during the TLS handshake */
    DETAIL_HANDSHAKE_TIMEOUT, /* the TLS handshake did not end in time */
    DETAIL_NAME_MISMATCH,     /* the server's certificate is for another name */
    DETAIL_UNKNOWN_CA,        /* no trusted CA has signed the server's certificate */
    DETAIL_CLIENT_CERT,       /* the client's certificate is missing or was refused */
    DETAIL_NO_BOOT_ID,        /* the kernel's boot id cannot be read */
    DETAIL_NO_STORE /* no store is set. People get a line for each part of the text up to a ';' */
};

struct error {
    enum exit_status status; /* the exit status of vlock if no caller handles the error */
    enum error_cause cause;
    enum error_detail detail;
    bool advises_map;   /* the text already advises --map-address */
    const char *advice; /* a static "what to do" text for a server's error, or NULL */
    char text[1024];    /* "what happened: what to do", without NAME and full stop */
};

/* Writes the message and the exit status into `why`, and returns `outcome`, so that the caller can
 * return it. The message is made safe to show (text_printable()) and cut if it is too long. `why`
 * may be NULL. */
enum outcome error_set(struct error *why, enum outcome outcome, enum exit_status status,
                       const char *format, ...) __attribute__((format(printf, 4, 5)));

/* Replaces the cause that error_set() has chosen, and returns `outcome`:
 *
 *     return error_set_cause(why, CAUSE_REPLICA, error_set(why, FAILED, ...)); */
enum outcome error_set_cause(struct error *why, enum error_cause cause, enum outcome outcome);

/* Like error_set_cause(), for the detail. */
enum outcome error_set_detail(struct error *why, enum error_detail detail, enum outcome outcome);

/* Copies `detail` and `advises_map` from `quoted`. Call it after an error_set() whose message
 * quotes that error. */
void error_copy_detail(struct error *why, const struct error *quoted);

#endif
