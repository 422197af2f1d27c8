/* push.c - asks the server to push messages: those of the wake-up channels, and the next change of
 * a key. */
#include <stdio.h>

#include "base/clock.h"
#include "base/text.h"
#include "store/valkey/node/node.h"
#include "wire/server_error.h"

enum { RETRY_MS = 1000 };

/* With OPTIN, the server tracks the keys that the command after CACHING YES reads. That command is
 * not our script, which reads other keys too. It is PTTL rather than GET, because the value may be
 * large. The server tracks keys by name, in all databases. */
void node_track_key(struct node *node, struct node_user *user, enum aux_command aux,
                    const char *key) {
    const char *on[] = {"CLIENT", "TRACKING", "ON", "OPTIN", "NOLOOP"};
    const char *caching[] = {"CLIENT", "CACHING", "YES"}, *read[] = {"PTTL", key};

    connect_log(node->connect, "> CLIENT CACHING YES, PTTL %s", key);
    if (!node->on.tracking)
        node_send(node, user, aux, 5, on);
    node_send(node, user, aux, 3, caching);
    node_send(node, user, aux, 2, read);
    node->on.tracking = true;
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

void node_subscribe(struct node *node, struct node_user *user, const char *bell, bool clustered,
                    unsigned slot) {
    char bell_of_all[sizeof "vlock:come:" + TEXT_DECIMAL_BYTES];
    const char *own[] = {"SSUBSCRIBE", bell}, *all[] = {"SSUBSCRIBE", bell_of_all};

    connect_log(node->connect, "> SSUBSCRIBE %s", bell);
    node_send(node, user, AUX_BELL, 2, own);
    node->on.bell = true;
    if (clustered) {
        node->on.bells[slot / 8] |= (uint8_t)(1U << slot % 8);
        return;
    }
    snprintf(bell_of_all, sizeof bell_of_all, "vlock:come:%u", node->url->db);
    node_send(node, user, AUX_BELL, 2, all);
}

void node_forget_subscription(struct node *node, unsigned slot) {
    node->on.bells[slot / 8] &= (uint8_t) ~(1U << slot % 8);
}

bool node_give_up_bell_if_refused(struct node *node, bool clustered, unsigned slot,
                                  const char *error) {
    enum server_fault fault = server_error_fault(error);

    connect_log(node->connect, "< SSUBSCRIBE: %.*s", server_error_safe_length(error), error);
    if (clustered &&
        (fault == FAULT_MOVED || fault == FAULT_ASK || server_error_is_transient(error))) {
        node_forget_subscription(node, slot); /* the next attempt subscribes again */
        return false;
    }
    if (node->on.bell_refused)
        return false;
    connect_log(node->connect, "no channel to subscribe to: polling instead");
    node->on.bell_refused = true;
    return true;
}
