/* identity.h - finds out whether a server that was announced is the one meant.
 *
 * Behind a tunnel, a mapped port or a reused address, a wrong server may answer where a Sentinel or
 * a node points. Its locks exclude nobody. So each connection to an announced address begins with a
 * question, in the same write as its first request:
 *
 *     behind Sentinels   INFO           see identity_rule.h
 *     in a cluster       CLUSTER SLOTS  it must share a node id with the map of a trusted node
 *
 * The hosts of the URL are trusted, and so is a node that has passed. If a server refuses the
 * question, vlock cannot check. It goes on, and has a warning for the user. The real primary, too,
 * counts as a wrong server for as long as its proof is missing.
 *
 * A wrong server's answer does not count, and its grant is undone. Only a request that is easy to
 * undo is sent before the proof. A YES to a token needs no proof: no other server knows the token,
 * unless the holder has reclaimed its lock there (reclaim.c). */
#ifndef VLOCK_STORE_VALKEY_IDENTITY_H
#define VLOCK_STORE_VALKEY_IDENTITY_H

#include <hiredis/hiredis.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/outcome.h"
#include "store/valkey/cluster.h"
#include "store/valkey/identity_rule.h"
#include "store/valkey/retry.h"

struct node;
struct valkey_lock;

/* What is known about the server of one connection. */
struct proof {
    enum {
        PROOF_ACCEPTED, /* it is the one meant, or that cannot be checked */
        PROOF_ASKED,
        PROOF_FAILED /* behind Sentinels: until they have a proof */
    } state;
    int64_t failed_ms;
    struct server_facts server; /* behind Sentinels */
    bool likely;                /* it looks like the primary after a restart or a failover */
};

/* Sends the question on a new connection, if its address was announced; handles the reply. */
void valkey_identity_query(struct node *node);
void valkey_identity_on_reply(struct node *node, const redisReply *reply);

/* Returns true while the replies of the node must stay unread: the map that they are compared with
 * is on its way from another node. */
bool valkey_identity_awaits_map(const struct node *node);

/* Call it when the Sentinels may have said more. */
void valkey_identity_recheck(struct node *node);

/* Returns true if the server of the present connection is not known to be the one meant, although
 * it has answered. */
bool valkey_is_wrong_server(const struct node *node);

/* Returns true if the request may be sent to its node now. */
bool valkey_identity_allows_request(const struct valkey_lock *lock);

/* Returns true if the reply to the request does not count. `yes`: that is its verdict. */
bool valkey_identity_rejects_reply(const struct valkey_lock *lock, bool yes);

/* Explains in `why` that the lock's node is a wrong server, and returns how the attempt ends. */
enum attempt_end valkey_identity_fail_attempt(struct valkey_lock *lock, struct error *why);

/* Call it before an attempt: leaves a wrong server if a new connection may lead to the right one.
 */
void valkey_disconnect_if_wrong_server(struct node *node);

#endif
