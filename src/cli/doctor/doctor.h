/* doctor.h - what `vlock doctor` finds out, and how it says that.
 *
 * Each check adds what it has found:
 *
 *     doctor_add_finding(d, CHECK_IDLE, RESULT_WARN, "clients are cut off after %d s", idle);
 *     doctor_advise(d, "waiters are idle", "CONFIG SET timeout 0");
 *     d->last->change = CHANGE_SETTING;
 *
 * A check says RESULT_OK only of what it has seen. If the store does not tell, the check says
 * RESULT_SKIP, and the report counts and names it. Whatever is not RESULT_OK has a remedy.
 *
 *     examine.c       the order of the checks, and the check `config`
 *     checks.h        the table of the checks
 *     failure.c       the check and the advice for an error
 *     machine.c       this machine: program, kernel, directory
 *     topology.c      which servers keep the locks
 *     reach.c         whether a server answers
 *     sentinels.c     the Sentinels, and the primary that they name
 *     cluster.c       the state of a cluster, and its primaries
 *     identity.c      whether the server at an announced address is the one meant
 *     shard.c         the open slots and the replicas of one primary of a cluster
 *     failover.c      whether the TTL outlasts a failover
 *     quorum.c        the members of a quorum, each of which is examined as a store of its own
 *     server.c        what a server says of itself, which info.h reads
 *     replicas.c      its replicas, and --min-replicas
 *     standby.c       the replicas that may be promoted: whether vlock could use them then
 *     permissions.c   what its user may do
 *     dialect.c       what it lets a script do
 *     restart.c       whether running jobs keep their locks when it restarts
 *     test_lock.c         a lock of doctor's own, round trips, pushed messages
 *     stale.c         locks whose holder may be gone
 *     formats.c       data that this vlock does not understand */
#ifndef VLOCK_CLI_DOCTOR_DOCTOR_H
#define VLOCK_CLI_DOCTOR_DOCTOR_H

#include <stdbool.h>
#include <stdint.h>

#include "cli/context.h"
#include "cli/doctor/checks.h"
#include "cli/view/survey.h"
#include "proc/interrupt.h"
#include "store/valkey/cluster.h"

struct config;
struct sentinel;

#define STANDS_ALONE "name a server that stands alone as this member"

enum result { RESULT_OK, RESULT_SKIP, RESULT_WARN, RESULT_FAIL };

/* What a remedy changes, if it begins with CONFIG SET or ACL SETUSER. The report adds how to save
 * the change, and which other servers need it. */
enum change { CHANGE_NONE, CHANGE_SETTING, CHANGE_USER, CHANGE_SENTINEL_USER };

struct finding {
    enum check check;
    enum result result;
    enum exit_status status; /* RESULT_FAIL */
    enum change change;
    bool out_of_time;                 /* RESULT_WARN: there was no time for the check */
    const char *reason;               /* why that matters; NULL: `found` says it */
    char server[ENDPOINT_TEXT_BYTES]; /* the primary or member; empty: the whole store */
    char found[1024], remedy[1024];
};

/* A server that keeps locks. */
struct checked_server {
    struct address address;
    char name[ENDPOINT_TEXT_BYTES]; /* HOST:PORT in a cluster or behind Sentinels; else empty */
    struct sync_conn *conn;         /* the connection for plain commands, or NULL */
    char *info;                     /* its answer to INFO, or NULL */
    const char *info_refusal;       /* why a field of that is missing: "is not permitted" */
    unsigned refused;               /* the features that permissions.c has found wanting */
    bool knows_replicas;            /* Sentinels or the cluster have told the next two: */
    unsigned replicas;              /* also those that are down */
    unsigned max_replicas;          /* of any shard */
};

enum { ID_BYTES = 64 };

/* A replica that may be promoted. */
struct standby {
    bool hidden; /* the Sentinels do not list it, so its priority is not known */
    struct endpoint announced;
    char id[ID_BYTES]; /* its node id, or the run id that a Sentinel gives; empty: not known */
};

/* What is kept of a member of a quorum. */
struct member {
    char name[ENDPOINT_TEXT_BYTES]; /* HOST:PORT, or the path of its socket */
    char run_id[64];                /* empty: not known */
    bool answers;
};

/* What vlock can do without. */
enum feature {
    FEATURE_TIME = 1,
    FEATURE_INFO = 2,
    FEATURE_SPUBLISH = 4, /* SPUBLISH */
    FEATURE_NUMSUB = 8,   /* PUBSUB SHARDNUMSUB */
    FEATURE_SELECT = 16
};

enum {
    INITIAL_FINDINGS = 80, /* enough for one server */
    TRY_MS = 1200          /* for a connection and its first answer */
};

