/* reply.h - turns the reply to a script into a struct answer. No I/O, no clock and no state.
 *
 * The "verdict" is the first element of a reply, such as YES or NO. reply.c reads it and the other
 * positional elements. The "facts" are optional name-value pairs at the end.
 *
 * To add a field to an answer, call tell() in the script, and read that fact in facts.c. Every
 * reply comes from make_reply() in scripts/prelude.lua, and has all facts that were told before.
 * acquire.lua, renew.lua and release.lua begin with a "usual case", which returns early. For a fact
 * that this case needs too, call tell() above it. */
#ifndef VLOCK_STORE_VALKEY_REPLY_REPLY_H
#define VLOCK_STORE_VALKEY_REPLY_REPLY_H

#include <hiredis/hiredis.h>

#include "script_constants.h" /* enum verdict */
#include "store/valkey/rules/policy.h"

enum { TICKET_BYTES = 24, RUN_ID_BYTES = 41, MARKER_BYTES = sizeof STORE_GROUP_MARKER + 32 };

/* The group of sharers that held the lock at the last answer, if the lock was shared. */
struct group {
    /* the value of the lock's key, which identifies the group; empty: the lock was not shared */
    char marker[MARKER_BYTES];
    /* changes whenever a share is ended or shortened by another process: see scripts/shares.lua */
    uint64_t cuts;
    /* the last script has not written the lock's key, which holds `marker` */
    bool unchanged;
};

/* The script that a reply answers. */
struct reply_context {
    const struct request *request;
    const struct policy *policy;
    int64_t asked_ms; /* when it was sent */
    unsigned keys;    /* how many keys it has declared */
    bool fewer_keys;  /* it has left out keys, to run during a slot migration */
    bool may_pause;   /* false: it only prepares the request, and so begins no pause */
};

/* The parts of a reply that struct answer has no field for. A missing string is empty. */
struct reply_extras {
    char ticket[TICKET_BYTES];
    char run[RUN_ID_BYTES];
    struct {
        bool is_present;
        char run[RUN_ID_BYTES];
        struct grace restart_grace; /* the time that holders still have to reclaim their locks */
    } boot;
    /* If the holder runs with --during-pause: the token of that pause, which points into the reply.
     * Otherwise NULL. */
    const char *under;
    const char *unless;   /* the token of the holder's --pause-unless-done pause; or NULL */
    const char *serial;   /* with the fact `grant`: the lock's highest --serial; or NULL */
    const char *replicas; /* `INFO replication` if it lists a replica; else empty or NULL */
    bool misses_pause;    /* the server has lost the caller's pause, and cannot restore it yet */
    /* The state of the whole lock, even if the answer describes one share: */
    struct group group;
    uint64_t fence, holder; /* the last fence, and the hash of the lock's value */
    uint64_t grants;        /* for a waiter: how often the lock was granted; 0: not known */
    bool fenced;
    int64_t longest_ms; /* the time until the last lease ends */
};

/* Converts a script's TTL in milliseconds (-1: no expiry, -2: the lock is free) to `ttl_ms` of
 * struct answer. */
int64_t valkey_ttl_from_pttl(long long left_ms);

/* Reads the '@USER ' with which a line about a holder or waiter may begin. Returns the rest of the
 * line, or NULL if `line` is NULL. */
const char *valkey_read_user(const char *line, char user[USERNAME_BYTES]);

/* Copies a token, and truncates it if it is too long. Replaces each NUL, which no vlock token
 * contains, with '?'. */
void valkey_copy_token(char token[TOKEN_MAX_BYTES + 1], const char *bytes, size_t length);

/* Returns true if the reply is the string `text`. */
bool valkey_is_text(const redisReply *reply, const char *text);

/* Parses the reply to a script; it must not be an error reply. Returns false if it is
 * not a valid reply of a vlock script. */
bool valkey_read_reply(const struct reply_context *sent, const redisReply *reply,
                       enum verdict *verdict, struct answer *out, struct reply_extras *extras);

/* Parses the name-value pairs that are the last element of a script's reply if BIT_FACTS is set.
 * Returns false if they are malformed. */
bool valkey_parse_reply_name_value_pairs(const struct request *request, const redisReply *facts,
                                         struct answer *out, struct reply_extras *extras);

#endif
