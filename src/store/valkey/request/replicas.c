/* replicas.c - decides which requests wait for replicas, and has their node count the replicas. */
#include <string.h>

#include "store/valkey/request/attempt.h"

static bool needs_replicas(const struct valkey_lock *lock) {
    const struct valkey *v = valkey_of(lock);

    if (lock->policy->ack == ACK_RELEASE) /* not if the process must end */
        return v->route.sentinel && v->connect->counts_replicas && !v->store.hurries &&
               !v->store.is_ending;
    return lock->policy->ack != ACK_NONE;
}

static bool counts_replicas(const struct valkey *v) {
    return v->connect->counts_replicas &&
           (route_expects_failover(&v->route) || v->requests->has_replicas);
}

bool valkey_waits_for_replicas(const struct valkey_lock *lock) {
    const struct valkey *v = valkey_of(lock);

    return (v->connect->min_replicas || counts_replicas(v)) && needs_replicas(lock);
}

void valkey_wake_deferred_answers(struct node *node) {
    for (struct valkey_lock *lock = lock_of(node->users); lock; lock = lock_after(lock))
        if (lock->deferred->awaits_query)
            valkey_wake_at(lock, 0);
}

void valkey_warn_of_refusal(struct valkey *v, const struct node *node, const char *command) {
    if (v->requests->warned_of_replicas || *v->store.unchecked.text ||
        !route_expects_failover(&v->route))
        return;
    v->requests->warned_of_replicas = true;
    error_set(&v->store.unchecked, FAILED, EXIT_REFUSED,
              "%s refuses %s, so a failover can lose the lock: allow the user %s on every server, "
              "and save that, or set min-replicas to 0",
              node->address->display, command,
              strcmp(command, "WAIT") == 0 ? "+wait" : "+eval +pexpire");
}

void valkey_count_replicas(const struct valkey_lock *lock, int64_t max_age_ms) {
    if (counts_replicas(valkey_of(lock)) && needs_replicas(lock))
        node_count_replicas(lock->to.node, max_age_ms);
}

/* A proxy such as twemproxy passes scripts on, but would close the connection at INFO or WAIT. */
void valkey_on_replicas_fact(const struct valkey_lock *lock, const char *info) {
    struct valkey *v = valkey_of(lock);

    if (!info || !*info || !v->connect->counts_replicas || counts_replicas(v) ||
        !wire_answers_unknown_commands(lock->to.node->wire))
        return;
    v->requests->has_replicas = true;
    node_record_replicas(lock->to.node, info, lock->inflight->asked_ms);
}

/* Replies come in order, so the primary's offset includes the write of each deferred answer. */
void valkey_on_replicas_reply(struct node *node, const redisReply *info) {
    if (!node_on_replicas_reply(node, info))
        return;
    for (struct valkey_lock *lock = lock_of(node->users); lock; lock = lock_after(lock))
        if ((lock->to.user.deferred_at || lock->deferred->awaits_query) && !lock->deferred->offset)
            lock->deferred->offset = node->on.replicas.view.info.primary_offset;
    valkey_wake_deferred_answers(node);
}