struct doctor {
    struct context ctx;
    const struct address *url; /* the store under examination: that of `ctx`, or `member` */
    const struct connect_options *connect;
    struct store *store;
    struct member *member; /* one of `members`, or NULL */
    struct member members[ADDRESS_MEMBERS];
    struct interrupt interrupt; /* the signal that has stopped doctor */
    int64_t deadline_ms;        /* no check goes on after that (CLOCK_BOOTTIME) */
    int64_t reply_timeout_ms;   /* the user's: that of `connect` may be shorter */
    int64_t restart_grace_ms;   /* the user's: that of `connect` is 0 */
    struct checked_server
        lock_server; /* the server that has doctor's own lock; local: without `conn` */
    struct checked_server
        *server;         /* the one under examination: `lock_server`, or another primary */
    const char *subject; /* for `server` of the findings that are added now, or NULL */
    bool is_cluster;     /* by its URL, or by the greeting of its server */
    bool missed_server;  /* a primary or a member was not examined */
    struct endpoint *other_primaries; /* the primaries of a cluster beside `lock_server` */
    unsigned other_count;
    struct standby *standbys;
    unsigned standby_count;
    const struct endpoint *chosen_sentinel; /* a Sentinel that names `lock_server` */
    struct kin node_ids;                    /* the nodes of that cluster */
    char name[40];                          /* of the lock that is tried, and its key */
    char key[KEY_MAX_BYTES + 1];
    struct store_lock *lock;      /* the object for that lock */
    char bell[STORE_TRACE_BYTES]; /* a channel of doctor's own, in the slot of `key` */
    unsigned count, capacity;
    struct finding *findings; /* `first_findings`, until there are more */
    struct finding *last;     /* the one just added; not valid once findings are taken back */
    struct finding first_findings[INITIAL_FINDINGS];
};

/* Adds a finding, which becomes d->last. */
void doctor_add_finding(struct doctor *d, enum check check, enum result result, const char *format,
                        ...) __attribute__((format(printf, 4, 5)));

/* Adds a RESULT_FAIL with the message and the status of `why`, and a remedy that fits them.
 * doctor_advise() may replace the remedy. */
void doctor_fail(struct doctor *d, enum check check, const struct error *why);

/* Call it when an operation on the test lock has failed in `check`. If the cause belongs to another
 * check, such as `memory` for a full server, reports the error there once, gives `check` the
 * `result` and `finding`, and returns true. Otherwise adds nothing and returns false. */
bool doctor_fail_by_cause(struct doctor *d, enum check check, enum result result,
                          const char *finding, const struct error *why);

/* Returns the advice for the error `why`, which occurred in `check`. */
const char *doctor_remedy(const struct doctor *d, enum check check, const struct error *why);

