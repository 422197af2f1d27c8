/* errors.c - decides how an attempt ends whose script was answered with an error. */
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "store/valkey/request/attempt.h"
#include "store/valkey/request/script.h"
#include "wire/server_error.h"

enum { ELSEWHERE_MS = 3000 };

/* Returns true if the request leaves a server that cannot serve it for another one. */
static bool skip_server(struct valkey_lock *lock, const struct error *why) {
    if (!route_skip_server(&lock->to, why))
        return false;
    lock->inflight->shards_asked = false;
    return true;
}

void valkey_record_slot_owner(const struct valkey_lock *lock) {
    if (!lock->inflight->retry.asking && lock->inflight->keys)
        route_record_slot_owner(&lock->to);
}

/* Answers LOST to a holder whose key now has another data type than a string. */
static enum attempt_end answer_lost_for_wrong_key_type(const char *error, struct store_event *out) {
    const char *type = server_error_key_type(error);
    struct answer *answer = &out->answer;

    *answer = (struct answer){.loss_reason = LOSS_REASON_OVERWRITTEN,
                              .ttl_ms = TTL_NONE,
                              .queue.place = -1};
    text_copy(answer->holder, sizeof answer->holder, type ? type : "", type ? strlen(type) : 0);
    out->outcome = LOST;
    return ATTEMPT_ANSWERED;
}

/* Closes the connection, and returns `end`. Used if a proxy may have added or dropped a reply, so
 * that later replies would match the wrong requests, or if the server is unavailable and another
 * one may be reachable. */
static enum attempt_end disconnect_and_return(struct valkey_lock *lock, enum attempt_end end,
                                              const struct error *why) {
    route_disconnect(&lock->to, why);
    return end;
}

/* Reconnects, at most every ELSEWHERE_MS, while the server is unavailable. A server that is loading
 * its data or has lost its primary may have been replaced by another one at the same address. */
static enum attempt_end reconnect_periodically(struct valkey_lock *lock, const struct error *why) {
    struct valkey *v = valkey_of(lock);
    int64_t now_ms = clock_now_ms();

    if (now_ms < v->requests->reconnected_ms + ELSEWHERE_MS)
        return ATTEMPT_UNAVAILABLE;
    v->requests->reconnected_ms = now_ms;
    route_disconnect_silent(&lock->to, why);
    return ATTEMPT_UNAVAILABLE;
}

/* Handles CLUSTERDOWN. Every node replies so during a failover, which passes. But a node that has
 * lost its state or is partitioned replies so for ever, so other nodes are tried too. If the URL
 * cannot lead to other nodes, retry only if the server has served us before: it may be
 * restarting. */
static enum attempt_end on_cluster_down(struct valkey_lock *lock, const char *name,
                                        const char *error, struct error *why) {
    const struct valkey *v = valkey_of(lock);
    int64_t since_ms = lock->inflight->retry.unavailable_ms;

    if (v->route.follows && skip_server(lock, why))
        return ATTEMPT_UNAVAILABLE;
    if (v->route.follows) /* the holders cannot reach their locks either */
        node_record_outage(lock->to.node, ATTEMPT_NOT_SENT);
    if (v->route.follows && since_ms && clock_now_ms() >= since_ms + ELSEWHERE_MS)
        return reconnect_periodically(lock, why);
    if (v->route.follows || v->route.served)
        return ATTEMPT_UNAVAILABLE;
    server_error_set_advice(why, lock->to.node->address->display, name, error,
                            "it is a node of a cluster: use a valkey+cluster:// URL");
    why->status = EXIT_CONFIG;
    why->cause = CAUSE_TOPOLOGY;
    return ATTEMPT_REJECTED;
}

/* Handles MOVED or ASK. A listing does not follow ASK, because it scans the node itself, and its
 * key only selects that node. */
static enum attempt_end on_redirect(struct valkey_lock *lock, enum attempt_end end,
                                    const char *error, struct error *why) {
    error_set(why, FAILED, EXIT_UNREACHABLE,
              "%s leads to another node (%.300s), and no node has answered in time: retry soon",
              lock->to.node->address->display, error);
    if (end == ATTEMPT_ASK)
        valkey_record_slot_owner(lock);
    if (end == ATTEMPT_ASK && lock->policy->script == LUA_LIST)
        return ATTEMPT_SPLIT;
    return route_redirect(&lock->to, end, error, why);
}

