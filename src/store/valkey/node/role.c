/* role.c - checks that the server is of the kind that the URL says, and that it is a primary.
 * Also records whether it is the server that was announced.
 *
 * A primary that has become a replica keeps serving its existing connections. It refuses our
 * scripts that may write (scripts/prelude.lua), but it runs a read-only request, whose
 * answer may be stale. So vlock queries the role in the same write, unless the connection's first
 * HELLO has just returned it. The query is HELLO, which every user may run, or ROLE if the server
 * does not support HELLO.
 *
 * In a cluster the role does not matter: a node checks the slot of each request, and a replica
 * redirects the request.
 */
#include <string.h>

#include "base/clock.h"
#include "store/valkey/node/node.h"
#include "wire/hello.h"

bool node_is_unusable(const struct node *node, struct error *why) {
    enum server_mode mode = wire_mode(node->wire);
    const struct address *address = node->address;
    char right[CLUSTER_URL_BYTES];

    if (wire_greeting_error(node->wire)) {
        if (why)
            *why = *wire_greeting_error(node->wire);
        return true;
    }
    if (mode == MODE_SENTINEL) {
        cluster_write_url(address, "+sentinel", right);
        error_set(why, FAILED, EXIT_CONFIG,
                  "%s is a Sentinel, which keeps no locks: use %s/SERVICE, or name the primary",
                  address->display, right);
    } else if (mode == MODE_CLUSTER && node->url->is_member) {
        cluster_write_url(address, "+cluster", right);
        error_set(why, FAILED, EXIT_CONFIG,
                  "%s is a node of a cluster: name a server that stands alone as this member, or "
                  "use %s in place of the quorum",
                  address->display, right);
    } else if (mode == MODE_STANDALONE && node->url->topology == ADDRESS_CLUSTER) {
        cluster_write_url(address, "", right);
        error_set(why, FAILED, EXIT_CONFIG, "%s is in no cluster: use %s", address->display, right);
    } else {
        return false;
    }
    error_set_cause(why, CAUSE_TOPOLOGY, FAILED);
    return true;
}

void node_record_script_success(struct node *node) {
    node->on.worked = !node_is_unusable(node, NULL);
}

static bool is_in_cluster(const struct node *node) {
    return wire_mode(node->wire) == MODE_CLUSTER || node->url->topology == ADDRESS_CLUSTER;
}

bool node_hello_says_replica(const struct node *node) {
    return wire_role(node->wire) == ROLE_REPLICA && !is_in_cluster(node);
}

void node_query_role(struct node *node, bool clustered) {
    const char *hello[] = {"HELLO", "3"}, *role[] = {"ROLE"};
    bool knows_hello = wire_supports_push(node->wire);

    node->on.role = ROLE_UNKNOWN;
    if (!node->on.sent || node->on.role_refused || clustered)
        return;
    if (!knows_hello && !node->on.answered) /* the reply to HELLO is still pending */
        return;
    if (!knows_hello && node->role_ends > 1) /* a proxy closes the connection at ROLE */
        return;
    node->on.role_open = !knows_hello;
    node_send(node, NULL, AUX_ROLE, knows_hello ? 2 : 1, knows_hello ? hello : role);
}

void node_on_role_reply(struct node *node, const redisReply *reply) {
    node->on.role_refused = reply->type == REDIS_REPLY_ERROR;
    node->on.role = hello_role(reply);
    if (reply->type == REDIS_REPLY_ARRAY && reply->elements > 0 &&
        reply->element[0]->type == REDIS_REPLY_STRING)
        node->on.role = strcmp(reply->element[0]->str, "master") == 0 ? ROLE_PRIMARY : ROLE_REPLICA;
    if (node->on.role != ROLE_UNKNOWN) {
        node->on.role_open = false;
        node->role_ends = 0;
    }
}

enum server_role node_role(const struct node *node) {
    if (is_in_cluster(node))
        return ROLE_PRIMARY;
    return node->on.role != ROLE_UNKNOWN ? node->on.role : wire_role(node->wire);
}

void node_send_identity_query(struct node *node) {
    bool has_sentinels = node->url->topology == ADDRESS_SENTINEL;
    const char *words[] = {has_sentinels ? "INFO" : "CLUSTER", "SLOTS"};

    connect_log(node->connect, "> %s", has_sentinels ? "INFO" : "CLUSTER SLOTS");
    node_send(node, NULL, AUX_PROOF, has_sentinels ? 1 : 2, words);
    node->on.proof.state = PROOF_ASKED;
}

void node_record_identity(struct node *node, bool accepted) {
    struct proof *proof = &node->on.proof;
    bool wrong;

    proof->state = accepted ? PROOF_ACCEPTED : PROOF_FAILED;
    proof->failed_ms = clock_now_ms();
    wrong = node_is_wrong_server(node);
    if (wrong)
        connect_log(node->connect, "< %s is not known to be the server meant",
                    node->address->display);
    if (!wrong || !node->doubted_ms)
        node->doubted_ms = wrong ? proof->failed_ms : 0;
}
