/* identity.h - checks that an address announced by a Sentinel or a cluster node leads to the
 * intended server.
 *
 * With a tunnel, a mapped port or a reused address, a wrong server may answer at that address. A
 * lock on that server would exclude nobody. So each connection to an announced address begins with
 * an identity query, in the same write as its first request:
 *
 *     with Sentinels   INFO           see identity_rule.h
 *     in a cluster     CLUSTER SLOTS  it must share a node id with the reply of a trusted node
 *
 * The hosts of the URL are trusted, and so is a node that has passed the check. If a server refuses
 * the query, vlock cannot check it, and continues with a warning. Even the real primary counts as a
 * wrong server until its identity is proven.
 *
 * A wrong server's answer is discarded, and its grant is undone. Only a request that is easy to
 * undo is sent before the check has finished. A YES to a request with the holder's token needs no
 * check, because no other server knows the token, unless the holder has reclaimed its lock there
 * (reclaim.c).
 */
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

/* The state of the identity check on one connection. */
struct proof {
    enum {
        PROOF_ACCEPTED, /* it is the intended server, or that cannot be checked */
        PROOF_ASKED,
        PROOF_FAILED /* with Sentinels, only until they confirm the server */
    } state;
    int64_t failed_ms;
};

/* The first function sends the identity query on a new connection, if its address was announced.
 * The second handles the reply. */
void route_query_identity(struct node *node);
void route_on_identity_reply(struct node *node, const redisReply *reply);

/* Returns true while the node's replies must stay unread, because the node ids to compare with have
 * not arrived from a trusted node yet. */
bool route_awaits_node_ids(const struct node *node);

/* Repeats a failed identity check with the Sentinels' latest reports. */
void route_recheck_identity(struct node *node);

/* Returns true if the request may be sent to its node now. */
bool valkey_identity_allows_request(const struct valkey_lock *lock);

/* Returns true if the reply to the request must be discarded because it comes from a wrong server.
 * `yes`: the reply's verdict is YES. */
bool valkey_identity_rejects_reply(const struct valkey_lock *lock, bool yes);

/* Explains in `why` that the lock's node is a wrong server, and returns how the attempt ends. */
enum attempt_end route_reject_wrong_server(struct valkey_lock *lock, struct error *why);

/* Call it before an attempt. Disconnects from a wrong server if a new connection may lead to the
 * right one. */
void route_disconnect_if_wrong_server(struct node *node);

#endif