/* Returns how the attempt ends, after out->why has been set from the error reply. */
static enum attempt_end classify_error_reply(struct valkey_lock *lock, const char *name,
                                             const char *error, struct store_event *out) {
    const struct policy *policy = lock->policy;
    bool by_holder = lock->request.id && (policy->does == RENEWS || policy->does == RELEASES);

    switch (server_error_fault(error)) {
    case FAULT_UNKNOWN:
    case FAULT_NO_SCRIPT:
        return disconnect_and_return(lock, ATTEMPT_GARBLED, &out->why);
    case FAULT_NO_ANSWER:
        return disconnect_and_return(lock, ATTEMPT_DISCONNECTED, &out->why);
    case FAULT_PERMANENT:
    case FAULT_NOT_SELECTED:
    case FAULT_NO_COMMAND:
        break;
    case FAULT_LOGIN:
        return valkey_handle_connect_error(lock, &out->why);
    case FAULT_WRONG_TYPE:
        if (by_holder && server_error_is_wrongtype_for(error, lock->base.key))
            return answer_lost_for_wrong_key_type(error, out);
        break;
    case FAULT_READ_ONLY:
        return route_on_replica_found(&lock->to, lock->request.retry.patient, &out->why);
    case FAULT_FULL: /* a waiter keeps waiting, as if the server were unreachable */
        if (!lock->request.waits)
            break;
        out->why.status = EXIT_UNREACHABLE;
        return ATTEMPT_UNAVAILABLE;
    case FAULT_BUSY:
        if (lock->inflight->purpose == PURPOSE_SHARDS) /* any other node knows the shards too */
            skip_server(lock, &out->why);
        return ATTEMPT_UNAVAILABLE;
    case FAULT_STARTING:
        if (skip_server(lock, &out->why))
            return ATTEMPT_UNAVAILABLE;
        node_record_outage(lock->to.node, ATTEMPT_NOT_SENT);
        return lock->to.route->served || route_has_alternative(&lock->to)
                   ? reconnect_periodically(lock, &out->why)
                   : ATTEMPT_UNAVAILABLE;
    case FAULT_CLUSTER_DOWN:
        return on_cluster_down(lock, name, error, &out->why);
    case FAULT_TRY_AGAIN:
        valkey_record_slot_owner(lock);
        /* If the group has ended, its keys will never exist. Retry with the plain script to find
         * out. */
        lock->inflight->no_table =
            lock->inflight->group_variant && lock->inflight->keys == GROUP_VARIANT_MIN_KEYS;
        return ATTEMPT_SPLIT;
    case FAULT_MOVED:
        return on_redirect(lock, ATTEMPT_MOVED, error, &out->why);
    case FAULT_ASK:
        return on_redirect(lock, ATTEMPT_ASK, error, &out->why);
    }
    return ATTEMPT_REJECTED;
}

enum attempt_end valkey_on_script_error(struct valkey_lock *lock, char *error,
                                        struct store_event *out) {
    const struct request *request = &lock->request;
    const char *name = lock->policy->label ? lock->policy->label : valkey_script_name(lock);
    const char *shown = lock->to.node->address->display;

    if (request->token && !server_error_is_redirect(error))
        text_redact(error, request->token);
    if (!valkey_believes_reply(lock, false))
        return route_reject_wrong_server(&lock->to, lock->request.retry.patient, &out->why);
    if (node_is_unusable(lock->to.node, &out->why)) /* report the failed login, not its NOAUTH */
        return valkey_handle_connect_error(lock, &out->why);
    if (valkey_wait_detect_resp2(lock)) {
        error_set(&out->why, FAILED, EXIT_UNREACHABLE, "%s is not the server it was before", shown);
        return disconnect_and_return(lock, ATTEMPT_NOT_SENT, &out->why);
    }
    connect_log(valkey_of(lock)->connect, "< %.*s", server_error_safe_length(error), error);
    server_error_set(&out->why, shown, name, error);
    return classify_error_reply(lock, name, error, out);
}
