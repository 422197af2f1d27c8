/* listen.c - lets a lock listen between two requests, as a waiter or as a holder. */
#include "store/valkey/lock/lock.h"

/* Reconnects if HELLO was skipped but the server may support it after all. Without HELLO, the
 * server pushes nothing on this connection. All listening locks retry once the connection has
 * ended. */
static void reconnect_to_retry_hello(struct route *route, struct node *node) {
    struct error why;

    if (node->on.sent != node->on.answered || !wire_take_hello_retry(node->wire))
        return;
    connect_log(node->connect, "the server may know HELLO after all: reconnecting");
    error_set(&why, FAILED, EXIT_UNREACHABLE, "reconnecting to %s", node->address->display);
    route_disconnect_node(route, node, &why);
}

void valkey_listen(struct valkey_lock *lock, const struct request *request, bool is_migrating) {
    lock->is_migrating = is_migrating;
    valkey_set_request(lock, request);
    lock->listens_on = wire_connection_id(lock->to.node->wire);
    route_schedule_slot_map(lock->to.route);
    if (lock->policy->does == RENEWS) {
        lock->listens = LISTEN_FOR_LOSS;
        valkey_watch_key(lock, true);
        valkey_watch_listen(lock);
    } else {
        lock->listens = LISTEN_FOR_TURN;
        valkey_wait_reschedule(lock);
    }
    reconnect_to_retry_hello(lock->to.route, lock->to.node);
}

bool valkey_notify_if_due(struct valkey_lock *lock, struct store_event *out) {
    bool due = lock->listens == LISTEN_FOR_TURN   ? valkey_wait_retry_is_due(lock)
               : lock->listens == LISTEN_FOR_LOSS ? valkey_watch_poll_for_loss(lock)
                                                  : false;

    if (!due)
        return false;
    valkey_stop_listening(lock);
    out->lock = &lock->base;
    out->type = STORE_NOTIFIED;
    return true;
}
