/* route.h - the choice of a server: knows all nodes, and gives each attempt of a request one.
 *
 * The route knows a lock only as a struct destination, and sends no script. Where requests can go
 * on, or an attempt must end, it returns that to its caller. A node connects and disconnects only
 * through it, so that the slot table learns of each end.
 *
 * A standalone server is the only node of its store.
 *
 * With Sentinels there is also one node. Before each new connection, the Sentinels
 * (sentinel/sentinel.h) are asked for its address. If they name another primary, the node
 * disconnects, and its requests continue as after a broken connection.
 *
 * In a cluster a request goes to the known owner of its slot. If there is none, it goes to a
 * fallback node: the node that has answered last, or else the one whose last failure is the oldest.
 * The slot table is only a hint, as a node checks the slot of each request. Answers and MOVED fill
 * the table, and the end of a connection clears the slots of that node. A store that stays open for
 * more than a moment sends CLUSTER SLOTS, so that it knows other nodes if its own dies. But that
 * reply may list an address that this host cannot reach. So it never moves a request away from a
 * working connection to an untried node: only a redirection does.
 *
 * A node's `server` is the address that vlock connects to, after --map-address is applied.
 */
#ifndef VLOCK_STORE_VALKEY_ROUTE_ROUTE_H
#define VLOCK_STORE_VALKEY_ROUTE_ROUTE_H

#include "store/valkey/node/node.h"
#include "store/valkey/sentinel/sentinel.h"

/* A node, and what the cluster has said about it. */
struct route_entry {
    struct node *node;
    /* a redirection has named this node, or it has served a request; only then is the slot table
     * trusted to route to it */
    bool vouched;
    bool listed;    /* named by the URL or the cluster, so it can be a fallback node */
    bool gone;      /* the last reply to CLUSTER SLOTS did not list this node */
    bool has_slots; /* route.slots may name this node as the owner of a slot */
};

struct route {
    const struct address *url;
    const struct connect_options *connect;
    struct error *warning; /* where to say, once, that a server's identity is not checked */
    bool has_warned;
    struct route_entry *all; /* the first `seeds` are those of the URL */
    unsigned count, seeds;
    struct node *nodes; /* the nodes that have a connection object (`wire`) */
    bool served;        /* a script was answered: the URL leads, or led, to a primary */
    /* the server is a cluster node, so each wake-up channel must be in the slot of its lock */
    bool clustered;
    /* the store is a cluster, and the URL allows following redirections */
    bool follows;
    uint16_t *slots;           /* the number of each slot's node, 0: not known; or NULL */
    int64_t map_ms;            /* when to send CLUSTER SLOTS next, or CLOCK_NEVER */
    int64_t mapped_ms;         /* when CLUSTER SLOTS was last sent; 0: never */
    struct node *mapping;      /* the node whose reply to CLUSTER SLOTS is pending; or NULL */
    struct sentinel *sentinel; /* NULL unless the URL names Sentinels */
    /* The connection was made for a withdrawal, without asking the Sentinels. */
    bool bypassed_sentinels;
    bool awaits_sentinels;    /* connecting is delayed until the Sentinels name the primary */
    struct node_ids node_ids; /* see identity.c */
    /* With Sentinels, and only while the node has failed its identity check: the server's reply to
     * INFO, and whether the server is probably the primary, just after a restart or a failover. */
    struct server_facts primary;
    bool is_likely_primary;
};

/* The nodes that were sent the current acquire and have not answered it, oldest first. A node that
 * has only stalled will still run the acquire, even if the other nodes or the Sentinels consider it
 * dead. So the withdrawal goes to these nodes first. */
struct pending_nodes {
    uint16_t numbers[RETRY_HOPS];
    uint8_t count;
};

