/* route.c - chooses the node for an attempt, and decides when a request leaves it for another. */
#include "store/valkey/route/route.h"

#include <string.h>

#include "store/valkey/route/nodes.h"

void route_add_pending_node(struct destination *to) {
    const struct route *route = to->route;
    struct pending_nodes *pending_nodes = &to->pending_nodes;
    uint8_t kept = 0;

    if (!route->follows && !route->sentinel)
        return; /* a withdrawal can only go to the one server anyway */
    for (unsigned i = 0; i < pending_nodes->count; i++)
        if (pending_nodes->numbers[i] != to->node->number)
            pending_nodes->numbers[kept++] = pending_nodes->numbers[i];
    if (kept == RETRY_HOPS) /* the list is full: drop the oldest entry */
        memmove(pending_nodes->numbers, pending_nodes->numbers + 1,
                --kept * sizeof *pending_nodes->numbers);
    pending_nodes->numbers[kept] = to->node->number;
    pending_nodes->count = kept + 1;
}

static struct node *next_node(struct destination *to) {
    struct route *route = to->route;
    struct node *node = to->redirect_to, *owner = route_slot_owner(route, to->slot);

    to->redirect_to = NULL;
    to->guessed = false;
    to->to_pending_node = !node && to->withdraws && to->pending_nodes.count;
    if (to->to_pending_node)
        return route->all[to->pending_nodes.numbers[--to->pending_nodes.count] - 1].node;
    if (!route->follows)
        return to->node;
    if (!node && owner && route_entry_of(route, owner)->vouched)
        node = owner;
    to->guessed = !node;
    if (!node)
        node = route_choose_fallback_node(route);
    return node_prepare(node, &route->nodes) ? node : to->node;
}

void route_choose_node(struct destination *to) {
    struct node *node = next_node(to);

    if (node == to->node)
        return;
    node_move_outage(to->node, node);
    node_remove_user(to->node, &to->user);
    node_add_user(node, &to->user);
    to->node = node;
}

void route_add_destination(struct route *route, struct destination *to, const char *key,
                           void *owner) {
    *to = (struct destination){.route = route,
                               .node = route->all[0].node,
                               .user.owner = owner,
                               .slot = cluster_slot(key)};
    node_add_user(to->node, &to->user);
}

void route_begin_request(struct destination *to, bool withdraws, bool follows_acquire,
                         int64_t now_ms) {
    if (!follows_acquire)
        to->pending_nodes.count = 0;
    to->withdraws = withdraws;
    to->first_ms = now_ms;
    to->redirect_to = NULL;
    route_choose_node(to);
}

void route_set_next_node(struct destination *to, struct node *node) {
    to->redirect_to = node;
}

void route_on_answer(struct destination *to, bool ends_request) {
    to->pending_nodes.count = 0; /* the node now refuses late copies of earlier attempts */
    to->was_located = to->was_located || ends_request;
}

void route_record_served(struct route *route) {
    route->served = true;
}

bool route_has_alternative(const struct destination *to) {
    const struct route *route = to->route;

    if ((route->follows || !route->served) &&
        wire_has_untried_address(to->node->wire, to->first_ms))
        return true;
    if (route->follows && !route_is_connected(to) && wire_is_open_or_connecting(to->node->wire))
        return true; /* another request is already trying the next address */
    for (unsigned i = 0; route->follows && i < route->count; i++) {
        const struct node *node = route->all[i].node;

        if (node != to->node && route->all[i].listed &&
            (route_is_responsive(node) || node->failed_ms < to->first_ms))
            return true;
    }
    return false;
}

bool route_has_refusing_seed(const struct destination *to) {
    const struct route *route = to->route;

    for (unsigned i = 0; i < route->seeds; i++)
        if (route->all[i].node->failed_ms >= to->first_ms &&
            route->all[i].node->ended.why.status == EXIT_REFUSED)
            return true;
    return false;
}

bool route_has_accepting_node(const struct destination *to) {
    for (const struct node *node = to->route->nodes; node; node = node->next)
        if (route_entry_of(to->route, node)->listed && node->ended.had_reply &&
            node->ended.why.status != EXIT_REFUSED && node->failed_ms >= to->first_ms)
            return true;
    return false;
}

bool route_skip_server(const struct destination *to, const struct error *why) {
    struct node *node = to->node;

    if (node->on.worked || (!to->guessed && *node->announced.host) || !route_has_alternative(to))
        return false;
    route_disconnect_silent(to, why);
    return true;
}

enum attempt_end route_on_replica_found(const struct destination *to, bool is_patient,
                                        struct error *why) {
    const struct route *route = to->route;
    const char *shown = to->node->address->display;

    if (!route->served && !route->sentinel && !route->follows) {
        error_set(why, FAILED, EXIT_REFUSED, "%s is a replica: name the primary", shown);
        why->cause = CAUSE_REPLICA;
        if (!route->connect->awaits_primary || route->connect->is_member || !is_patient)
            return ATTEMPT_REJECTED;
        connect_log(route->connect, "%s is a replica: reconnecting", shown);
        /* Holders wait for the new primary too, and must reclaim their locks before we get one. */
        node_record_outage(to->node, ATTEMPT_NOT_SENT);
        route_disconnect(to, why);
        return ATTEMPT_DEMOTED;
    }
    connect_log(route->connect, "%s is a replica now: reconnecting", shown);
    error_set(why, FAILED, EXIT_UNREACHABLE, "%s has become a replica, and %s no other server",
              shown, route->sentinel ? "the Sentinels name" : "the address leads to");
    why->cause = CAUSE_REPLICA;
    route_disconnect(to, why);
    return ATTEMPT_DEMOTED;
}

void route_disconnect_if_unusable(const struct destination *to) {
    struct error why;

    if (to->node->on.sent != to->node->on.answered)
        return;
    if (node_is_unusable(to->node, &why)) {
        route_disconnect(to, &why);
    } else if (!to->route->served && node_hello_says_replica(to->node)) {
        error_set(&why, FAILED, EXIT_UNREACHABLE, "%s is a replica", to->node->address->display);
        route_disconnect(to, &why);
    }
}
