/* identity.c - checks that an address announced by a Sentinel or a cluster node leads to the
 * intended server.
 *
 * With a tunnel, a mapped port or a reused address, a wrong server may answer at that address. A
 * lock on that server would exclude nobody. So each connection to an announced address begins with
 * an identity query, in the same write as its first request:
 *
 *     with Sentinels   INFO           see sentinel/identity_rule.h
 *     in a cluster     CLUSTER SLOTS  it must share a node id with the reply of a trusted node
 *
 * The hosts of the URL are trusted, and so is a node that has passed the check. If a server refuses
 * the query, vlock cannot check it, and continues with a warning. Even the real primary counts as a
 * wrong server until its identity is proven. */
#include "base/clock.h"
#include "store/valkey/route/nodes.h"
#include "wire/server_error.h"

/* After this uptime, the Sentinels would have learnt the run id of a restarted primary. */
enum { RESTARTED_S = SENTINEL_STALE_MS * 2 / 1000 };

/* ---- the identity query ---- */

void route_query_identity(const struct route *route, struct node *node) {
    if (!*node->announced.host)
        return; /* the address is from the URL, so it is trusted */
    if (!route->sentinel && route->node_ids.has_reply && !route->node_ids.count)
        return; /* the trusted node has refused, so there is nothing to compare with */
    node_send_identity_query(node);
}

bool route_awaits_node_ids(const struct route *route, const struct node *node) {
    return node->on.proof.state == PROOF_ASKED && route->mapping && !route->node_ids.has_reply &&
           wire_is_open(node->wire);
}

static void record_identity_result(struct route *route, struct node *node, bool accepted) {
    node_record_identity(node, accepted);
    if (route->sentinel && !node_is_wrong_server(node))
        sentinel_record_used_primary(route->sentinel, route->primary.history);
}

/* Warns the user, once, that the server refuses the command that checks its identity. Does not warn
 * if the server requires credentials: it then refuses every command, which is reported
 * separately. */
static void warn_identity_unchecked(struct route *route, struct node *node,
                                    const redisReply *reply) {
    bool wants_login =
        wire_greeting_error(node->wire) ||
        (reply->type == REDIS_REPLY_ERROR && server_error_fault(reply->str) == FAULT_LOGIN);

    if (route->has_warned || wants_login || node_is_wrong_server(node))
        return;
    route->has_warned = true;
    error_set(route->warning, FAILED, EXIT_REFUSED,
              route->sentinel
                  ? "%s refuses INFO, so vlock cannot check that it is the primary that "
                    "the Sentinels monitor: allow the user +info on every server, and save that"
                  : "%s refuses CLUSTER SLOTS, so vlock cannot check that it is a node "
                    "of this cluster: allow the user +cluster|slots on every node, and save that",
              node->address->display);
}

static void on_info_reply(struct route *route, struct node *node, const redisReply *info) {
    struct service_facts service = sentinel_reports_for_identity_check(route->sentinel);
    enum identity identity;
    bool restarted;

    route->primary = identity_read_info(info->type == REDIS_REPLY_ERROR ? NULL
                                        : info->str                     ? info->str
                                                                        : "");
    identity = identity_check_primary(&route->primary, &service);
    restarted = service.same_address && route->primary.up_s < RESTARTED_S;
    route->is_likely_primary = restarted || identity == IDENTITY_PROMOTED;
    if (identity == IDENTITY_NO_INFO)
        warn_identity_unchecked(route, node, info);
    record_identity_result(route, node, !identity_is_refused(identity));
}

static void on_cluster_slots_reply(struct route *route, struct node *node,
                                   const redisReply *slots) {
    struct node_ids *node_ids = &route->node_ids;
    enum identity_match match = cluster_match_node_ids(node_ids, slots);

    if (match == MATCH_UNKNOWN && node_ids->count && slots->type == REDIS_REPLY_ERROR)
        warn_identity_unchecked(route, node, slots);
    record_identity_result(route, node, match != MATCH_NO);
}

