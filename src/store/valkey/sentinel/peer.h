/* peer.h - the state of the Sentinel client, which is private to it. */
#ifndef VLOCK_STORE_VALKEY_SENTINEL_PEER_H
#define VLOCK_STORE_VALKEY_SENTINEL_PEER_H

#include "store/valkey/sentinel/sentinel.h"
#include "wire/wire.h"

/* The connection to one Sentinel. */
struct peer {
    struct wire *wire;
    struct sentinel_report *report;
    /* the sequence number of the latest SENTINEL MASTER query */
    unsigned serial;
    unsigned unanswered; /* how many commands await a reply */
    /* The deadline for the outstanding replies; if there are none, when to reconnect or query
     * again. */
    int64_t due_ms;
    int64_t silent_ms;  /* since when sentinel_query() has awaited its answer; or 0 */
    bool refuses_cache; /* it has refused SENTINEL INFO-CACHE on this connection */
    /* According to its last replies to SENTINEL SENTINELS and SENTINEL REPLICAS: */
    bool hears_majority; /* no majority of all Sentinels can be acting without this one */
    unsigned unheard;    /* how many other Sentinels it does not hear */
    unsigned backups;    /* how many of its replicas are only clients that have made a backup */
    unsigned removed;    /* how many of the others have been silent for REMOVED_MS */
    int64_t backoff_ms;
    int64_t tries_ms; /* when the current round through the host name's addresses began */
    struct error why; /* the reason for SENTINEL_FAILED */
    char name[ENDPOINT_TEXT_BYTES];
    struct address address;
};

struct sentinel {
    const struct address *url;
    const struct connect_options *connect; /* the options for connecting to the Sentinels */
    bool asking;                           /* sentinel_query() has not been answered */
    int64_t asked_ms;                      /* when the last query began */
    bool agreed;                           /* a majority has named a primary in that query */
    bool saw_failover;                     /* see sentinel_take_failover() */
    int64_t patient_until_ms; /* how long that query waits for a failover to end; 0 afterwards */
    bool changed;             /* a report has changed since sentinel_choose() last ran */
    const struct peer *informant; /* the Sentinel that named the current primary, or NULL */
    /* the report in which `informant` named the current primary */
    struct sentinel_report current;
    /* the replication id of the primary that vlock used last; empty: not known */
    char history[SENTINEL_RUN_BYTES];
    struct sentinel_report used; /* `current` at the last sentinel_record_used_primary() */
    struct sentinel_report reports[ADDRESS_HOSTS];
    unsigned count;
    struct peer peers[];
};

/* Returns true if this Sentinel knows more Sentinels than the URL lists. A majority of the listed
 * ones may then be on the smaller side of a partition. */
static inline bool knows_unlisted_sentinels(const struct sentinel *sentinel,
                                            const struct peer *peer) {
    return peer->report->sentinels > sentinel->count;
}

static inline bool may_be_cut_off(const struct sentinel *sentinel, const struct peer *peer) {
    return knows_unlisted_sentinels(sentinel, peer) && !peer->hears_majority;
}

/* Prepares peers[index] without connecting. Returns false if out of memory. */
bool sentinel_peer_init(struct sentinel *sentinel, unsigned index);

/* Sends SENTINEL MASTER to one Sentinel. If the connection is not open yet, starts connecting, and
 * the query is sent at WIRE_OPEN. All but the first query also ask which Sentinels and replicas
 * that Sentinel can reach. */
void sentinel_peer_query(struct sentinel *sentinel, struct peer *peer);

/* Handles the Sentinel's replies and its timer. Sets sentinel->changed if its report changes. */
void sentinel_peer_process_events(struct sentinel *sentinel, struct peer *peer);

/* Returns a Sentinel with a permanent error, if so many have one that the others cannot form a
 * majority. Otherwise returns NULL: a waiter should not give up because one Sentinel is
 * misconfigured while another restarts. */
const struct peer *sentinel_find_faulty_peer(const struct sentinel *sentinel);

#endif
