/* node.c - one server of the store: its connection, and the locks whose requests go there. */
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "store/valkey/internal.h"

/* ---- the locks of a node ---- */

void node_add_user(struct node *node, struct node_user *user) {
    user->before = node->last;
    user->next = NULL;
    *(node->last ? &node->last->next : &node->users) = user;
    node->last = user;
}

void node_remove_user(struct node *node, struct node_user *user) {
    if (node->ended.next == user)
        node->ended.next = user->next;
    *(user->next ? &user->next->before : &node->last) = user->before;
    *(user->before ? &user->before->next : &node->users) = user->next;
}

void node_release_user(struct node *node, struct node_user *user) {
    node_remove_user(node, user);
    user->is_gone = true;
    if (!user->unanswered)
        free(user->owner);
}

void node_on_command_done(const struct pending_reply *sent) {
    struct node_user *user = sent->owner;

    if (user && --user->unanswered == 0 && user->is_gone)
        free(user->owner);
}

void node_join_barrier(struct node *node, struct node_user *user) {
    user->next_deferred = node->deferred;
    user->deferred_at = &node->deferred;
    if (node->deferred)
        node->deferred->deferred_at = &user->next_deferred;
    node->deferred = user;
}

void node_leave_barrier(struct node_user *user) {
    if (!user->deferred_at)
        return;
    *user->deferred_at = user->next_deferred;
    if (user->next_deferred)
        user->next_deferred->deferred_at = user->deferred_at;
    user->deferred_at = NULL;
}

struct node_user *node_take_unnotified_user(struct node *node) {
    struct node_user *user = node->ended.next;

    if (user)
        node->ended.next = user->next;
    return user;
}

/* ---- the node ---- */

bool node_prepare(struct node *node, bool is_url) {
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
    wire_on_unanswered(node->wire, node_on_command_done);
    node->next = v->nodes;
    v->nodes = node;
    return true;
}

void node_free(struct node *node) {
    wire_free(node->wire);
    free(node->own);
    free(node);
}

/* ---- its connection ---- */

void node_send(struct node *node, struct node_user *user, enum aux_command aux, unsigned argc,
               const char **argv) {
    if (wire_send_words(node->wire, (struct pending_reply){.owner = user, .serial = aux}, argc,
                        argv) &&
        user)
        user->unanswered++;
}

bool node_has_selected_database(const struct node *node) {
    return node->on.selected || !node->store->address->db;
}

void node_select_database(struct node *node, struct node_user *user, enum aux_command aux) {
    char number[16];
    const char *select[] = {"SELECT", number};

    if (node_has_selected_database(node))
        return;
    snprintf(number, sizeof number, "%u", node->store->address->db);
    node_send(node, user, aux, 2, select);
}

void node_end_connection(struct node *node, bool unsure, bool anew) {
    node->ends++;
    node->role_ends += node->on.role_open;
    node->ended.unsure = unsure;
    node->ended.anew = anew;
    node->ended.had_reply = node->on.answered;
    node->ended.next = node->users;
    if (!node->on.answered || node->on.silent)
        node->failed_ms = clock_now_ms();
    node->on = (struct connection_state){.number = 0};
    route_forget_slots(node);
}

void node_disconnect(struct node *node, const struct error *why) {
    if (node->on.silent || why->cause == CAUSE_REPLICA || node_is_wrong_server(node))
        wire_penalize_address(node->wire);
    node->ended.why = *why;
    node->ended.why.cause =
        CAUSE_UNREACHABLE; /* so that the other requests retry instead of failing */
    wire_disconnect(node->wire);
    node_end_connection(node, true, false);
}

int64_t node_last_activity_ms(const struct node *node) {
    int64_t heard_ms = wire_last_read_ms(node->wire);

    return node->on.barrier.until_ms > heard_ms ? node->on.barrier.until_ms : heard_ms;
}
