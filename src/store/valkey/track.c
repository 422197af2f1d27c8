/* track.c - asks the server to push the next change of a key, for a waiter or a holder. */
#include "base/clock.h"
#include "store/valkey/internal.h"
#include "wire/server_error.h"

enum { RETRY_MS = 1000 };

/* With OPTIN, the server tracks the keys that the command after CACHING YES reads. That command is
 * not our script, which reads other keys too. It is PTTL rather than GET, because the value may be
 * large. The server tracks keys by name, in all databases. */
void valkey_track_key(struct valkey_lock *lock, enum aux_command aux) {
    struct node *node = lock->node;
    const char *on[] = {"CLIENT", "TRACKING", "ON", "OPTIN", "NOLOOP"};
    const char *caching[] = {"CLIENT", "CACHING", "YES"}, *read[] = {"PTTL", lock->base.key};

    connect_log(node->store->connect, "> CLIENT CACHING YES, PTTL %s", lock->base.key);
    if (!node->on.tracking)
        node_send(node, &lock->user, aux, 5, on);
    node_send(node, &lock->user, aux, 3, caching);
    node_send(node, &lock->user, aux, 2, read);
    node->on.tracking = true;
    lock->wait.tracked_on = node->on.number;
    valkey_watch_key(lock, true);
}

bool node_give_up_tracking_if_refused(struct node *node, const char *error) {
    enum server_fault fault = server_error_fault(error);

    if (fault == FAULT_MOVED || fault == FAULT_ASK) /* only this key is elsewhere */
        return false;
    node->on.retry_ms = clock_now_ms() + RETRY_MS;
    if (server_error_is_transient(error)) {
        node->on.tracking = false; /* CLIENT TRACKING itself may have been refused */
        return false;
    }
    if (!node->on.tracking || node->on.tracking_refused)
        return false;
    node->on.tracking_refused = true;
    return true;
}
