/* identity.c - verifies the identity of a server, and handles a wrong one: see identity.h. */
#include "store/valkey/identity.h"

#include "base/clock.h"
#include "store/valkey/internal.h"
#include "store/valkey/sentinel.h"
#include "wire/server_error.h"

/* After this uptime, the Sentinels would have learnt the run id of a restarted primary. */
enum { RESTARTED_S = SENTINEL_STALE_MS * 2 / 1000 };

/* ---- the identity query ---- */

void route_query_identity(struct node *node) {
    const struct route *route = &node->store->route;

    if (!*node->announced.host)
        return; /* the address is from the URL, so it is trusted */
    if (!route->sentinel && route->node_ids.has_reply && !route->node_ids.count)
        return; /* the trusted node has refused, so there is nothing to compare with */
    node_send_identity_query(node);
}

bool route_awaits_node_ids(const struct node *node) {
    const struct route *route = &node->store->route;

    return node->on.proof.state == PROOF_ASKED && route->mapping && !route->node_ids.has_reply &&
           wire_is_open(node->wire);
}

/* Records the result of the identity check, and resumes the requests that waited for it. */
static void record_identity_result(struct node *node, bool accepted) {
    struct sentinel *sentinel = node->store->route.sentinel;
    bool wrong;

    node_record_identity(node, accepted);
    wrong = node_is_wrong_server(node);
    if (!wrong && sentinel)
        sentinel_record_used_primary(sentinel, node->store->route.primary.history);
    for (struct valkey_lock *lock = lock_of(node->users); lock; lock = lock_after(lock)) {
        if (lock->inflight.state == QUEUED && wire_is_open(node->wire))
            valkey_send_request(lock);
        else if (lock->inflight.state == BACKING_OFF && !wrong && sentinel)
            valkey_wake_at(lock, 0);
    }
}

/* Warns the user, once, that the server refuses the command that checks its identity. Does not warn
 * if the server requires credentials: it then refuses every command, which is reported
 * separately. */
static void warn_identity_unchecked(struct node *node, const redisReply *reply) {
    struct valkey *v = node->store;
    bool wants_login =
        wire_greeting_error(node->wire) ||
        (reply->type == REDIS_REPLY_ERROR && server_error_fault(reply->str) == FAULT_LOGIN);

    if (v->warned || wants_login || node_is_wrong_server(node))
        return;
    v->warned = true;
    error_set(&v->store.unchecked, FAILED, EXIT_REFUSED,
              v->route.sentinel
                  ? "%s refuses INFO, so vlock cannot check that it is the primary that "
                    "the Sentinels monitor: allow the user +info on every server, and save that"
                  : "%s refuses CLUSTER SLOTS, so vlock cannot check that it is a node "
                    "of this cluster: allow the user +cluster|slots on every node, and save that",
              node->address->display);
}

static void on_info_reply(struct node *node, const redisReply *info) {
    struct service_facts service = sentinel_reports_for_identity_check(node->store->route.sentinel);
    struct route *route = &node->store->route;
    enum identity identity;
    bool restarted;

    route->primary = identity_read_info(info->type == REDIS_REPLY_ERROR ? NULL
                                        : info->str                     ? info->str
                                                                        : "");
    identity = identity_check_primary(&route->primary, &service);
    restarted = service.same_address && route->primary.up_s < RESTARTED_S;
    route->is_likely_primary = restarted || identity == IDENTITY_PROMOTED;
    if (identity == IDENTITY_NO_INFO)
        warn_identity_unchecked(node, info);
    record_identity_result(node, !identity_is_refused(identity));
}

static void on_cluster_slots_reply(struct node *node, const redisReply *slots) {
    struct node_ids *node_ids = &node->store->route.node_ids;
    enum identity_match match = cluster_match_node_ids(node_ids, slots);

    if (match == MATCH_UNKNOWN && node_ids->count && slots->type == REDIS_REPLY_ERROR)
        warn_identity_unchecked(node, slots);
    record_identity_result(node, match != MATCH_NO);
}

/* Handles the reply to INFO or CLUSTER SLOTS. Only a permanent refusal lets a server skip the
 * check. A transient error closes the connection: a server that is busy with a script refuses the
 * check, but might still run the request that follows. */
void route_on_identity_reply(struct node *node, const redisReply *reply) {
    struct route *route = &node->store->route;
    struct error why;

    if (reply->type == REDIS_REPLY_ERROR && server_error_is_transient(reply->str) &&
        !wire_greeting_error(node->wire)) {
        server_error_set(&why, node->address->display, route->sentinel ? "INFO" : "CLUSTER",
                         reply->str);
        node_disconnect(node, &why);
    } else if (route->sentinel) {
        on_info_reply(node, reply);
    } else if (route->node_ids.has_reply || route->node_ids.count) {
        on_cluster_slots_reply(node, reply);
    } else {
        error_set(&why, FAILED, EXIT_UNREACHABLE, "no node has told whether %s is of the cluster",
                  node->address->display);
        node_disconnect(node, &why);
    }
}

void route_recheck_identity(struct node *node) {
    struct service_facts service;

    if (node->on.proof.state != PROOF_FAILED)
        return;
    service = sentinel_reports_for_identity_check(node->store->route.sentinel);
    if (identity_is_proven(identity_check_primary(&node->store->route.primary, &service)))
        record_identity_result(node, true);
}

/* ---- which requests and replies are allowed ---- */

/* Returns true if only the holder's own server can answer the request with YES. */
static bool needs_holder_token(const struct request *request) {
    enum request_kind kind = request->peek.as_holder ? REQ_RENEW : request->kind;

    return kind == REQ_RENEW || kind == REQ_RELEASE || kind == REQ_EXTEND || kind == REQ_RESET;
}

