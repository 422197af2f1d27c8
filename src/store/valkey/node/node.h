/* node.h - one server: its connection, and what that connection has learnt about the server.
 *
 * A node knows no other node, no lock and no request. It sends what it is told to, and never
 * connects or disconnects by itself: the route decides that. Other layers may read a node, but only
 * these functions write it. All that holds for only one connection is in `on`, so none of it
 * survives a reconnect. A "wire" is a connection (wire/wire.h). A "bell" is the pub/sub channel on
 * which the scripts notify the waiters of one process. */
#ifndef VLOCK_STORE_VALKEY_NODE_NODE_H
#define VLOCK_STORE_VALKEY_NODE_NODE_H

#include "store/valkey/reply/reply.h"
#include "store/valkey/rules/cluster.h"
#include "store/valkey/rules/replica_rule.h"
#include "store/valkey/rules/retry.h"
#include "wire/wire.h"

enum { NODE_MAX_WORDS = 64 };

/* The purpose of an auxiliary command, which is any command other than the script of a request. It
 * is used as the command's serial. The serials of scripts start at AUX_COUNT. */
enum aux_command {
    AUX_WAIT,
    AUX_BELL,
    AUX_WATCH,
    AUX_ROLE,
    AUX_MAP,
    AUX_PROOF,
    AUX_BARRIER,
    AUX_REPLICAS,
    AUX_IGNORED,
    AUX_COUNT
};

/* A lock as its node sees it. Like a struct timer, it is a member of a larger struct. */
struct node_user {
    void *owner;                     /* that struct, from malloc() */
    struct node_user *next, *before; /* links in node->users */
    /* links in node->deferred; `deferred_at` is NULL if it is not in that list */
    struct node_user *next_deferred, **deferred_at;
    unsigned unanswered; /* how many of its commands await a reply */
    bool is_gone;        /* see node_release_user() */
};

/* The state of a wait for replicas: see barrier.c. */
struct barrier {
    int64_t until_ms;      /* when the pending WAIT times out; 0: no barrier is in flight */
    bool wrote;            /* the dummy write has succeeded */
    unsigned acknowledged; /* the reply to WAIT */
    /* the server has refused the barrier (node->unacked says why); `lasts`: a retry would fail too
     */
    bool failed, lasts;
    bool over; /* the wait has finished, and the deferred answers must be reported */
};

/* What a connection has learnt about its server's replicas. */
struct replicas {
    struct replica_view view;
    int64_t counting_ms;       /* when the pending INFO was sent; 0: none is pending */
    int64_t asked_ms;          /* when the last INFO was sent; 0: the next request must send one */
    int64_t shortest_lease_ms; /* of all answers that were deferred; 0: there was none */
    bool is_confirming;        /* the Sentinels are being asked */
};

/* The server's run id, as cached for one connection: see outage.c. */
struct known_run {
    char run[RUN_ID_BYTES];
    int64_t until_ms; /* the cached run id is valid until then; 0: none was received */
    bool varies; /* the run id has changed on this connection: a proxy leads to several servers */
};

/* The state of the identity check on one connection. */
struct proof {
    enum {
        PROOF_ACCEPTED, /* it is the intended server, or that cannot be checked */
        PROOF_ASKED,
        PROOF_FAILED /* with Sentinels, only until they confirm the server */
    } state;
    int64_t failed_ms;
};

/* The state of the present connection. Each connection begins with an empty one. */
struct connection_state {
    unsigned number; /* see wire_connection_id() */
    /* the connection has subscribed to this process's wake-up channel */
    bool bell;
    bool worked;           /* a script has returned without an error */
    bool silent;           /* the connection is to be closed because the server is of no use */
    enum server_role role; /* from the last role query; ROLE_UNKNOWN: use the role from HELLO */
    bool role_refused;
    bool role_open; /* ROLE was sent, and no reply has given a role yet */
    bool tracking;  /* CLIENT TRACKING is on */
    bool selected;  /* the server has accepted SELECT */
    bool bell_refused, tracking_refused;
    int64_t retry_ms;        /* the server was busy: when to try key tracking again; 0: no retry */
    uint64_t sent, answered; /* how many scripts were sent, and answered */
    /* For each script, in its exclusive and its shared-lock variant: the sequence number on this
     * connection (inflight.nth) of the last command that sent the script's full text. */
    uint64_t text_nth[2][LUA_COUNT];
    struct barrier barrier;
    struct replicas replicas;
    struct known_run known;
    struct proof proof; /* the check that this is the announced server: see route/identity.c */
    /* in a cluster: a bit for each slot whose wake-up channel this connection has subscribed to */
    uint8_t bells[CLUSTER_SLOTS / 8];
};

/* The connection that ended last. The locks that used it are notified one after the other. */
struct ended_connection {
    bool had_reply; /* the server had replied to a request */
    bool unsure;    /* the server may have carried out what was sent over it */
    /* the requests retry at once, with another form of login: see wire_take_auth_fallback() */
    bool anew;
    struct node_user *next; /* the next lock to notify; NULL: all were notified */
    struct error why;
};