/* Where the requests of one lock go. */
struct destination {
    struct route *route;
    struct node *node; /* the server to which the last attempt went */
    struct node_user user;
    unsigned slot;    /* the cluster hash slot of the lock's key */
    bool was_located; /* a request for this lock has been answered, or redirected to a host */
    struct pending_nodes pending_nodes;
    /* The request in flight, or the last one: */
    bool withdraws;
    int64_t first_ms; /* when it began */
    /* Its attempt: */
    unsigned ends;        /* node->ends when it began, to detect that its connection has ended */
    bool guessed;         /* the slot's owner was not known, so it goes to a fallback node */
    bool to_pending_node; /* it takes a withdrawal to a node that has not answered the acquire */
    struct node *redirect_to; /* the node that the next attempt must go to; or NULL */
};

/* Returns true behind Sentinels and in a cluster. Nothing says that the replicas of a single server
 * are ever promoted. */
static inline bool route_expects_failover(const struct route *route) {
    return route->sentinel || route->clustered;
}

/* Returns true if the connection of the attempt has not ended. */
static inline bool route_is_connected(const struct destination *to) {
    return to->ends == to->node->ends;
}

/* ---- nodes.c ---- */

/* Makes the nodes of the URL, without connecting. Returns false if out of memory. */
bool route_open(struct route *route, const struct address *url,
                const struct connect_options *connect, struct error *warning);

/* Frees all nodes, also if route_open() has failed. */
void route_close(struct route *route);

/* After fork(): closes all connections without sending anything, and keeps the addresses. */
void route_after_fork(struct route *route);

/* Like node_end_connection() and node_disconnect(), but these also forget the slots of the node.
 * route_disconnect_silent() counts the node as failed, too. */
void route_end_connection(struct route *route, struct node *node, const struct error *why,
                          bool unsure, bool anew);
void route_disconnect_node(struct route *route, struct node *node, const struct error *why);
void route_disconnect(const struct destination *to, const struct error *why);
void route_disconnect_silent(const struct destination *to, const struct error *why);

/* Counts the node as failed. Its connection stays open while other requests await their replies,
 * because only those show whether they have run. */
void route_leave_refusing_node(struct route *route, struct node *node, const struct error *why);

/* ---- route.c ---- */

/* Makes the lock `key` a user of the first node. `owner` is that of struct node_user. */
void route_add_destination(struct route *route, struct destination *to, const char *key,
                           void *owner);

/* Choose to->node for the first attempt of a request, and for a later one. That node always has a
 * wire. `follows_acquire`: the request withdraws the one before it. */
void route_begin_request(struct destination *to, bool withdraws, bool follows_acquire,
                         int64_t now_ms);
void route_choose_node(struct destination *to);

/* Sets the node of the next attempt. With NULL, the route chooses it. */
void route_set_next_node(struct destination *to, struct node *node);

/* Records that the lock's node has not answered the acquire: see struct pending_nodes. */
void route_add_pending_node(struct destination *to);

/* Call it when an attempt was answered. `ends_request`: no further stage follows. */
void route_on_answer(struct destination *to, bool ends_request);

/* Sets `served`. */
void route_record_served(struct route *route);

/* Returns true if the request can try another node or address that has not failed since the request
 * began. */
bool route_has_alternative(const struct destination *to);

/* Returns true if a host of the URL has refused the login or failed the TLS handshake since the
 * request began, and nothing else has ended a connection to it since. */
bool route_has_refusing_seed(const struct destination *to);

/* The same for a node that has accepted the login, but was unavailable, as during a failover. */
bool route_has_accepting_node(const struct destination *to);

/* Call it if the server cannot serve requests. If the request has another node or address to try,
 * closes the connection and returns true. */
bool route_skip_server(const struct destination *to, const struct error *why);

/* Call it if the server turns out to be a replica. If another connection may lead to the primary,
 * closes this one and returns ATTEMPT_DEMOTED. Otherwise ATTEMPT_REJECTED, with status 77.
 * `is_patient`: the caller can wait for a promotion. */
enum attempt_end route_on_replica_found(const struct destination *to, bool is_patient,
                                        struct error *why);