/* Returns true if a waiter may send its acquire to a server that is probably the primary, but not
 * verified yet. Only a waiter can tell a restarted primary that the lock had a holder. It must do
 * so before the Sentinels verify that primary, or newer clients could get the lock first. The
 * server's answer is not used. Once the server has granted the lock, there is nothing left to tell
 * it. */
static bool may_report_lost_holder(const struct valkey_lock *lock) {
    return valkey_of(lock)->route.is_likely_primary && lock->request.kind == REQ_ACQUIRE &&
           lock->request.waits && *lock->wait.ticket && lock->inflight.undo != REQ_RELEASE;
}

/* Returns true for an acquire that can be undone without harm. Undoing would cost a queued waiter
 * its position, and cannot bring back a run that the acquire has stopped or superseded. */
static bool is_easy_to_undo(const struct valkey_lock *lock) {
    const struct request *request = &lock->request;
    bool has_place = request->waits && *lock->wait.ticket;

    return request->kind == REQ_ACQUIRE && !has_place && !request->job.latest &&
           !request->job.preempts;
}

bool valkey_identity_allows_request(const struct valkey_lock *lock) {
    const struct node *node = lock->node;
    const struct request *request = &lock->request;

    if (needs_holder_token(request) || request->kind == REQ_WITHDRAW)
        /* such a request can change only our own grant or queue entry */
        return true;
    if (node_is_wrong_server(node))
        return may_report_lost_holder(lock);
    if (node->on.proof.state == PROOF_ACCEPTED)
        return true;
    /* The identity check is pending. Its reply arrives before the reply to this request. */
    if (valkey_sends_remembered_pause(lock))
        return false;
    if (store_only_reads(request->kind))
        return true;
    return is_easy_to_undo(lock) && !node->doubted_ms;
}

bool valkey_identity_rejects_reply(const struct valkey_lock *lock, bool yes) {
    const struct valkey *v = valkey_of(lock);

    if (!node_is_wrong_server(lock->node))
        return false;
    if (lock->request.kind == REQ_WITHDRAW)
        return !v->route.sentinel; /* in a cluster, another node may have the acquire */
    if (!needs_holder_token(&lock->request))
        return true; /* any server could have given this answer */
    /* This unverified server knows the token only because we have reclaimed the lock there, so its
     * YES must not extend the lease. */
    if (yes && lock->own.is_unproven)
        return lock->inflight.purpose != PURPOSE_RECLAIM && lock->request.kind != REQ_RELEASE;
    if (yes)
        return false; /* only the holder's own server knows the token */
    /* The Sentinels cannot verify a restarted primary at once. If that primary has lost the lock,
     * the holder must not keep running until they can. So a client that was served before accepts
     * the NO. */
    return !(v->route.sentinel && v->served);
}

/* ---- a wrong server ---- */

static enum attempt_end reject_unproven_primary(struct node *node, struct error *why) {
    struct sentinel *sentinel = node->store->route.sentinel;
    const char *run = node->store->route.primary.run;

    error_set(why, FAILED, EXIT_UNREACHABLE,
              "%s is not the server that the Sentinels monitor: %s%.8s", node->address->display,
              *run ? "they do not give its run id " : "its INFO has no run id", run);
    address_append_map_advice(node->address, why);
    sentinel_refresh(sentinel);
    return ATTEMPT_NOT_SENT;
}

/* Returns true if the request should treat a wrong server like a dead node and retry, instead of
 * failing. An address may lead to a wrong server only briefly, until the cluster has replaced the
 * node. */
static bool may_retry_wrong_server(const struct valkey_lock *lock) {
    if (valkey_of(lock)->served)
        return true; /* the URL has worked before */
    if (*lock->node->announced.host && lock->request.retry.patient)
        return true; /* the caller can wait for the cluster */
    return lock->inflight.guessed && route_has_alternative(lock); /* only a fallback node */
}

enum attempt_end route_reject_wrong_server(struct valkey_lock *lock, struct error *why) {
    struct node *node = lock->node;
    struct valkey *v = node->store;

    if (v->route.sentinel)
        return reject_unproven_primary(node, why);
    node_mark_failed(node, NULL);
    route_forget_slots(node);
    if (*node->announced.host) {
        error_set(why, FAILED, EXIT_CONFIG, "%s is %s", node->address->display,
                  node_is_outside_cluster(node) ? "a server that is in no cluster"
                                                : "not a node of this cluster");
        address_append_map_advice(node->address, why);
        why->cause = CAUSE_TOPOLOGY;
        v->route.node_ids.has_reply = false; /* our own list of node ids may be outdated */
    } else {
        node_is_unusable(node, why);
    }
    if (!may_retry_wrong_server(lock))
        return ATTEMPT_REJECTED;
    why->status = EXIT_UNREACHABLE;
    why->cause = CAUSE_UNREACHABLE;
    return ATTEMPT_NOT_SENT;
}

void route_disconnect_if_wrong_server(struct node *node) {
    struct error why;

    if (!node_is_wrong_server(node))
        return;
    if (node->on.sent != node->on.answered)
        return; /* a grant may still have to be undone there */
    if (node->store->route.sentinel &&
        clock_now_ms() < node->on.proof.failed_ms + SENTINEL_STALE_MS)
        return; /* the Sentinels may still verify it, and holders use this connection meanwhile */
    error_set(&why, FAILED, EXIT_UNREACHABLE, "%s is not the server meant", node->address->display);
    address_append_map_advice(node->address, &why);
    node_disconnect(node, &why);
}
