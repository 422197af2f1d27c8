/* replicas.c - learns what replica_rule.h needs to know about a primary: how many replicas are in
 * sync, and whether its Sentinels still name it. */
#include "base/clock.h"
#include "store/valkey/internal.h"
#include "store/valkey/sentinel.h"
#include "wire/server_error.h"

/* Returns true if the request grants or extends a lease, or records a success for --once. If a
 * failover loses any other request, the lock is blocked for one TTL at most. */
static bool needs_replicas(const struct request *request) {
    enum request_kind kind = request->kind;

    return kind == REQ_ACQUIRE || kind == REQ_RENEW || kind == REQ_EXTEND || kind == REQ_RESET ||
           kind == REQ_RECOVER || job_succeeded_with_once(&request->job);
}

static bool counts_replicas(const struct valkey *v) {
    return v->connect->counts_replicas && (v->route.sentinel || v->route.clustered);
}

bool valkey_waits_for_replicas(const struct valkey_lock *lock) {
    const struct valkey *v = valkey_of(lock);

    return (v->connect->min_replicas || counts_replicas(v)) && needs_replicas(&lock->request);
}

/* Lets each answer that waits for the number of replicas or for the Sentinels be decided again. */
static void wake_held_answers(struct node *node) {
    if (!node->on.replicas.holds_answers)
        return;
    node->on.replicas.holds_answers = false;
    for (struct valkey_lock *lock = node->locks; lock; lock = lock->next)
        if (lock->deferred.is_held)
            valkey_wake_at(lock, 0);
}

void valkey_warn_of_refusal(struct node *node, const char *command, const char *permission) {
    struct valkey *v = node->store;

    if (v->warned_of_replicas || *v->store.unchecked.text)
        return;
    v->warned_of_replicas = true;
    error_set(&v->store.unchecked, FAILED, EXIT_REFUSED,
              "%s refuses %s, so a failover can lose the lock: allow the user %s on every server, "
              "and save that, or set min-replicas to 0",
              node->address->display, command, permission);
}

/* ---- the primary ---- */

void valkey_count_replicas(const struct valkey_lock *lock) {
    struct replicas *replicas = &lock->node->on.replicas;
    const char *info[] = {"INFO", "replication"};
    int64_t now_ms = clock_now_ms();

    if (!counts_replicas(valkey_of(lock)) || !needs_replicas(&lock->request) ||
        replicas->counting_ms || replicas->view.refuses_wait || now_ms < replicas->recount_ms)
        return;
    replicas->counting_ms = now_ms;
    replicas->recount_ms = now_ms + REPLICA_FRESH_MS;
    valkey_send_aux(lock->node, NULL, AUX_REPLICAS, 2, info);
}

void valkey_on_replicas_reply(struct node *node, const redisReply *info) {
    struct replicas *replicas = &node->on.replicas;
    struct replica_view *view = &replicas->view;
    bool is_error = info->type == REDIS_REPLY_ERROR;
    unsigned count = info->str && !is_error ? replica_count_in_sync(info->str) : 0;
    int64_t asked_ms = replicas->counting_ms;

    replicas->counting_ms = 0;
    if (is_error && server_error_is_transient(info->str)) {
        view->counted_ms = replicas->recount_ms = 0;
        return;
    }
    if (!view->counted_ms || count != view->in_sync)
        connect_log(node->store->connect, "< INFO: %u replicas are in sync", count);
    if (!view->counted_ms || count < view->in_sync)
        view->missed_ms = clock_now_ms();
    if (count > view->known)
        view->known = count;
    view->in_sync = count;
    view->counted_ms = asked_ms;
    replicas->refuses_info = is_error;
    wake_held_answers(node);
}

struct replica_view valkey_replica_view(const struct node *node) {
    const struct sentinel *sentinel = node->store->route.sentinel;
    struct replica_view view = node->on.replicas.view;

    view.has_sentinels = sentinel != NULL;
    view.is_failing_over = sentinel && sentinel_is_failing_over(sentinel);
    if (sentinel && sentinel_known_replicas(sentinel) > view.known)
        view.known = sentinel_known_replicas(sentinel);
    return view;
}

/* ---- the Sentinels ---- */

void valkey_confirm_primary(struct node *node) {
    struct sentinel *sentinel = node->store->route.sentinel;

    if (!sentinel || node->on.replicas.is_confirming)
        return;
    node->on.replicas.is_confirming = true;
    sentinel_query(sentinel);
}

void valkey_collect_confirmation(struct node *node) {
    struct replicas *replicas = &node->on.replicas;

    if (!replicas->is_confirming ||
        !sentinel_finish_check(node->store->route.sentinel, &replicas->view.check))
        return;
    replicas->is_confirming = false;
    if (replicas->view.check.result == CHECK_CONFIRMED) /* their own number is fresh now */
        replicas->view.known = replicas->view.in_sync;
    wake_held_answers(node);
}
