/* doctor.h - the state and the checks of `vlock doctor`.
 *
 * Each check adds what it has found:
 *
 *     doctor_add_finding(d, CHECK_IDLE, RESULT_WARN, "clients are cut off after %d s", idle);
 *     doctor_advise(d, "waiters are idle", "CONFIG SET timeout 120");
 *     d->last->change = CHANGE_SETTING;
 *
 * A check reports RESULT_OK only for what it has verified. If the store withholds the information,
 * the result is RESULT_SKIP. Every result other than RESULT_OK needs a remedy.
 *
 * Calls run one way: a file calls only files that are listed after it.
 *
 *     examine.c       the order of the checks, and the check `config`
 *     machine.c       this machine: program, kernel, directory
 *     topology.c      which servers keep the locks
 *     cluster.c       the state of a cluster, and its primaries
 *     standby.c       whether vlock could use each replica after its promotion
 *     sentinels.c     the Sentinels, and the primary that they name
 *     identity.c      whether an announced address leads to the expected server
 *     quorum.c        a quorum as a whole; each member is checked as a separate store
 *     server.c        a server's version, role and settings
 *     shard.c         the open slots and the replicas of one primary of a cluster
 *     replicas.c      a primary's replicas, and --min-replicas
 *     permissions.c   what the user may do
 *     dialect.c       what a script may do
 *     restart.c       whether running jobs keep their locks when the server restarts
 *     test_lock.c     the test lock, round trips, pushed messages
 *     stale.c         locks whose holder may be gone
 *     formats.c       data that this vlock cannot read
 *     failover.c      whether the TTL outlasts a failover
 *     reach.c         whether a server answers
 *     info.c          reads INFO and CONFIG GET
 *     failure.c       chooses the check and the advice for an error
 *     findings.c      the list of findings; checks.h has the table of the checks
 *     sync_conn.c     a blocking connection */
#ifndef VLOCK_CLI_DOCTOR_DOCTOR_H
#define VLOCK_CLI_DOCTOR_DOCTOR_H

#include <stdbool.h>
#include <stdint.h>

#include "cli/context/context.h"
#include "cli/doctor/checks.h"
#include "cli/view/lock_scan.h"
#include "proc/interrupt.h"
#include "store/valkey/rules/cluster.h"

struct config;
struct sentinel;

#define STANDS_ALONE "name a server that stands alone as this member"

enum result { RESULT_OK, RESULT_SKIP, RESULT_WARN, RESULT_FAIL };

/* The kind of change that a finding's advice makes to a running server. The report then adds the
 * command that saves the change, and says which other servers need it. */
enum change { CHANGE_NONE, CHANGE_SETTING, CHANGE_USER, CHANGE_SENTINEL_USER };

struct finding {
    enum check check;
    enum result result;
    enum exit_status status; /* the exit status for a RESULT_FAIL */
    enum change change;
    bool out_of_time;   /* RESULT_WARN: there was no time for the check */
    const char *reason; /* why the finding matters, or NULL */
    /* The server that the finding is about; empty if it is about the whole store. */
    char server[ENDPOINT_TEXT_BYTES];
    char found[1024], remedy[1024];
};

/* A server that keeps locks. */
struct checked_server {
    struct address address;
    char name[ENDPOINT_TEXT_BYTES]; /* HOST:PORT in a cluster or behind Sentinels; else empty */
    /* The blocking connection on which doctor sends commands such as INFO and CONFIG GET, or
     * NULL. */
    struct sync_conn *conn;
    char *info; /* the server's reply to INFO, or NULL */
    /* Message text for why INFO lacks a field, such as "is not permitted". */
    const char *info_refusal;
    bool has_aof;     /* the check `persistence` has found an append-only file */
    unsigned refused; /* FEATURE_* bits that the server's ACL denies to our user */
    /* True if `replicas` and `max_replicas` are known, from the Sentinels or the cluster. */
    bool knows_replicas;
    unsigned replicas;     /* number of replicas, including those that are down */
    unsigned max_replicas; /* the highest number of replicas in any shard */
    bool sends_full_sync;  /* one of its replicas waits for its data, or receives it */
};

enum { ID_BYTES = 64 };

/* A replica that may be promoted. */
struct standby {
    bool hidden; /* the Sentinels do not list this replica, so its priority is not known */
    struct endpoint announced;
    /* The replica's cluster node id, or its run id as a Sentinel reports it; empty if unknown. */
    char id[ID_BYTES];
};