/* Adds to d->last why it matters (or NULL), and what to do. */
void doctor_advise(struct doctor *d, const char *reason, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Adds to its remedy that --map-address may be the cure, if d->server was announced. */
void doctor_advise_map(struct doctor *d);

/* Returns how many findings of `check` have the result `min`, or a worse one. */
unsigned doctor_count(const struct doctor *d, enum check check, enum result min);

/* Takes back the RESULT_OK of `check`, which a later check has disproved. */
void doctor_retract_ok(struct doctor *d, enum check check);

/* Returns true if there is time for another check. If not, notes that `check` is left out. */
bool doctor_has_time(struct doctor *d, enum check check);

/* Returns until when a request may take that removes what a check has left (CLOCK_BOOTTIME): a
 * second from now, but all of them together have only one second after the last check. */
int64_t doctor_cleanup_deadline_ms(const struct doctor *d);

/* ---- the checks ---- */

/* Loads the configuration files into `config` and `options`, opens the store, and runs all checks.
 */
void doctor_examine(struct doctor *d, struct options *options, struct config *config,
                    const struct child_found *found);

void doctor_check_machine(struct doctor *d);   /* program, kernel */
void doctor_check_directory(struct doctor *d); /* directory, once the store is open */

/* Finds d->lock_server and, in a cluster, d->other_primaries. Returns false, with a finding, if
 * d->lock_server cannot be used at all. */
bool doctor_find_servers(struct doctor *d);

/* Makes d->server the server that was announced as `endpoint`, without connecting. */
void doctor_select_server(struct doctor *d, const struct endpoint *endpoint,
                          enum address_trust trust);

/* Disconnects from d->server, and names it after `endpoint`, which is NULL for a single server. The
 * caller sets d->server->address. */
void doctor_reset_server(struct doctor *d, const struct endpoint *endpoint);

/* Sends PING to d->server, up to `tries` times. Any reply, even an error, is DONE. */
enum outcome doctor_ping(struct doctor *d, int tries, struct error *why);

/* Reports an error of doctor_ping() under `reach`, `tls`, `acl` or `server`. Returns false. */
bool doctor_fail_to_connect(struct doctor *d, const struct error *why);

/* Has d->server answer. Returns false, with a finding, if it does not. */
bool doctor_reach_server(struct doctor *d);

/* Notes that d->server answers, once it is known to be the one meant. Returns true. */
bool doctor_report_reached(struct doctor *d);

/* These return false, with a finding, if d->server is a wrong server. */
bool doctor_is_expected_primary(struct doctor *d, const struct sentinel *sentinel);
bool doctor_is_expected_node(struct doctor *d, const struct endpoint *announced);
bool doctor_is_expected_standby(struct doctor *d, const struct standby *standby);

/* Adds the failure that keeps d->server from being examined. Returns false. */
bool doctor_fail_server(struct doctor *d, enum check check, const struct error *why);

/* Removes keys beside doctor's lock from d->lock_server: at most four, followed by NULL. */
void doctor_delete_keys(struct doctor *d, const char *const keys[], int64_t deadline_ms);

/* Ends the conversation with `server`. */
void doctor_close_server(struct checked_server *server);

bool doctor_is_same_endpoint(const struct endpoint *a, const struct endpoint *b);

/* Returns true if connections to `host` stay on this machine. */
bool doctor_is_loopback(const char *host);

/* Returns the name of the Sentinels' user for an ACL SETUSER in a remedy. */
const char *doctor_sentinel_user(const struct doctor *d);

/* Checks the Sentinels, and reaches their primary. Returns false, with a finding, if there is none.
 */
bool doctor_check_sentinels(struct doctor *d);

/* Checks the cluster through the node d->lock_server, sets d->other_primaries, and makes
 * d->lock_server the primary of doctor's lock. Returns false, with a finding, if that cannot be
 * used. */
bool doctor_check_cluster(struct doctor *d);

/* Turns to that primary of the cluster and reaches it. Returns false, with a finding, if vlock may
 * not follow it or it does not answer. */
bool doctor_reach_node(struct doctor *d, const struct endpoint *node);

/* Makes a member of the quorum the store under examination, and sets d->lock. Whatever it returns,
 * call doctor_close_member() next. */
enum outcome doctor_open_member(struct doctor *d, unsigned index, struct error *why);
void doctor_close_member(struct doctor *d);

/* Judges the quorum, after its members. Returns true if it can grant locks. */
bool doctor_check_quorum(struct doctor *d);

/* Counts the locks that each member lacks. */
void doctor_check_repair(struct doctor *d);

void doctor_check_server(struct doctor *d);
void doctor_check_shard(struct doctor *d);    /* a part of that, in a cluster */
void doctor_check_replicas(struct doctor *d); /* the next part */

/* Copies the node id of d->server. Returns false if that does not tell. */
bool doctor_get_node_id(struct doctor *d, char id[ID_BYTES]);

/* Notes a replica for doctor_check_standbys(), which is the last check and has its own time. */
void doctor_add_standby(struct doctor *d, const struct endpoint *announced, const char *id,
                        bool hidden);
void doctor_check_standbys(struct doctor *d);

/* Returns the TTL that the user's locks have; TTL_NONE also for a bad one. */
int64_t doctor_ttl_ms(const struct doctor *d);

/* Compares that TTL with a failover. `timeout_ms` is the cluster's cluster-node-timeout or the
 * Sentinels' down-after-milliseconds; less than 1: not known. */
void doctor_check_failover(struct doctor *d, int64_t timeout_ms);

/* Returns false if the user may not do what each lock needs: then there is nothing more to try. */
bool doctor_check_permissions(struct doctor *d);

void doctor_check_dialect(struct doctor *d); /* after the permissions, on d->lock_server */

/* A part of that. The arguments say what INFO tells a script. */
void doctor_check_restart(struct doctor *d, bool has_run_id, bool has_start);

void doctor_check_push(struct doctor *d);
void doctor_check_round_trip(struct doctor *d);
/* Returns true if the trial went well. */
bool doctor_check_lock(struct doctor *d);
void doctor_check_stale(struct doctor *d);

/* For the survey of `stale`: adds a finding if `why` says that the data of the lock `key` is not
 * understood. */
void doctor_report_unknown_format(struct doctor *d, const char *key, const struct error *why);

/* Call it after that survey, if it was DONE. */
void doctor_check_formats(struct doctor *d, const struct survey *survey);

#endif
