/* replicas.c - keeps what a connection has learnt about its server's replicas. */
#include "base/clock.h"
#include "store/valkey/node/node.h"
#include "wire/server_error.h"

void node_count_replicas(struct node *node, int64_t max_age_ms) {
    struct replicas *replicas = &node->on.replicas;
    const char *info[] = {"INFO", "replication"};
    int64_t now_ms = clock_now_ms();

    if (replicas->counting_ms || replicas->view.refuses_wait ||
        (replicas->asked_ms && now_ms < replicas->asked_ms + max_age_ms))
        return;
    replicas->counting_ms = replicas->asked_ms = now_ms;
    node_send(node, NULL, AUX_REPLICAS, 2, info);
}

void node_expire_replica_count(struct node *node) {
    node->on.replicas.asked_ms = 0;
}

void node_record_replicas(struct node *node, const char *text, int64_t asked_ms) {
    struct replica_view *view = &node->on.replicas.view;
    struct replication info = replica_parse_info(text);

    if (!view->counted_ms || info.in_sync != view->info.in_sync)
        connect_log(node->connect, "< INFO: %u replicas are in sync", info.in_sync);
    if (!view->counted_ms || info.in_sync < view->info.in_sync)
        view->missed_ms = clock_now_ms();
    if (info.in_sync > view->known)
        view->known = info.in_sync;
    view->info = info;
    view->counted_ms = asked_ms;
}

bool node_on_replicas_reply(struct node *node, const redisReply *info) {
    struct replicas *replicas = &node->on.replicas;
    bool is_error = info->type == REDIS_REPLY_ERROR;
    int64_t asked_ms = replicas->counting_ms;

    replicas->counting_ms = 0;
    if (is_error && server_error_is_transient(info->str)) {
        replicas->view.counted_ms = replicas->asked_ms = 0;
        return false;
    }
    node_record_replicas(node, info->str && !is_error ? info->str : "", asked_ms);
    return true;
}

void node_record_lease(struct node *node, int64_t ttl_ms) {
    struct replicas *replicas = &node->on.replicas;

    if (ttl_ms > 0 && (!replicas->shortest_lease_ms || ttl_ms < replicas->shortest_lease_ms))
        replicas->shortest_lease_ms = ttl_ms;
}

void node_begin_confirmation(struct node *node) {
    node->on.replicas.is_confirming = true;
}

void node_end_confirmation(struct node *node, const struct sentinel_check *check) {
    struct replicas *replicas = &node->on.replicas;

    replicas->is_confirming = false;
    replicas->view.check = *check;
    if (check->result == CHECK_CONFIRMED) /* their own number is fresh now */
        replicas->view.known = replicas->view.info.in_sync;
}