/* Handles the reply to INFO or CLUSTER SLOTS. Only a permanent refusal lets a server skip the
 * check. A transient error closes the connection: a server that is busy with a script refuses the
 * check, but might still run the request that follows. */
bool route_on_identity_reply(struct route *route, struct node *node, const redisReply *reply) {
    struct error why;

    if (reply->type == REDIS_REPLY_ERROR && server_error_is_transient(reply->str) &&
        !wire_greeting_error(node->wire)) {
        server_error_set(&why, node->address->display, route->sentinel ? "INFO" : "CLUSTER",
                         reply->str);
    } else if (route->sentinel) {
        on_info_reply(route, node, reply);
        return true;
    } else if (route->node_ids.has_reply || route->node_ids.count) {
        on_cluster_slots_reply(route, node, reply);
        return true;
    } else {
        error_set(&why, FAILED, EXIT_UNREACHABLE, "no node has told whether %s is of the cluster",
                  node->address->display);
    }
    route_disconnect_node(route, node, &why);
    return false;
}

bool route_recheck_identity(struct route *route) {
    struct service_facts service;

    if (route->nodes->on.proof.state != PROOF_FAILED)
        return false;
    service = sentinel_reports_for_identity_check(route->sentinel);
    if (!identity_is_proven(identity_check_primary(&route->primary, &service)))
        return false;
    record_identity_result(route, route->nodes, true);
    return true;
}

/* ---- a wrong server ---- */

static enum attempt_end reject_unproven_primary(struct route *route, struct node *node,
                                                struct error *why) {
    const char *run = route->primary.run;

    error_set(why, FAILED, EXIT_UNREACHABLE,
              "%s is not the server that the Sentinels monitor: %s%.8s", node->address->display,
              *run ? "they do not give its run id " : "its INFO has no run id", run);
    address_append_map_advice(node->address, why);
    sentinel_refresh(route->sentinel);
    return ATTEMPT_NOT_SENT;
}

/* Returns true if the request should treat a wrong server like a dead node and retry, instead of
 * failing. An address may lead to a wrong server only briefly, until the cluster has replaced the
 * node. */
static bool may_retry_wrong_server(const struct destination *to, bool is_patient) {
    if (to->route->served)
        return true; /* the URL has worked before */
    if (*to->node->announced.host && is_patient)
        return true;
    return to->guessed && route_has_alternative(to); /* only a fallback node */
}

enum attempt_end route_reject_wrong_server(const struct destination *to, bool is_patient,
                                           struct error *why) {
    struct node *node = to->node;
    struct route *route = to->route;

    if (route->sentinel)
        return reject_unproven_primary(route, node, why);
    node_mark_failed(node, NULL);
    route_forget_slots(route, node);
    if (*node->announced.host) {
        error_set(why, FAILED, EXIT_CONFIG, "%s is %s", node->address->display,
                  node_is_outside_cluster(node) ? "a server that is in no cluster"
                                                : "not a node of this cluster");
        address_append_map_advice(node->address, why);
        why->cause = CAUSE_TOPOLOGY;
        route->node_ids.has_reply = false; /* our own list of node ids may be outdated */
    } else {
        node_is_unusable(node, why);
    }
    if (!may_retry_wrong_server(to, is_patient))
        return ATTEMPT_REJECTED;
    why->status = EXIT_UNREACHABLE;
    why->cause = CAUSE_UNREACHABLE;
    return ATTEMPT_NOT_SENT;
}

void route_disconnect_if_wrong_server(const struct destination *to) {
    struct error why;

    if (!node_is_wrong_server(to->node))
        return;
    if (to->node->on.sent != to->node->on.answered)
        return; /* a grant may still have to be undone there */
    if (to->route->sentinel && clock_now_ms() < to->node->on.proof.failed_ms + SENTINEL_STALE_MS)
        return; /* the Sentinels may still verify it, and holders use this connection meanwhile */
    error_set(&why, FAILED, EXIT_UNREACHABLE, "%s is not the server meant",
              to->node->address->display);
    address_append_map_advice(to->node->address, &why);
    route_disconnect(to, &why);
}
