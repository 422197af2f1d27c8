/* addr_penalty.c - keeps the list of recently unusable addresses. */
#include "wire/addr_penalty.h"

#include <string.h>

#include "base/text.h"

static uint64_t hash_address(const struct addrinfo *address) {
    return text_hash((const char *)address->ai_addr, address->ai_addrlen) | 1;
}

unsigned addr_penalty_rank(const struct addr_penalty *penalty, const struct addrinfo *address) {
    uint64_t hash = hash_address(address);

    for (unsigned i = 0; i < ADDR_PENALTY_MAX; i++)
        if (penalty->last[i].address == hash)
            return ADDR_PENALTY_MAX - i;
    return 0;
}

void addr_penalty_set_current(struct addr_penalty *penalty, const struct addrinfo *all,
                              const struct addrinfo *current) {
    penalty->current = current ? hash_address(current) : 0;
    penalty->family_count = 0;
    for (; current && all && penalty->family_count < ADDR_PENALTY_MAX; all = all->ai_next)
        penalty->family_count += all->ai_family == current->ai_family;
}

void addr_penalty_add_current(struct addr_penalty *penalty, int64_t now_ms) {
    if (!penalty->current)
        return;
    memmove(penalty->last + 1, penalty->last, sizeof penalty->last - sizeof *penalty->last);
    penalty->last[0].address = penalty->current;
    penalty->last[0].at_ms = now_ms;
    penalty->current = 0;
}

bool addr_penalty_has_untried(const struct addr_penalty *penalty, int64_t since_ms) {
    unsigned tried = penalty->current != 0;

    for (unsigned i = 0; i < ADDR_PENALTY_MAX; i++)
        tried += penalty->last[i].address && penalty->last[i].at_ms >= since_ms;
    return penalty->family_count > 1 && tried < penalty->family_count;
}
