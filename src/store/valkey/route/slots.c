/* slots.c - learns which node of a cluster has a slot, from redirections and from CLUSTER SLOTS. */
#include "base/clock.h"
#include "store/valkey/route/nodes.h"
#include "wire/server_error.h"

enum {
    DOWN_MS = 100, /* for this long after a node has failed, redirections to it are not followed */
    NAMELESS_MS = 2000,   /* for this long, a new request retries a redirection to no host */
    MAP_FIRST_MS = 20,    /* delay before the first CLUSTER SLOTS; short commands never send it */
    MAP_LATEST_MS = 60000 /* the maximum interval, because nodes join and leave */
};

/* Returns the host to assume if the node announces a port without a host. */
static const char *host_of(const struct node *node) {
    return *node->announced.host ? node->announced.host : node->server.host;
}

/* Returns true if the server is a cluster node. HELLO usually says so. But HELLO is skipped if the
 * previous connection broke during it, and then only a cluster error in `reply` shows it. */
static bool reply_reveals_cluster(const struct node *node, const redisReply *reply) {
    enum server_fault fault;

    if (wire_mode(node->wire) != MODE_UNKNOWN || reply->type != REDIS_REPLY_ERROR)
        return wire_mode(node->wire) == MODE_CLUSTER;
    fault = server_error_fault(reply->str);
    return fault == FAULT_MOVED || fault == FAULT_ASK || fault == FAULT_CLUSTER_DOWN;
}

void route_on_reply(struct route *route, struct node *node, const redisReply *reply) {
    const struct address *url = node->url;

    if (url->topology == ADDRESS_ONE && reply_reveals_cluster(node, reply)) {
        route->clustered = true;
        route->follows = url->kind == ADDRESS_TCP && !url->db && !url->is_member;
    }
    if (route->follows && !route->mapped_ms && route->map_ms == CLOCK_NEVER)
        route->map_ms = clock_now_ms() + MAP_FIRST_MS;
}

void route_record_slot_owner(const struct destination *to) {
    if (!to->route->follows)
        return;
    route_set_slot_owner(to->route, to->node, to->slot);
    route_entry_of(to->route, to->node)->vouched = true;
}

static void send_cluster_slots(struct route *route, struct node *node) {
    const char *words[] = {"CLUSTER", "SLOTS"};

    connect_log(node->connect, "> CLUSTER SLOTS");
    node_send(node, NULL, AUX_MAP, 2, words);
    route->mapping = node;
    route->mapped_ms = clock_now_ms();
    route->map_ms = route->mapped_ms + MAP_LATEST_MS;
}

/* Improves the error in `why` if a redirection goes to a mapped address or back to the same node.
 * The redirection is still followed, because behind a load balancer the same address may lead to
 * another node next time. A redirection loop may time out at any hop, so every hop to a mapped
 * address mentions --map-address. */
static void explain_redirect(const struct node *from, const struct node *target,
                             const struct endpoint *announced, struct error *why) {
    char place[ENDPOINT_TEXT_BYTES], mapped[ENDPOINT_TEXT_BYTES];

    address_format_endpoint(announced, place);
    address_format_endpoint(&target->server, mapped);
    if (!route_is_same_endpoint(announced, &target->server))
        error_set(why, FAILED, EXIT_UNREACHABLE,
                  "%s names the node %s, which is mapped to %s, but %s: check --map-address",
                  from->address->display, place, mapped,
                  target == from ? "that leads back to it" : "no node has served the lock in time");
    else if (target == from)
        error_set(why, FAILED, EXIT_UNREACHABLE,
                  "%s names the node %s, but that address leads back to it: give the right one "
                  "with --map-address %s=HOST:PORT",
                  from->address->display, place, place);
    else
        return;
    why->advises_map = true;
}

static void explain_unusable_redirect(const struct route *route, const struct node *node,
                                      const char *error, struct error *why) {
    char right[CLUSTER_URL_BYTES];

    cluster_write_url(node->url, "+cluster", right);
    if (route->clustered)
        error_set(why, FAILED, EXIT_CONFIG,
                  "%s does not say which node has the lock ('%.300s'): give each node its "
                  "cluster-announce-hostname, or set cluster-preferred-endpoint-type to ip, and "
                  "save that",
                  node->address->display, error);
    else
        error_set(why, FAILED, EXIT_CONFIG, "%s is a node of a cluster ('%.300s'): use %s",
                  node->address->display, error, right);
    why->cause = CAUSE_TOPOLOGY;
}

