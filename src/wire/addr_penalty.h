/* addr_penalty.h - remembers which IP addresses of a host name accepted a connection but proved
 * unusable, so that the next connection tries them last.
 *
 * One name may resolve to several Sentinels or nodes. A frozen or empty server still accepts
 * connections, so without a penalty vlock would pick the same address every time. A penalized
 * address is never skipped, only tried after the others. This module does no I/O and reads no
 * clock. */
#ifndef VLOCK_WIRE_ADDR_PENALTY_H
#define VLOCK_WIRE_ADDR_PENALTY_H

#include <netdb.h>
#include <stdbool.h>
#include <stdint.h>

enum { ADDR_PENALTY_MAX = 8 };

/* A zeroed struct is valid and has no penalties. */
struct addr_penalty {
    struct {
        uint64_t address; /* a hash of the sockaddr */
        int64_t at_ms;
    } last[ADDR_PENALTY_MAX]; /* the penalized addresses, most recent first */
    uint64_t current;         /* hash of the connected address; 0: none, or already penalized */
    unsigned family_count; /* how many addresses of the same family (IPv4 or IPv6) the name has. The
                              other family mostly leads to the same servers */
};

/* Returns the rank of an address; lower ranks are tried first. The rank is 0 without a penalty, and
 * ADDR_PENALTY_MAX for the most recently penalized address. */
unsigned addr_penalty_rank(const struct addr_penalty *penalty, const struct addrinfo *address);

/* Records `current`, an entry of the list `all`, as the connected address. NULL means that there is
 * no connection. */
void addr_penalty_set_current(struct addr_penalty *penalty, const struct addrinfo *all,
                              const struct addrinfo *current);

/* Penalizes the connected address, if there is one. */
void addr_penalty_add_current(struct addr_penalty *penalty, int64_t now_ms);

/* Returns true if the name has more addresses than were tried since `since_ms`. */
bool addr_penalty_has_untried(const struct addr_penalty *penalty, int64_t since_ms);

#endif
