/* primary.c - leads the node to the primary that the Sentinels name, and has them confirm it. */
#include "store/valkey/route/nodes.h"

bool route_process_sentinels(struct route *route) {
    struct node *node = route->nodes;
    struct endpoint primary;
    enum outcome outcome;
    struct error why;
    bool asked = route->awaits_sentinels;

    if (!sentinel_next(route->sentinel, &outcome, &primary, &why))
        return false;
    route->awaits_sentinels = false;
    if (outcome == DONE && sentinel_take_failover(route->sentinel))
        node_record_failover(node);
    if (outcome != DONE && asked) {
        route_end_connection(route, node, &why, false, false);
    } else if (outcome == DONE && !route_is_same_endpoint(&node->announced, &primary)) {
        error_set(&why, UNSURE, EXIT_UNREACHABLE, "%s is no longer the primary",
                  node->address->display);
        if (wire_connection_id(node->wire))
            route_disconnect_node(route, node, &why);
        route_set_address(route, node, &primary, TRUST_SERVER);
    }
    if (outcome == DONE && asked)
        wire_connect(node->wire);
    return true;
}

struct replica_view route_replica_view(const struct destination *to) {
    const struct sentinel *sentinel = to->route->sentinel;
    struct replica_view view = to->node->on.replicas.view;

    view.has_sentinels = sentinel != NULL;
    view.is_failing_over = sentinel && sentinel_is_failing_over(sentinel);
    if (sentinel && sentinel_known_replicas(sentinel) > view.known)
        view.known = sentinel_known_replicas(sentinel);
    return view;
}

void route_disconnect_sentinels(const struct route *route) {
    if (route->sentinel)
        sentinel_drop(route->sentinel);
}

void route_confirm_primary(const struct destination *to) {
    struct sentinel *sentinel = to->route->sentinel;

    if (!sentinel || to->node->on.replicas.is_confirming)
        return;
    node_begin_confirmation(to->node);
    sentinel_query(sentinel);
}

bool route_collect_confirmation(const struct route *route) {
    struct sentinel_check check;

    if (!route->nodes->on.replicas.is_confirming || !sentinel_finish_check(route->sentinel, &check))
        return false;
    node_end_confirmation(route->nodes, &check);
    return true;
}