/* Call it before an attempt. Closes a connection that could only refuse the attempt, unless other
 * scripts are in flight. A new connection may do better: a replica that has never served us may
 * have been promoted, and a refused password is read again. */
void route_disconnect_if_unusable(const struct destination *to);

/* ---- slots.c ---- */

/* Detects from a reply that the server is a cluster node. */
void route_on_reply(struct route *route, struct node *node, const redisReply *reply);

/* Records that the lock's node serves the lock's slot. */
void route_record_slot_owner(const struct destination *to);

/* Handles the error reply MOVED or ASK; `end` says which. Returns `end` if the next attempt can go
 * to the node that it names. Otherwise sets `why`, and returns how the attempt has ended. */
enum attempt_end route_redirect(struct destination *to, enum attempt_end end, const char *error,
                                struct error *why);

/* route_schedule_slot_map() schedules CLUSTER SLOTS for before the next sleep, unless it was
 * ever sent. route_on_slot_map() updates the nodes and the slot table from the reply. */
void route_schedule_slot_map(struct route *route);
void route_on_slot_map(struct route *route, struct node *node, const redisReply *reply);

/* ---- connect.c ---- */

/* Starts connecting to the lock's node, unless there is a connection. With `may_bypass`, a
 * withdrawal does not ask the Sentinels. route_is_connecting_or_open() is true from then on, until
 * the connection ends. */
void route_connect(struct destination *to, bool may_bypass);
bool route_is_connecting_or_open(const struct destination *to);

/* If the connection to the node waits for the lookup of its name or a Sentinel's, returns when that
 * lookup began. Otherwise returns 0. */
int64_t route_lookup_begun_ms(const struct destination *to);

/* After a connect timeout, explains in `why` what the connection was waiting for. */
void route_explain_timeout(const struct destination *to, struct error *why);

/* Adds routing details to the connection error in `why`: which Sentinel named the server, and
 * advice about a proxy or --map-address. */
void route_explain_failure(const struct route *route, const struct node *node, struct error *why);

/* Before a sleep, adds all connections to `pollset`; after it, handles their I/O. See
 * wire_before_poll() and wire_after_poll(). */
void route_before_poll(struct route *route, struct pollset *pollset);
void route_after_poll(struct route *route, const struct pollset *pollset);

/* ---- primary.c ---- */

/* Processes the Sentinels' replies. Returns true if they have named a primary, or failed to. */
bool route_process_sentinels(struct route *route);

/* Closes the connections to the Sentinels, if there are any. */
void route_disconnect_sentinels(const struct route *route);

/* Asks the Sentinels, if there are any, whether the node is still the primary. The second function
 * returns true once their answer is complete and recorded. */
void route_confirm_primary(const struct destination *to);
bool route_collect_confirmation(const struct route *route);

/* Returns what the node and the Sentinels know of its replicas. */
struct replica_view route_replica_view(const struct destination *to);

/* ---- identity.c ---- */

/* The first function sends the identity query on a new connection, if its address was announced.
 * The second handles the reply, and returns true if the check now has a result. */
void route_query_identity(const struct route *route, struct node *node);
bool route_on_identity_reply(struct route *route, struct node *node, const redisReply *reply);

/* Returns true while the node's replies must stay unread, because the node ids to compare with have
 * not arrived from a trusted node yet. */
bool route_awaits_node_ids(const struct route *route, const struct node *node);

/* Repeats a failed identity check with the Sentinels' latest reports. Returns true if the server
 * passes it now. */
bool route_recheck_identity(struct route *route);

/* Explains in `why` that the lock's node is a wrong server, and returns how the attempt ends.
 * `is_patient`: the caller can wait for the cluster. */
enum attempt_end route_reject_wrong_server(const struct destination *to, bool is_patient,
                                           struct error *why);

/* Call it before an attempt. Disconnects from a wrong server if a new connection may lead to the
 * right one. */
void route_disconnect_if_wrong_server(const struct destination *to);

#endif