/* An outage of a node that this process has seen: see outage.c. */
struct node_outage {
    bool was_cut; /* an attempt got no reply, and none has been answered since */
    /* The end of the grace period after the outage; CLOCK_NEVER: the node is still unreachable. */
    int64_t grace_ms;
    char run[RUN_ID_BYTES]; /* the last run id received outside of such a grace period */
};

struct node {
    const struct address *url; /* the URL of the store */
    const struct connect_options *connect;
    struct endpoint server;
    enum address_trust trust;
    /* The address under which a Sentinel or a cluster node has announced this node. Its host is
     * empty if the node comes from the URL instead. */
    struct endpoint announced;
    /* since when the server has been failing the identity check; 0: it is not failing */
    int64_t doubted_ms;
    uint16_t number;   /* its index in route.all, plus 1 */
    int64_t failed_ms; /* when a connection last ended without an answer; 0: never */
    /* The remaining fields are set once a request has been routed to the node. */
    struct node *next; /* link in route.nodes */
    /* the address to connect to: the store's URL, or else the copy in `own` */
    const struct address *address;
    struct address *own;
    struct wire *wire;
    struct node_user *users, *last; /* its locks, in the order in which they were added */
    /* the locks whose answers wait for the replicas' acknowledgement */
    struct node_user *deferred;
    struct error unacked; /* why the last wait for replicas has failed */
    unsigned ends;        /* how many connections have ended, or were never made */
    /* how many connections in a row have ended while a ROLE command was unanswered */
    unsigned role_ends;
    struct connection_state on;
    struct ended_connection ended;
    struct node_outage outage;
};

/* ---- node.c ---- */

/* Creates a node without connecting. A seed has the address url->hosts[number - 1]. Any other node
 * needs node_set_announced(). Returns NULL if out of memory. */
struct node *node_new(const struct address *url, const struct connect_options *connect,
                      uint16_t number, bool is_seed);

/* Gives a node without a connection the address that was announced. */
void node_set_announced(struct node *node, const struct endpoint *announced,
                        enum address_trust trust);

/* Creates the node's address and its wire, and adds the node to *list, unless that was done before.
 * Returns false if out of memory. */
bool node_prepare(struct node *node, struct node **list);

/* Closes the connection and frees the node, which must have no users. */
void node_free(struct node *node);

void node_add_user(struct node *node, struct node_user *user);
void node_remove_user(struct node *node, struct node_user *user);

/* Removes the user, and frees its owner as soon as none of its commands awaits a reply. */
void node_release_user(struct node *node, struct node_user *user);

/* Returns the next user that has yet to hear of node->ended, or NULL. */
struct node_user *node_take_unnotified_user(struct node *node);

/* Sends a command of at most NODE_MAX_WORDS words. `serial` is an enum aux_command, or at least
 * AUX_COUNT for the script of a request. `user` may be NULL. */
void node_send(struct node *node, struct node_user *user, unsigned serial, unsigned argc,
               const char **argv);

/* Records that the last script was sent as text: see `text_nth`. */
void node_record_script_text(struct node *node, bool group_variant, unsigned script);

/* Sends SELECT as an auxiliary command, unless the connection is known to be in the URL's database.
 * Scripts do not rely on this: see scripts/prelude.lua. */
void node_select_database(struct node *node, struct node_user *user, enum aux_command aux);

/* Returns true if a command outside a script runs in the URL's database. */
bool node_has_selected_database(const struct node *node);

/* Begins the state of a new connection, at WIRE_OPEN. */
void node_on_open(struct node *node);

/* Call these before and after a reply is handled. */
void node_on_reply(struct node *node, const struct wire_event *event);
void node_on_command_done(const struct pending_reply *sent);

/* Returns true if the server should be a cluster node, and is none. */
bool node_is_outside_cluster(const struct node *node);

/* Returns true if the server has failed the identity check, or node_is_outside_cluster(). */
bool node_is_wrong_server(const struct node *node);

/* Records that the connection is to be closed because its server is of no use. */
void node_mark_silent(struct node *node);

/* Records that the node has just failed. `why` may be NULL, which keeps the last reason. */
void node_mark_failed(struct node *node, const struct error *why);

/* Records that the connection has ended: see struct ended_connection. */
void node_end_connection(struct node *node, const struct error *why, bool unsure, bool anew);

/* Closes the connection because of `why`. Attempts in flight on it end as ATTEMPT_DISCONNECTED. */
void node_disconnect(struct node *node, const struct error *why);

/* After fork(): closes the connection without sending anything, and notifies no user. */
void node_after_fork(struct node *node);

/* Returns when the server last sent anything, or, if later, when a pending WAIT times out: the
 * server is expected to be silent until then. */