enum attempt_end route_redirect(struct destination *to, enum attempt_end end, const char *error,
                                struct error *why) {
    struct route *route = to->route;
    struct endpoint server;
    enum address_trust trust;
    struct node *target;

    if (!route->clustered || !cluster_read_redirect(error, host_of(to->node), &server)) {
        explain_unusable_redirect(route, to->node, error, why);
        /* For a moment after a node has restarted, the others do not know its host name. */
        if (route->clustered && to->was_located)
            return ATTEMPT_MISCONFIGURED;
        return route->clustered && clock_now_ms() < to->first_ms + NAMELESS_MS ? ATTEMPT_MOVED
                                                                               : ATTEMPT_REJECTED;
    }
    if (cluster_may_follow(route->url, route->connect, &server, &trust, why) != DONE)
        return ATTEMPT_REJECTED;
    to->was_located = true;
    target = route_find_or_add_node(route, &server, trust);
    if (!target || !node_prepare(target, &route->nodes)) {
        error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
        return ATTEMPT_REJECTED;
    }
    explain_redirect(to->node, target, &server, why);
    if (!route->node_ids.has_reply && route->mapping != to->node && *target->announced.host)
        send_cluster_slots(route, to->node); /* get the node ids for the identity check */
    if (end == ATTEMPT_MOVED && route->slots) {
        route->slots[to->slot] = 0;
        if (route->mapped_ms && !route->mapping) /* more slots than this one may have moved */
            route->map_ms = clock_earlier(route->map_ms, route->mapped_ms + MAP_AGAIN_MS);
    }
    /* Do not follow a redirection to a node that has just failed: the other nodes keep naming a
     * dead primary until its replica is promoted. A withdrawal is the exception. It has no time for
     * a backoff, and a node that was only suspended must receive it along with the acquire. */
    if (!to->withdraws && target->failed_ms && !target->doubted_ms &&
        !route_is_responsive(target) && target->ended.why.cause == CAUSE_UNREACHABLE &&
        clock_now_ms() < target->failed_ms + DOWN_MS) {
        *why = target->ended.why;
        return ATTEMPT_NOT_SENT;
    }
    if (end == ATTEMPT_MOVED)
        route_set_slot_owner(route, target, to->slot);
    route_entry_of(route, target)->vouched = true;
    to->redirect_to = target;
    return end;
}

/* ---- CLUSTER SLOTS ---- */

static void record_slot_range(void *arg, const struct slot_range *range) {
    struct route *route = arg;
    enum address_trust trust;
    struct node *node;

    if (!range->named ||
        cluster_may_follow(route->url, route->connect, &range->server, &trust, NULL) != DONE)
        return;
    node = route_find_or_add_node(route, &range->server, trust);
    if (!node || !range->primary || (node->failed_ms && !route_is_responsive(node)))
        return;
    for (unsigned slot = range->first; slot <= range->last; slot++) {
        const struct node *owner = route_slot_owner(route, slot);

        if (!owner || !route_is_responsive(owner) || route_is_responsive(node))
            route_set_slot_owner(route, node, slot);
    }
}

/* Stops using a node that the cluster no longer lists, because its address may belong to another
 * server by now. */
static void retire_node(struct route *route, struct node *node) {
    struct error why;

    route_forget_slots(route, node);
    if (node->users || !node->wire || !wire_is_open_or_connecting(node->wire))
        return;
    error_set(&why, FAILED, EXIT_UNREACHABLE, "%s has left the cluster", node->address->display);
    route_disconnect_node(route, node, &why);
}

void route_on_slot_map(struct route *route, struct node *node, const redisReply *reply) {
    struct error why;

    if (reply->type == REDIS_REPLY_ERROR)
        connect_log(node->connect, "< CLUSTER SLOTS: %.*s", server_error_safe_length(reply->str),
                    reply->str);
    else
        connect_log(node->connect, "< %zu ranges of slots", reply->elements);
    route->mapping = NULL;
    route->map_ms = route->mapped_ms + MAP_LATEST_MS;
    if (node_is_wrong_server(node))
        return;
    if (reply->type == REDIS_REPLY_ERROR && server_error_is_transient(reply->str)) {
        /* A node that is loading or busy still redirects, but without its node ids no announced
         * node can be used. So ask another host. */
        server_error_set(&why, node->address->display, "CLUSTER", reply->str);
        if (!route->node_ids.has_reply && !node->on.worked)
            route_leave_refusing_node(route, node, &why);
        return;
    }
    cluster_record_node_ids(&route->node_ids, reply);
    if (reply->type != REDIS_REPLY_ARRAY || !reply->elements)
        return;
    for (unsigned i = route->seeds; i < route->count; i++)
        route->all[i].listed = false;
    cluster_read_slots(reply, host_of(node), record_slot_range, route);
    for (unsigned i = route->seeds; i < route->count; i++) {
        route->all[i].gone = !route->all[i].listed;
        if (route->all[i].gone)
            retire_node(route, route->all[i].node);
    }
}

void route_schedule_slot_map(struct route *route) {
    if (route->follows && !route->mapped_ms)
        route->map_ms = 0;
}

void route_refresh_slot_map_if_due(struct route *route, struct pollset *pollset) {
    struct node *node;

    if (route->map_ms == CLOCK_NEVER)
        return;
    if (clock_now_ms() < route->map_ms) {
        pollset_wake_by(pollset, route->map_ms);
        return;
    }
    node = route_choose_fallback_node(route);
    if (route_is_responsive(node))
        send_cluster_slots(route, node);
}
