/* connect.c - connects to the chosen node, explains why that fails, and polls all connections. */
#include <stdio.h>
#include <string.h>

#include "store/valkey/route/nodes.h"

/* With Sentinels, asks them for the primary before connecting. A withdrawal instead reconnects
 * directly to the server that got its acquire, because the Sentinels name no primary while that one
 * is stalled. No other request may use such a connection: the server may no longer be the
 * primary. */
static void connect_behind_sentinels(const struct destination *to, bool may_bypass) {
    struct route *route = to->route;
    struct node *node = to->node;
    struct error why;

    wire_disconnect_if_closed(node->wire);
    if (route->bypassed_sentinels && wire_connection_id(node->wire) && !to->withdraws) {
        error_set(&why, FAILED, EXIT_UNREACHABLE, "%s may no longer be the primary",
                  node->address->display);
        route_disconnect_node(route, node, &why);
    }
    if (wire_connection_id(node->wire))
        return;
    route->bypassed_sentinels = may_bypass;
    route->awaits_sentinels = !may_bypass;
    if (route->awaits_sentinels)
        sentinel_query(route->sentinel);
    else
        wire_connect(node->wire);
}

void route_connect(struct destination *to, bool may_bypass) {
    if (to->route->sentinel)
        connect_behind_sentinels(to, may_bypass);
    else
        wire_connect(to->node->wire);
    to->ends = to->node->ends;
}

bool route_is_connecting_or_open(const struct destination *to) {
    return wire_is_open_or_connecting(to->node->wire) || to->route->awaits_sentinels;
}

int64_t route_lookup_begun_ms(const struct destination *to) {
    return to->route->awaits_sentinels ? sentinel_lookup_begun_ms(to->route->sentinel)
                                       : wire_lookup_begun_ms(to->node->wire);
}

void route_explain_timeout(const struct destination *to, struct error *why) {
    if (to->route->awaits_sentinels) {
        sentinel_explain_failure(to->route->sentinel, why);
        return;
    }
    wire_timeout_error(to->node->wire, why);
    route_explain_failure(to->route, to->node, why);
}

void route_explain_failure(const struct route *route, const struct node *node, struct error *why) {
    const struct sentinel *sentinel = route->sentinel;
    bool asks_about_replicas = node->on.barrier.until_ms || node->on.replicas.counting_ms;
    size_t used = strlen(why->text);

    if (asks_about_replicas && !route_expects_failover(route))
        snprintf(why->text + used, sizeof why->text - used,
                 "; if a proxy hangs up at WAIT or INFO, set min-replicas to 0");
    if (sentinel && why->cause == CAUSE_UNREACHABLE) {
        const struct error quoted = *why;

        error_set(why, FAILED, why->status, "%s (the Sentinel %s names it)", quoted.text,
                  sentinel_source_name(sentinel));
        error_copy_detail(why, &quoted);
    }
    if (!node->on.answered && (why->cause == CAUSE_UNREACHABLE || why->cause == CAUSE_PROTOCOL))
        address_append_map_advice(node->address, why);
}

void route_before_poll(struct route *route, struct pollset *pollset) {
    route_refresh_slot_map_if_due(route, pollset);
    if (route->sentinel)
        sentinel_before_poll(route->sentinel, pollset);
    for (struct node *node = route->nodes; node; node = node->next)
        wire_before_poll(node->wire, pollset);
}

void route_after_poll(struct route *route, const struct pollset *pollset) {
    if (route->sentinel)
        sentinel_after_poll(route->sentinel, pollset);
    for (struct node *node = route->nodes; node; node = node->next)
        wire_after_poll(node->wire, pollset);
}
