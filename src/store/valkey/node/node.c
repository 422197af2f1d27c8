/* node.c - one server of the store: its connection, and the locks whose requests go there. */
#include "store/valkey/node/node.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "conf/address/map.h"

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

struct node_user *node_take_unnotified_user(struct node *node) {
    struct node_user *user = node->ended.next;

    if (user)
        node->ended.next = user->next;
    return user;
}

/* ---- the node ---- */

struct node *node_new(const struct address *url, const struct connect_options *connect,
                      uint16_t number, bool is_seed) {
    struct node *node = calloc(1, sizeof *node);

    if (!node)
        return NULL;
    node->url = url;
    node->connect = connect;
    node->number = number;
    if (is_seed)
        node->server = url->hosts[number - 1];
    node->trust = url->topology == ADDRESS_CLUSTER ? TRUST_SERVER_OR_URL : TRUST_SERVER;
    return node;
}

void node_set_announced(struct node *node, const struct endpoint *announced,
                        enum address_trust trust) {
    node->server = node->announced = *announced;
    map_address(node->connect->map, &node->server);
    node->trust = trust;
    node->failed_ms = node->doubted_ms = 0;
    if (node->own)
        address_of_announced(node->url, node->connect->map, announced, trust, node->own);
}

bool node_prepare(struct node *node, struct node **list) {
    bool is_url = node->number == 1 && node->url->topology == ADDRESS_ONE;

    if (node->wire)
        return true;
    if (!is_url && !node->own && !(node->own = malloc(sizeof *node->own)))
        return false;
    if (*node->announced.host)
        address_of_announced(node->url, node->connect->map, &node->announced, node->trust,
                             node->own);
    else if (!is_url)
        address_of_server(node->url, &node->server, node->trust, node->own);
    node->address = is_url ? node->url : node->own;
    node->wire = wire_new(node->address, node->connect);
    if (!node->wire)
        return false;
    wire_on_unanswered(node->wire, node_on_command_done);
    node->next = *list;
    *list = node;
    return true;
}

void node_free(struct node *node) {
    wire_free(node->wire);
    free(node->own);
    free(node);
}

/* ---- its connection ---- */

void node_send(struct node *node, struct node_user *user, unsigned serial, unsigned argc,
               const char **argv) {
    struct pending_reply sent = {.owner = user, .serial = serial};
    size_t lengths[NODE_MAX_WORDS];

    for (unsigned i = 0; i < argc; i++)
        lengths[i] = strlen(argv[i]);
    node->on.sent += serial >= AUX_COUNT;
    if (wire_send(node->wire, sent, argc, argv, lengths) && user)
        user->unanswered++;
}

void node_record_script_text(struct node *node, bool group_variant, unsigned script) {
    node->on.text_nth[group_variant][script] = node->on.sent;
}

bool node_has_selected_database(const struct node *node) {
    return node->on.selected || !node->url->db;
}

void node_select_database(struct node *node, struct node_user *user, enum aux_command aux) {
    char number[16];
    const char *select[] = {"SELECT", number};

    if (node_has_selected_database(node))
        return;
    snprintf(number, sizeof number, "%u", node->url->db);
    node_send(node, user, aux, 2, select);
}

void node_on_open(struct node *node) {
    node->on = (struct connection_state){.number = wire_connection_id(node->wire)};
    /* Send SELECT now, because an ACL may confine the user to its database. But a proxy may close
     * the connection at SELECT, so a server without HELLO gets SELECT only when it is needed. */
    if (wire_sent_hello(node->wire))
        node_select_database(node, NULL, AUX_IGNORED);
}

void node_on_reply(struct node *node, const struct wire_event *event) {
    if (event->sent.serial >= AUX_COUNT)
        node->on.answered++;
    else if (event->reply->type != REDIS_REPLY_ERROR && strcmp(event->sent.command, "SELECT") == 0)
        node->on.selected = true;
}

bool node_is_outside_cluster(const struct node *node) {
    enum server_mode mode = wire_mode(node->wire);

    return node->url->topology != ADDRESS_SENTINEL &&
           (mode == MODE_STANDALONE || mode == MODE_SENTINEL) &&
           (*node->announced.host || node->url->topology == ADDRESS_CLUSTER);
}

bool node_is_wrong_server(const struct node *node) {
    return node->on.proof.state == PROOF_FAILED || node_is_outside_cluster(node);
}

void node_mark_silent(struct node *node) {
    node->on.silent = true;
}

void node_mark_failed(struct node *node, const struct error *why) {
    node->failed_ms = clock_now_ms();
    if (why)
        node->ended.why = *why;
}

void node_end_connection(struct node *node, const struct error *why, bool unsure, bool anew) {
    node->ends++;
    node->role_ends += node->on.role_open;
    node->ended.why = *why;
    node->ended.unsure = unsure;
    node->ended.anew = anew;
    node->ended.had_reply = node->on.answered;
    node->ended.next = node->users;
    if (!node->on.answered || node->on.silent)
        node->failed_ms = clock_now_ms();
    node->on = (struct connection_state){.number = 0};
}

void node_disconnect(struct node *node, const struct error *why) {
    if (node->on.silent || why->cause == CAUSE_REPLICA || node_is_wrong_server(node))
        wire_penalize_address(node->wire);
    wire_disconnect(node->wire);
    node_end_connection(node, why, true, false);
    node->ended.why.cause = CAUSE_UNREACHABLE; /* so that the other requests retry, and not fail */
}

void node_after_fork(struct node *node) {
    wire_disconnect(node->wire);
    node->on = (struct connection_state){.number = 0};
}

int64_t node_last_activity_ms(const struct node *node) {
    int64_t heard_ms = wire_last_read_ms(node->wire);

    return node->on.barrier.until_ms > heard_ms ? node->on.barrier.until_ms : heard_ms;
}
