/* limits.h - the maximum sizes of names, tokens and notes, the maximum TTL, and the maximum number
 * of semaphore slots. They are the same for every kind of store. */
#ifndef VLOCK_BASE_LIMITS_H
#define VLOCK_BASE_LIMITS_H

#include <limits.h>
#include <stdint.h>

enum {
    NAME_MAX_BYTES = 512,  /* a lock's name, without the --prefix */
    KEY_MAX_BYTES = 1024,  /* the --prefix and the name together */
    TOKEN_MAX_BYTES = 512, /* the token, which identifies a lock's holder */
    NOTE_MAX_BYTES = 128,  /* the text of --note, which is part of the token */
    REQUEST_ID_BYTES = 32  /* a request's id: 128 random bits in hex */
};

/* A lock's limit is the number of clients that may hold it at once: 1 to SLOTS_MAX, or LIMIT_NONE
 * for any number. */
enum { SLOTS_MAX = 65535 };
#define LIMIT_NONE UINT_MAX

enum { TRIES_MAX = 10 }; /* the greatest --tries: a store keeps that many failures of a lock */

/* The TTL of a lock that never expires, in requests and replies. A TTL of 0 never means "no
 * expiry". */
#define TTL_NONE INT64_MAX
/* The maximum TTL, 2^53 ms: Lua numbers are doubles, which hold integers exactly up to that
 * value. */
#define TTL_MAX_MS ((int64_t)1 << 53)
#define SERIAL_MAX ((uint64_t)1 << 53) /* the greatest --serial, for the same reason */

#endif
