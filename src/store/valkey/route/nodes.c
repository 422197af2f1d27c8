/* nodes.c - keeps the list of nodes and the slot table, and closes connections. */
#include "store/valkey/route/nodes.h"

#include <stdlib.h>

#include "base/clock.h"
#include "conf/address/map.h"

void route_set_address(struct route *route, struct node *node, const struct endpoint *announced,
                       enum address_trust trust) {
    node_set_announced(node, announced, trust);
    route_entry_of(route, node)->listed = true;
    route_entry_of(route, node)->vouched = route_entry_of(route, node)->gone = false;
}

static struct node *add_node(struct route *route) {
    struct route_entry *all =
        route->count < UINT16_MAX ? realloc(route->all, (route->count + 1) * sizeof *all) : NULL;
    struct node *node;

    if (!all)
        return NULL;
    route->all = all;
    node = node_new(route->url, route->connect, (uint16_t)(route->count + 1),
                    route->count < route->seeds);
    if (node)
        all[route->count++] = (struct route_entry){.node = node, .listed = true};
    return node;
}

struct node *route_find_or_add_node(struct route *route, const struct endpoint *announced,
                                    enum address_trust trust) {
    struct endpoint server = *announced;
    struct node *spare = NULL;

    map_address(route->connect->map, &server);
    for (unsigned i = 0; i < route->count; i++) {
        struct node *node = route->all[i].node;

        if (route_is_same_endpoint(&node->server, &server)) {
            route->all[i].listed = true;
            route->all[i].gone = false;
            return node;
        }
        if (route->all[i].gone && !node->users && !(node->wire && wire_connection_id(node->wire)))
            spare = node;
    }
    if (!spare)
        spare = add_node(route);
    if (spare)
        route_set_address(route, spare, announced, trust);
    return spare;
}

bool route_open(struct route *route, const struct address *url,
                const struct connect_options *connect, struct error *warning) {
    bool is_cluster = url->topology == ADDRESS_CLUSTER;

    *route = (struct route){.url = url,
                            .connect = connect,
                            .warning = warning,
                            .seeds = is_cluster ? url->host_count : 1,
                            .clustered = is_cluster,
                            .follows = is_cluster,
                            .map_ms = CLOCK_NEVER};
    while (route->count < route->seeds)
        if (!add_node(route))
            return false;
    if (url->topology == ADDRESS_SENTINEL && !(route->sentinel = sentinel_new(url, connect)))
        return false;
    return node_prepare(route->all[0].node, &route->nodes);
}

void route_close(struct route *route) {
    for (struct node *node = route->nodes; node; node = node->next)
        wire_disconnect(node->wire);
    for (unsigned i = 0; i < route->count; i++)
        node_free(route->all[i].node);
    sentinel_free(route->sentinel);
    free(route->all);
    free(route->slots);
}

void route_after_fork(struct route *route) {
    for (struct node *node = route->nodes; node; node = node->next)
        node_after_fork(node);
    if (route->sentinel)
        sentinel_drop(route->sentinel);
    route->awaits_sentinels = false;
    if (route->mapping)
        route->map_ms = 0;
    route->mapping = NULL;
}

/* ---- slots ---- */

bool route_is_responsive(const struct node *node) {
    return node->wire && wire_is_open(node->wire) && node->on.answered && !node->on.silent &&
           !node_is_wrong_server(node);
}

struct node *route_slot_owner(const struct route *route, unsigned slot) {
    return route->slots && route->slots[slot] ? route->all[route->slots[slot] - 1].node : NULL;
}

void route_set_slot_owner(struct route *route, struct node *node, unsigned slot) {
    if (!route->slots && !(route->slots = calloc(CLUSTER_SLOTS, sizeof *route->slots)))
        return;
    route->slots[slot] = node->number;
    route_entry_of(route, node)->has_slots = true;
}

void route_forget_slots(struct route *route, struct node *node) {
    struct route_entry *entry = route_entry_of(route, node);

    for (unsigned slot = 0; entry->has_slots && slot < CLUSTER_SLOTS; slot++)
        if (route->slots[slot] == node->number)
            route->slots[slot] = 0;
    entry->has_slots = false;
    if (route->mapping == node) {
        route->mapping = NULL;
        route->map_ms = route->mapped_ms + MAP_AGAIN_MS;
    }
}

/* A node whose name is being looked up counts as if it had failed when the lookup began. */
static int64_t last_trouble_ms(const struct node *node) {
    int64_t lookup_ms = node->wire ? wire_lookup_begun_ms(node->wire) : 0;

    return lookup_ms ? lookup_ms : node->failed_ms;
}

static bool is_better_fallback(const struct node *node, const struct node *than) {
    if (route_is_responsive(node) != route_is_responsive(than))
        return route_is_responsive(node);
    return route_is_responsive(node) ? wire_last_read_ms(node->wire) > wire_last_read_ms(than->wire)
                                     : last_trouble_ms(node) < last_trouble_ms(than);
}

struct node *route_choose_fallback_node(const struct route *route) {
    struct node *best = route->all[0].node;

    for (unsigned i = 1; i < route->count; i++)
        if (route->all[i].listed && is_better_fallback(route->all[i].node, best))
            best = route->all[i].node;
    return best;
}

/* ---- the end of a connection ---- */

void route_end_connection(struct route *route, struct node *node, const struct error *why,
                          bool unsure, bool anew) {
    node_end_connection(node, why, unsure, anew);
    route_forget_slots(route, node);
}

void route_disconnect_node(struct route *route, struct node *node, const struct error *why) {
    node_disconnect(node, why);
    route_forget_slots(route, node);
}

void route_disconnect(const struct destination *to, const struct error *why) {
    route_disconnect_node(to->route, to->node, why);
}

void route_disconnect_silent(const struct destination *to, const struct error *why) {
    node_mark_silent(to->node);
    route_disconnect(to, why);
}

void route_leave_refusing_node(struct route *route, struct node *node, const struct error *why) {
    node_mark_silent(node);
    node_mark_failed(node, why);
    if (node->on.sent == node->on.answered)
        route_disconnect_node(route, node, why);
}