int64_t node_last_activity_ms(const struct node *node);

/* ---- role.c ---- */

/* Returns true if no answer on this connection may be used, because the server has refused the
 * credentials or is not of the kind that the URL says. Sets the reason in `why`, unless that is
 * NULL. */
bool node_is_unusable(const struct node *node, struct error *why);

/* Call it when a script has returned without an error. Sets `on.worked`. */
void node_record_script_success(struct node *node);

/* Returns true if the reply to HELLO says that the server is a replica, outside of a cluster. Its
 * answers must not be used. */
bool node_hello_says_replica(const struct node *node);

/* Queries the server's role before a read-only request, unless the HELLO of a new connection has
 * just done so. */
void node_query_role(struct node *node, bool clustered);

/* Records the role from the reply to node_query_role(). */
void node_on_role_reply(struct node *node, const redisReply *reply);

/* Returns the server's role, from the last role query or else from the initial HELLO. */
enum server_role node_role(const struct node *node);

/* Send the query of the identity check, and record the result of that check. */
void node_send_identity_query(struct node *node);
void node_record_identity(struct node *node, bool accepted);

/* ---- outage.c ---- */

/* Call it when an attempt at the node has failed with `end` and no alternative is left. Records an
 * outage if the failure shows one. */
void node_record_outage(struct node *node, enum attempt_end end);

/* Call it when a lock leaves the node `from` for `to`, which may have replaced it. Hands an outage
 * that has not ended over to `to`, so that a promoted replica gets the grace period. */
void node_move_outage(struct node *from, struct node *to);

/* Begins the grace period, because the Sentinels have just replaced the node's server. */
void node_record_failover(struct node *node);

/* Returns the time left of the grace period that starts with the node's first answer after an
 * outage. */
int64_t node_outage_grace_left_ms(const struct node *node);

/* Returns true if the server's run id is cached for this connection, and its restart grace period
 * is known to be over. */
bool node_knows_run_id(const struct node *node);

/* Caches the server's run id from an answer. If a YES omits the run id because we know it, fills it
 * in from the cache. `shows_age`: the answer says whether the restart grace period is over. */
void node_update_run_id(struct node *node, const struct reply_context *sent, bool shows_age,
                        enum verdict verdict, struct reply_extras *extras);

/* Makes the next script ask for the run id again. */
void node_expire_run_id(struct node *node);

/* ---- push.c ---- */

/* Asks the server to push a message at the next change of `key`. */
void node_track_key(struct node *node, struct node_user *user, enum aux_command aux,
                    const char *key);

/* Records that the server refused to track a key. If `error` is transient, tracking is tried again
 * at on.retry_ms. Returns true the first time that tracking is refused permanently. */
bool node_give_up_tracking_if_refused(struct node *node, const char *error);

/* Subscribes to the wake-up channel `bell` and, outside a cluster, to the channel that all waiters
 * share. In a cluster, the subscription is that of `slot`, which the server may end. */
void node_subscribe(struct node *node, struct node_user *user, const char *bell, bool clustered,
                    unsigned slot);
void node_forget_subscription(struct node *node, unsigned slot);

/* Handles an error reply to SSUBSCRIBE. Returns true the first time that it is permanent. */
bool node_give_up_bell_if_refused(struct node *node, bool clustered, unsigned slot,
                                  const char *error);

/* ---- replicas.c ---- */

/* Sends INFO, unless it was sent within `max_age_ms` and has not been expired since. */
void node_count_replicas(struct node *node, int64_t max_age_ms);
void node_expire_replica_count(struct node *node);

/* Handles the reply to that INFO. A refusal counts as no replica. Returns false for a transient
 * error, which says nothing. */
bool node_on_replicas_reply(struct node *node, const redisReply *info);

/* Record the text of `INFO replication`, and the TTL of a deferred answer. */
void node_record_replicas(struct node *node, const char *text, int64_t asked_ms);
void node_record_lease(struct node *node, int64_t ttl_ms);

/* Record that the Sentinels are asked whether the node is still the primary, and their answer. */
void node_begin_confirmation(struct node *node);
void node_end_confirmation(struct node *node, const struct sentinel_check *check);

/* ---- barrier.c ---- */

/* Add the user to node->deferred, and remove it if it is there. */
void node_join_barrier(struct node *node, struct node_user *user);
void node_leave_barrier(struct node_user *user);

/* Sends the dummy write to the key `fence`, after ASKING if `asks`, and then WAIT. */
void node_send_barrier(struct node *node, const char *fence, bool asks, unsigned needed,
                       int64_t wait_ms);

/* Handles the reply to one of these. Returns true if the server refuses the command, and the
 * connection does without barriers from now on. */
bool node_on_barrier_reply(struct node *node, const char *command, const redisReply *reply);

/* Returns a user whose barrier has ended, until it leaves node->deferred; NULL if none is left. */
struct node_user *node_next_after_barrier(struct node *node);

#endif
