/* shards.c - finds a key that is routed to each primary of a cluster, so that a listing can scan
 * all primaries. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "store/valkey/request/script.h"

/* Every slot has a numeric hash tag below this. If the key prefix contains a brace, the tags map to
 * slots at random, and the search may miss a primary that has only one or two slots. */
enum { MAX_TAG = 109758 };

struct shards {
    uint16_t of_slot[CLUSTER_SLOTS];   /* for each slot, its primary's number from 1; 0: none */
    uint64_t names[CLUSTER_SLOTS + 1]; /* each primary's hashed address; 0 once it has a key */
    unsigned count;
};

static void record_primary(void *arg, const struct slot_range *range) {
    struct shards *shards = arg;
    char server[ENDPOINT_TEXT_BYTES];
    unsigned number = 1;
    uint64_t name;

    if (!range->primary || shards->count == CLUSTER_SLOTS)
        return;
    if (range->named)
        address_format_endpoint(&range->server, server);
    else
        snprintf(server, sizeof server, "?%u", range->first);
    name = text_hash(server, strlen(server)) | 1;
    while (number <= shards->count && shards->names[number] != name)
        number++;
    if (number > shards->count)
        shards->names[++shards->count] = name;
    for (unsigned slot = range->first; slot <= range->last; slot++)
        shards->of_slot[slot] = (uint16_t)number;
}

static void report_key_per_primary(struct shards *shards, struct listing *listing) {
    char key[KEY_MAX_BYTES + 1];
    size_t length = strnlen(listing->begins, sizeof key - sizeof "{109758}");
    unsigned left = shards->count;

    memcpy(key, listing->begins, length);
    for (unsigned tag = 0; left && tag < MAX_TAG; tag++) {
        uint64_t *name;

        snprintf(key + length, sizeof key - length, "{%u}", tag);
        name = &shards->names[shards->of_slot[cluster_slot(key)]];
        if (*name) {
            *name = 0;
            left--;
            listing->shard(listing->arg, key);
        }
    }
    listing->is_shard = left > 0;
}

bool valkey_listing_needs_shards(const struct valkey_lock *lock) {
    const struct listing *listing = lock->request.listing;

    return lock->policy->script == LUA_LIST && listing->shard && !lock->inflight->shards_asked &&
           lock->to.route->follows && !cluster_has_hash_tag(listing->begins);
}

bool valkey_list_primaries_from_reply(struct valkey_lock *lock, const redisReply *reply) {
    struct shards *shards = calloc(1, sizeof *shards);
    bool read = shards &&
                cluster_read_slots(reply, lock->to.node->server.host, record_primary, shards) &&
                shards->count;

    lock->inflight->shards_asked = true;
    if (read) {
        route_on_slot_map(lock->to.route, lock->to.node, reply);
        report_key_per_primary(shards, lock->request.listing);
    }
    free(shards);
    return read;
}
