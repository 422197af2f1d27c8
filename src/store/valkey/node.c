/* node.c - one server of the store: its connection, and the locks whose requests go there. */
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "store/valkey/internal.h"

/* ---- the locks of a node ---- */

void valkey_node_remove_lock(struct valkey_lock *lock) {
    struct node *node = lock->node;

    if (node->ended.next == lock)
        node->ended.next = lock->next;
    *(lock->next ? &lock->next->before : &node->last) = lock->before;
    *(lock->before ? &lock->before->next : &node->locks) = lock->next;
}

void valkey_node_add_lock(struct valkey_lock *lock, struct node *node) {
    lock->node = node;
    lock->before = node->last;
    lock->next = NULL;
    *(node->last ? &node->last->next : &node->locks) = lock;
    node->last = lock;
}

/* ---- the node ---- */

void valkey_on_command_done(const struct pending_reply *sent) {
    struct valkey_lock *lock = sent->owner;

    if (lock && --lock->unanswered == 0 && lock->freed)
        free(lock);
}

bool valkey_node_prepare(struct node *node, bool is_url) {
    struct valkey *v = node->store;

    if (node->wire)
        return true;
    if (!is_url && !node->own && !(node->own = malloc(sizeof *node->own)))
        return false;
    if (*node->announced.host)
        address_of_announced(v->address, v->connect->map, &node->announced, node->trust, node->own);
    else if (!is_url)
        address_of_server(v->address, &node->server, node->trust, node->own);
    node->address = is_url ? v->address : node->own;
    node->wire = wire_new(node->address, v->connect);
    if (!node->wire)
        return false;
    wire_on_unanswered(node->wire, valkey_on_command_done);
    node->next = v->nodes;
    v->nodes = node;
    return true;
}

void valkey_node_free(struct node *node) {
    for (struct valkey_lock *lock = node->locks, *next; lock; lock = next) {
        next = lock->next;
        valkey_forget_pause(lock);
        free(lock->deferred.holder);
        free(lock->own.unless);
        free(lock);
    }
    free(node->own);
    free(node);
}

/* ---- its connection ---- */

void valkey_send_aux(struct node *node, struct valkey_lock *lock, enum aux_command aux,
                     unsigned argc, const char **argv) {
    if (wire_send_words(node->wire, (struct pending_reply){.owner = lock, .serial = aux}, argc,
                        argv) &&
        lock)
        lock->unanswered++;
}

bool valkey_database_is_selected(const struct node *node) {
    return node->on.selected || !node->store->address->db;
}

void valkey_select_database(struct node *node, struct valkey_lock *lock, enum aux_command aux) {
    char number[16];
    const char *select[] = {"SELECT", number};

    if (valkey_database_is_selected(node))
        return;
    snprintf(number, sizeof number, "%u", node->store->address->db);
    valkey_send_aux(node, lock, aux, 2, select);
}

void valkey_end_connection(struct node *node, bool unsure, bool anew) {
    node->ends++;
    node->role_ends += node->on.role_open;
    node->ended.unsure = unsure;
    node->ended.anew = anew;
    node->ended.had_reply = node->on.answered;
    node->ended.next = node->locks;
    if (!node->on.answered || node->on.silent)
        node->failed_ms = clock_now_ms();
    node->on = (struct connection_state){.number = 0};
    valkey_route_forget_slots(node);
}

void valkey_disconnect(struct node *node, const struct error *why) {
    if (node->on.silent || why->cause == CAUSE_REPLICA || valkey_is_wrong_server(node))
        wire_penalize_address(node->wire);
    node->ended.why = *why;
    node->ended.why.cause =
        CAUSE_UNREACHABLE; /* so that the other requests retry instead of failing */
    wire_disconnect(node->wire);
    valkey_end_connection(node, true, false);
}

int64_t valkey_last_activity_ms(const struct node *node) {
    int64_t heard_ms = wire_last_read_ms(node->wire);

    return node->on.barrier.until_ms > heard_ms ? node->on.barrier.until_ms : heard_ms;
}
