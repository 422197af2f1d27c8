/* limits.h - the longest name, token, note and time to live, and the most slots. They are the same
 * for every kind of store. */
#ifndef VLOCK_BASE_LIMITS_H
#define VLOCK_BASE_LIMITS_H

#include <limits.h>
#include <stdint.h>

enum {
    NAME_MAX_BYTES = 512,  /* NAME, without the prefix */
    KEY_MAX_BYTES = 1024,  /* the prefix and NAME */
    TOKEN_MAX_BYTES = 512, /* the value of the key */
    NOTE_MAX_BYTES = 128,  /* in a token */
    REQUEST_ID_BYTES = 32  /* hex digits of 128 random bits */
};

/* A limit says how many may hold a lock together: 1 to SLOTS_MAX, or LIMIT_NONE for any number. */
enum { SLOTS_MAX = 65535 };
#define LIMIT_NONE UINT_MAX

/* The time to live of a lock that never expires, in requests and answers. 0 never means that. */
#define TTL_NONE INT64_MAX
/* The longest time to live, 2^53 ms: a Lua number counts exactly up to there. */
#define TTL_MAX_MS ((int64_t)1 << 53)

#endif