/* The results for one member of a quorum. */
struct member {
    char name[ENDPOINT_TEXT_BYTES]; /* HOST:PORT, or the path of its socket */
    char run_id[64];                /* the run_id in the member's INFO; empty if unknown */
    bool answers;
};

/* Optional features of a server. vlock works without them. */
enum feature {
    FEATURE_TIME = 1,
    FEATURE_INFO = 2,
    FEATURE_SPUBLISH = 4,
    FEATURE_NUMSUB = 8, /* PUBSUB SHARDNUMSUB */
    FEATURE_SELECT = 16,
    FEATURE_WAIT = 32
};

enum {
    INITIAL_FINDINGS = 80, /* enough findings for a store with one server */
    TRY_MS = 1200          /* timeout for connecting and receiving the first reply */
};

struct doctor {
    struct context ctx;
    /* The address of the store being checked: ctx.address, or the address of the current quorum
     * member. */
    const struct address *url;
    const struct connect_options *connect;
    struct store *store;
    struct member *member; /* the quorum member being checked now, or NULL */
    struct member members[ADDRESS_MEMBERS];
    struct interrupt interrupt; /* the signal that has stopped doctor */
    int64_t deadline_ms;        /* the deadline for the checks (CLOCK_BOOTTIME) */
    /* The time that the checks of each server get for its distance, once that is measured. */
    int64_t distance_ms;
    struct {
        int64_t counted_ms; /* lookups until this time have been added to `deadline_ms` */
        int64_t longest_ms;
        char host[ENDPOINT_TEXT_BYTES]; /* the name whose lookup took that long */
    } lookups;
    /* The reply timeout that the user has configured. The checks may use a shorter one. */
    int64_t reply_timeout_ms;
    /* The restart grace period that the user has configured. The checks themselves use 0. */
    int64_t restart_grace_ms;
    /* min-replicas is not set, so the user's locks wait for the replicas that are in sync, where
     * there is a failover. The test lock does not wait. */
    bool counts_replicas;
    /* The server that stores doctor's test lock. Its `conn` is NULL if the store is a directory. */
    struct checked_server lock_server;
    /* The server being checked now: `lock_server`, another primary, or a replica. */
    struct checked_server *server;
    const char *subject;              /* the server that new findings name, or NULL */
    bool is_cluster;                  /* the URL or the server's HELLO reply says it is a cluster */
    bool is_failing_over;             /* a Sentinel was replacing `lock_server` when it was asked */
    bool missed_server;               /* a primary or a quorum member was not examined */
    struct endpoint *other_primaries; /* a cluster's primaries, except `lock_server` */
    unsigned other_count;
    struct endpoint announced_lock_server; /* as a cluster names it; the host is empty if unknown */
    struct standby *standbys;
    unsigned standby_count;
    const struct endpoint *chosen_sentinel; /* a Sentinel that names `lock_server` */
    struct node_ids node_ids;               /* the IDs of the cluster's nodes */
    char name[40];                          /* the name of the test lock */
    char key[KEY_MAX_BYTES + 1];
    struct store_lock *lock; /* the test lock */
    /* A pub/sub channel that only doctor uses. In a cluster it is in the same hash slot as
     * `key`. */
    char test_channel[STORE_LEFTOVER_BYTES];
    unsigned count, capacity;
    struct finding *findings; /* points to `first_findings` until that array is full */
    struct finding *last;     /* the newest finding; invalid once findings are removed */
    struct finding first_findings[INITIAL_FINDINGS];
};

/* Returns true if a replica replaces a failed primary: behind Sentinels, or in a cluster. */
static inline bool doctor_has_failover(const struct doctor *d) {
    return d->is_cluster || d->url->topology == ADDRESS_SENTINEL;
}

/* Adds a finding, which becomes d->last. */
void doctor_add_finding(struct doctor *d, enum check check, enum result result, const char *format,
                        ...) __attribute__((format(printf, 4, 5)));

/* Adds a RESULT_FAIL with the message and the status of `why`, and a remedy that fits them.
 * doctor_advise() may replace the remedy. */
void doctor_report_error(struct doctor *d, enum check check, const struct error *why);

#define IS_LOADING  "is loading its data"
#define NOT_IN_SYNC "is not in sync with its primary"

/* Warns that `who` is in a `state` that ends by itself, such as IS_LOADING. */
void doctor_warn_not_ready(struct doctor *d, enum check check, const char *who, const char *state);

/* Attributes the error `why`, which occurred during `check`, to the check that covers its cause,
 * such as `memory` for a full server. If there is such a check, reports the error there once, adds
 * `result` and `finding` to `check`, and returns true. Otherwise adds nothing and returns false. */
