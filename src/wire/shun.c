/* shun.c - the list of shun.h. */
#include "wire/shun.h"

#include <string.h>

#include "base/text.h"

static uint64_t hash_address(const struct addrinfo *address) {
    return text_hash((const char *)address->ai_addr, address->ai_addrlen) | 1;
}

unsigned shun_rank(const struct shun *shun, const struct addrinfo *address) {
    uint64_t hash = hash_address(address);

    for (unsigned i = 0; i < SHUN_MOST; i++)
        if (shun->last[i].address == hash)
            return SHUN_MOST - i;
    return 0;
}

void shun_connected(struct shun *shun, const struct addrinfo *all, const struct addrinfo *current) {
    shun->current = current ? hash_address(current) : 0;
    shun->family_count = 0;
    for (; current && all && shun->family_count < SHUN_MOST; all = all->ai_next)
        shun->family_count += all->ai_family == current->ai_family;
}

void shun_present(struct shun *shun, int64_t now_ms) {
    if (!shun->current)
        return;
    memmove(shun->last + 1, shun->last, sizeof shun->last - sizeof *shun->last);
    shun->last[0].address = shun->current;
    shun->last[0].at_ms = now_ms;
    shun->current = 0;
}

bool shun_has_another(const struct shun *shun, int64_t since_ms) {
    unsigned tried = shun->current != 0;

    for (unsigned i = 0; i < SHUN_MOST; i++)
        tried += shun->last[i].address && shun->last[i].at_ms >= since_ms;
    return shun->family_count > 1 && tried < shun->family_count;
}
