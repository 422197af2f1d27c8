/* identity_rule.h - decides whether a server is the primary that the Sentinels monitor. No I/O and
 * no clock. The store (route/identity.c) and doctor both follow this rule.
 *
 * The usual proof is the run id, which a Sentinel reads from its primary every 10 s. A failover
 * clears that id but not the timer, so for up to 10 s no Sentinel gives one. Two other proofs cover
 * that time. Both rest on the replication id, which a server chooses at random when it starts or is
 * promoted, and which only its replicas share. */
#ifndef VLOCK_STORE_VALKEY_SENTINEL_IDENTITY_RULE_H
#define VLOCK_STORE_VALKEY_SENTINEL_IDENTITY_RULE_H

#include <stdbool.h>
#include <stdint.h>

#include "store/valkey/sentinel/choice.h"

/* What a server says of itself in INFO. An id that it does not have is empty. */
struct server_facts {
    bool answered; /* false: it has refused INFO */
    bool is_primary;
    int64_t up_s; /* -1: not known */
    char run[SENTINEL_RUN_BYTES];
    char history[SENTINEL_RUN_BYTES]; /* its replication id */
    char former[SENTINEL_RUN_BYTES];  /* its replication id before it was promoted */
};

/* What this client knows of the service. */
struct service_facts {
    const struct sentinel_report *reports; /* of all Sentinels of the URL */
    unsigned count;
    const struct sentinel_report *named; /* the report that named this server */
    /* The replication id of the primary that this client used last, or "". */
    const char *used_history;
    bool same_address; /* `named` has the address of that primary */
};

enum identity {
    /* The server is proven to be the primary: */
    IDENTITY_RUN_ID,   /* a Sentinel gives its run id */
    IDENTITY_FOLLOWED, /* a Sentinel has seen a replica follow its replication id at that address */
    IDENTITY_SUCCESSOR, /* it was promoted from a replica of the primary that this client has used
                         */
    /* The server cannot be checked, and is used anyway: */
    IDENTITY_NO_INFO,    /* it refuses INFO */
    IDENTITY_NO_RUN_IDS, /* these Sentinels, or these servers, know no run ids at all */
    /* The server is not used for locks, unless the Sentinels confirm it later: */
    IDENTITY_PROMOTED, /* it is a promoted replica, but perhaps one of another service */
    IDENTITY_WRONG     /* it is another server, or the primary just after a restart */
};

/* Reads the reply to INFO. `info` is NULL if the server has refused. */
struct server_facts identity_read_info(const char *info);

/* If `info` is the INFO of a replica whose link to `primary` is up, copies its replication id and
 * returns true. */
bool identity_read_replica_info(const char *info, const struct endpoint *primary,
                                char history[SENTINEL_RUN_BYTES]);

enum identity identity_check_primary(const struct server_facts *server,
                                     const struct service_facts *service);

static inline bool identity_is_proven(enum identity identity) {
    return identity <= IDENTITY_SUCCESSOR;
}

static inline bool identity_is_refused(enum identity identity) {
    return identity >= IDENTITY_PROMOTED;
}

#endif