bool doctor_report_under_causing_check(struct doctor *d, enum check check, enum result result,
                                       const char *finding, const struct error *why);

/* Returns the advice for the error `why`, which occurred in `check`. */
const char *doctor_remedy_for_error(const struct doctor *d, enum check check,
                                    const struct error *why);

/* Sets the reason (which may be NULL) and the remedy of d->last. */
void doctor_advise(struct doctor *d, const char *reason, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Appends a suggestion to use the option --map-address to the advice of the newest finding, if a
 * Sentinel or a cluster announced the address of d->server. */
void doctor_suggest_map_address_option(struct doctor *d);

/* Returns how many findings of `check` have the result `min`, or a worse one. */
unsigned doctor_count_findings(const struct doctor *d, enum check check, enum result min);

/* Removes the RESULT_OK findings of `check`, because a later check has disproved them. In a quorum,
 * this affects only the current member. */
void doctor_remove_ok_findings(struct doctor *d, enum check check);

/* Turns the errors among the findings from index `first` on into warnings with this reason. */
void doctor_downgrade_errors(struct doctor *d, unsigned first, const char *reason);

/* Returns true if there is time for another check. If not, adds a warning that `check` was not
 * made. */
bool doctor_has_time_for_check(struct doctor *d, enum check check);

/* Returns the deadline (CLOCK_BOOTTIME) for a request that deletes doctor's keys: one second from
 * now, but at most one second after d->deadline_ms. */
int64_t doctor_cleanup_deadline_ms(const struct doctor *d);

/* ---- the checks ---- */

/* Loads the configuration into `config` and `options`, opens the store, and runs all checks. */
void doctor_examine(struct doctor *d, struct options *options, struct config *config,
                    const struct startup_state *found);

void doctor_check_machine(struct doctor *d);   /* runs the checks `program` and `kernel` */
void doctor_check_directory(struct doctor *d); /* needs the store to be open */

/* Finds d->lock_server and, in a cluster, d->other_primaries. Returns false, with a finding, if
 * d->lock_server cannot be used at all. */
bool doctor_find_servers(struct doctor *d);

/* Points d->server at the server that was announced as `endpoint`. Does not connect. */
void doctor_select_server(struct doctor *d, const struct endpoint *endpoint,
                          enum address_trust trust);

/* Closes the connection in d->server, clears what doctor has learned about that server, and sets
 * d->server->name from `endpoint`. `endpoint` is NULL for a single server. The caller sets
 * d->server->address. */
void doctor_reset_server_state(struct doctor *d, const struct endpoint *endpoint);

/* Sends PING to d->server, up to `tries` times. Returns DONE for any reply, even an error reply. */
enum outcome doctor_ping(struct doctor *d, int tries, struct error *why);

/* Reports an error of doctor_ping() as a failure of the check `reach`, `tls`, `acl` or `server`,
 * whichever fits the cause. Always returns false. */
bool doctor_report_connect_error(struct doctor *d, const struct error *why);

/* Connects to d->server and sends PING. Returns false, with a finding, if there is no reply. */
bool doctor_connect_and_ping(struct doctor *d);

/* Adds the "ok" finding that d->server answers. Call this after the server's identity was checked.
 * Always returns true. */
bool doctor_report_server_reachable(struct doctor *d);

/* These return false, with a finding, if d->server is not the server that the Sentinels or the
 * cluster announced at its address. The last one also warns of a replica that is loading, is not in
 * sync or is a primary, and returns false if that state hides whether it is the right replica. */
bool doctor_is_expected_primary(struct doctor *d, const struct sentinel *sentinel);
bool doctor_is_expected_node(struct doctor *d, const struct endpoint *announced);
bool doctor_is_expected_replica(struct doctor *d, const struct standby *standby);

/* Reports the error `why` as a failure of `check`, and records that d->server could not be
 * examined. Always returns false. */
bool doctor_report_unusable_server(struct doctor *d, enum check check, const struct error *why);

/* Deletes `keys` on d->lock_server. The array has at most four keys, followed by NULL. */
void doctor_delete_keys(struct doctor *d, const char *const keys[], int64_t deadline_ms);

/* Disconnects from `server`, and forgets what was learned about it. */
void doctor_close_server(struct checked_server *server);

bool doctor_is_same_endpoint(const struct endpoint *a, const struct endpoint *b);

/* Returns true if connections to `host` stay on this machine. */
bool doctor_is_loopback(const char *host);

/* Returns the name of the Sentinels' user for an ACL SETUSER in a remedy. */
const char *doctor_sentinel_user(const struct doctor *d);

/* Checks the Sentinels, and connects to the primary that they name. Adds a finding and returns
 * false if they name no primary, or if that primary cannot be used. */
bool doctor_check_sentinels(struct doctor *d);

/* Checks the cluster through the node d->lock_server, and sets d->other_primaries. Then points
 * d->lock_server at the primary that has the slot of the test lock. Returns false, with a finding,
 * if that primary cannot be used. */
bool doctor_check_cluster(struct doctor *d);

/* Points d->server at `node`, connects, and checks its identity. Returns false, with a finding, if
 * vlock may not connect to that address, or the expected node does not answer there. */
bool doctor_connect_to_cluster_node(struct doctor *d, const struct endpoint *node);

/* Makes server number `index` of the quorum the store that the following checks examine, and sets
 * d->lock. Call doctor_close_quorum_member() afterwards, even after a failure. */
enum outcome doctor_open_quorum_member(struct doctor *d, unsigned index, struct error *why);
void doctor_close_quorum_member(struct doctor *d);

/* Checks the quorum as a whole, after its members were checked. Returns true if it can grant
 * locks. */
bool doctor_check_quorum(struct doctor *d);

/* For a quorum store: compares the locks on its servers, and reports how many locks each server is
 * missing. Changes nothing. */
void doctor_check_members_for_missing_locks(struct doctor *d);

void doctor_check_server(struct doctor *d);
void doctor_check_dataset_loading(struct doctor *d); /* an error if d->server is loading */
/* Checks the migrating slots, the replicas and the failover time of the cluster primary
 * d->server. */
void doctor_check_shard_of_current_primary(struct doctor *d);
void doctor_check_replicas(struct doctor *d); /* checks the replicas of d->server */

/* Corrects the result of doctor_check_replicas() for a server whose scripts cannot see its
 * replicas. With the URL of one server, vlock learns of them only from a script. */
void doctor_report_replicas_hidden_from_scripts(struct doctor *d);

/* Copies the cluster node id of d->server. Returns false if CLUSTER NODES does not give it. */
bool doctor_get_node_id(struct doctor *d, char id[ID_BYTES]);

typedef void doctor_on_replica(struct doctor *d, const struct endpoint *announced, const char *id,
                               bool hidden);

/* Calls `found` for each replica that is up according to CLUSTER NODES on d->lock_server. Unlike
 * CLUSTER SLOTS, that also has those in a full sync. Finds none if the cluster announces host
 * names. */
void doctor_list_cluster_replicas(struct doctor *d, doctor_on_replica *found);

/* Remembers a replica for doctor_check_promotable_replicas(), which runs last and has its own time
 * limit. */
void doctor_add_promotable_replica(struct doctor *d, const struct endpoint *announced,
                                   const char *id, bool hidden);
void doctor_check_promotable_replicas(struct doctor *d);

/* Returns the configured TTL, or TTL_NONE if it is invalid. */
int64_t doctor_ttl_ms(const struct doctor *d);

/* Checks that the configured TTL outlasts a failover. `detection_ms` is how long a primary must be
 * silent to count as failed: the cluster's cluster-node-timeout, or the Sentinels'
 * down-after-milliseconds. It is less than 1 if unknown. */
void doctor_check_ttl_outlasts_failover(struct doctor *d, int64_t detection_ms);

/* Returns false if the user lacks a permission that every lock needs. The test lock cannot work
 * then. */
bool doctor_check_permissions(struct doctor *d);

/* Checks which commands a Lua script may run on d->lock_server. Call this after
 * doctor_check_permissions(). */
void doctor_check_script_features(struct doctor *d);

/* Reports whether running jobs keep their locks when the server restarts without its data.
 * `has_run_id` and `has_uptime` say whether a Lua script can read these two values from INFO. */
void doctor_check_locks_survive_restart(struct doctor *d, bool has_run_id, bool has_uptime);

void doctor_check_push_messages(struct doctor *d);
void doctor_check_round_trip(struct doctor *d);
/* Acquires, extends, hands off and releases the test lock. Returns true if all of that worked. */
bool doctor_check_test_lock(struct doctor *d);
void doctor_check_stale_locks(struct doctor *d);

/* Adds a warning if `why` says that the data of the lock `key` has an unknown format. The check
 * `stale` calls this for each lock that it cannot read. */
void doctor_report_unknown_format(struct doctor *d, const char *key, const struct error *why);

/* Reports the locks and files in `scan` whose data this vlock cannot read, or that there are none.
 * Call this after the check `stale` has listed the locks. */
void doctor_check_lock_data_formats(struct doctor *d, const struct lock_scan *scan);

#endif
