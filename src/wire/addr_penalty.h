/* addr_penalty.h - remembers which addresses of a name have accepted a connection, and were of no
 * use.
 *
 * One name may lead to several Sentinels or nodes. One that is frozen or empty still accepts
 * connections, so the first address that accepts would be the same each time. An address that was
 * shunned is tried behind the others, but never left out. No I/O and no clock. */
#ifndef VLOCK_WIRE_ADDR_PENALTY_H
#define VLOCK_WIRE_ADDR_PENALTY_H

#include <netdb.h>
#include <stdbool.h>
#include <stdint.h>

enum { ADDR_PENALTY_MAX = 8 };

/* All zero: nothing is known. */
struct addr_penalty {
    struct {
        uint64_t address; /* hashed */
        int64_t at_ms;
    } last[ADDR_PENALTY_MAX]; /* the latest first */
    uint64_t current;         /* the address of the connection; 0: none, or it was shunned */
    unsigned family_count;    /* how many addresses of its family the name has. Those of the other
                          family are mostly the same servers */
};

/* Returns the place of an address in the order of trying: 0 if it was not shunned, up to
 * ADDR_PENALTY_MAX for the one that was shunned last. */
unsigned addr_penalty_rank(const struct addr_penalty *penalty, const struct addrinfo *address);

/* Notes that there is a connection to `current`, which is one of `all`; or NULL if none is. */
void addr_penalty_set_current(struct addr_penalty *penalty, const struct addrinfo *all,
                              const struct addrinfo *current);

/* Shuns the address of the connection. */
void addr_penalty_add_current(struct addr_penalty *penalty, int64_t now_ms);

/* Returns true if the name has more addresses than were tried since `since_ms`. */
bool addr_penalty_has_untried(const struct addr_penalty *penalty, int64_t since_ms);

#endif
