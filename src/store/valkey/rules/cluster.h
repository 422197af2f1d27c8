/* cluster.h - helpers for a cluster: computes slots, parses redirections and CLUSTER SLOTS, and
 * decides which nodes vlock may connect to. No I/O. Used by the route and by doctor.
 *
 * A cluster announces its own nodes, so the user has not chosen them. With +cluster the user agrees
 * to all of them. A plain URL also follows redirections, because hosted services hand out such
 * URLs. But then a password is sent only
 *
 * - to the URL's own host, compared as text, at any port;
 * - to the TO of --map-address;
 * - over TLS, to a node whose verified certificate is for the URL's host, or for --sni.
 *
 * Without a password, a plain URL may lead to any node. A unix socket never leads to another node.
 */
#ifndef VLOCK_STORE_VALKEY_RULES_CLUSTER_H
#define VLOCK_STORE_VALKEY_RULES_CLUSTER_H

#include <hiredis/hiredis.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/outcome.h"
#include "conf/address/address.h"
#include "conf/connect.h"

enum { CLUSTER_SLOTS = 16384 };

/* Returns true if a cluster hashes only a part of the key, its hash tag: the text between the first
 * { and the next }, unless that is empty. */
bool cluster_has_hash_tag(const char *key);

/* Returns the slot of the key. */
unsigned cluster_slot(const char *key);

/* Returns the smallest number whose decimal digits hash to `slot`, for use as a hash tag. All calls
 * of a process together take about 2 ms. */
unsigned cluster_slot_tag(unsigned slot);

/* Reads the node from the error reply "MOVED SLOT HOST:PORT" or "ASK SLOT HOST:PORT". An empty HOST
 * stands for `asked_host`. Returns false if the reply names no node, as in "?:6379". */
bool cluster_read_redirect(const char *error, const char *asked_host, struct endpoint *out);

/* A range of slots, and one node that serves it as primary or replica. */
struct slot_range {
    unsigned first, last;
    bool primary;
    bool named; /* false: the reply has no usable address, so `server` is not valid */
    struct endpoint server;
    const char *id; /* the node id, which points into the reply; "": the reply has none */
};

/* Calls `found` for each node of each range in the reply to CLUSTER SLOTS that `asked_host` has
 * sent. Returns false, without a call, if the reply is something else. */
bool cluster_read_slots(const redisReply *reply, const char *asked_host,
                        void (*found)(void *arg, const struct slot_range *range), void *arg);

/* The result of checking whether a server belongs to the expected cluster. */
enum identity_match { MATCH_UNKNOWN, MATCH_YES, MATCH_NO };

enum { MAX_NODE_IDS = 64 };

/* The hashed node ids of one cluster: the first MAX_NODE_IDS that CLUSTER SLOTS lists. */
struct node_ids {
    bool has_reply; /* a trusted node has replied to CLUSTER SLOTS, even if with an error */
    unsigned count;
    uint64_t ids[MAX_NODE_IDS];
};

/* Stores the node ids from a trusted node's reply to CLUSTER SLOTS. Keeps the old ids if the reply
 * lists no nodes. */
void cluster_record_node_ids(struct node_ids *node_ids, const redisReply *reply);

/* Returns whether another server's reply to CLUSTER SLOTS names one of these nodes. */
enum identity_match cluster_match_node_ids(struct node_ids *node_ids, const redisReply *reply);

/* Returns DONE if the store at `url` may connect to the node that is announced as `server`, and
 * sets *trust for address_of_announced(). Otherwise FAILED/78. */
enum outcome cluster_may_follow(const struct address *url, const struct connect_options *connect,
                                const struct endpoint *server, enum address_trust *trust,
                                struct error *why);

enum { CLUSTER_URL_BYTES = ENDPOINT_TEXT_BYTES + 32 };

/* Writes a corrected URL for an error message: the server of `url`, with `suffix` ("+cluster",
 * "+sentinel" or "") after the scheme. A unix socket is replaced by the placeholder HOST:PORT. */
void cluster_write_url(const struct address *url, const char *suffix, char text[CLUSTER_URL_BYTES]);

#endif
