/* choice.h - chooses the primary from the Sentinels' reports. No I/O and no clock.
 *
 * Each failover raises the epoch of a service, so the address with the highest epoch is the newest.
 * That address is chosen once a majority of the listed Sentinels supports it (one is enough if
 * there are two). So a client on the minority side of a partition gets no primary. A Sentinel
 * supports the address if it names the address, or if it has not yet seen that epoch.
 *
 * A Sentinel that is failing over names no primary, because the leader reports the new epoch
 * together with the old address. Its epoch still counts. If no Sentinel has an address for that
 * epoch yet, all other reports name a replaced primary, and nothing is chosen.
 *
 * A Sentinel may be left over from an earlier setup, with a high epoch and a dead address. So a
 * primary that its own Sentinel marks as down gets no support from lower epochs. That report is
 * ignored if more than half of the listed Sentinels name one other primary that is up.
 */
#ifndef VLOCK_STORE_VALKEY_SENTINEL_CHOICE_H
#define VLOCK_STORE_VALKEY_SENTINEL_CHOICE_H

#include <stdbool.h>
#include <stdint.h>

#include "conf/address/address.h"

enum sentinel_state {
    SENTINEL_ASKED,    /* it has not answered the latest query yet */
    SENTINEL_ANSWERED, /* it has answered, and is still connected */
    SENTINEL_FAILED    /* it cannot be reached, is silent, or refuses */
};

enum { SENTINEL_RUN_BYTES = 41 };

/* What one Sentinel says about the service. */
struct sentinel_report {
    enum sentinel_state state;
    /* When the fields below were received, perhaps for an earlier query; 0: never. */
    int64_t heard_ms;
    bool failing_over; /* it is replacing `primary`, or agrees that it must be replaced */
    bool down;         /* it marks `primary` as down */
    bool doubts;       /* it cannot reach `primary` just now, or is replacing it */
    struct endpoint primary;
    bool tells_run;               /* its answer has a field for the run id, even if empty */
    char run[SENTINEL_RUN_BYTES]; /* the run id of `primary`; empty: it has not learnt one yet */
    char followed[SENTINEL_RUN_BYTES]; /* while `run` is empty: the replication id of a replica
                                          whose link to `primary` is up; empty: none is known */
    uint64_t epoch;
    int64_t down_after_ms; /* for how long a primary may be silent before it counts as down */
    unsigned replicas;     /* how many replicas it knows, also those that are down */
    unsigned sentinels;    /* how many Sentinels it knows, itself included */
};

/* For this long, an earlier report still counts for finding the newest epoch, though not towards
 * the majority. The only Sentinel that knew of a failover may die, and the others must not send us
 * back to the old primary before they have caught up. The time is limited because epochs are reset
 * when a service is set up again. */
enum { SENTINEL_MEMORY_MS = 10000 };

enum sentinel_verdict {
    SENTINELS_AGREE,
    SENTINELS_TOO_FEW,   /* no majority has answered */
    SENTINELS_FAIL_OVER, /* the next primary is not known yet */
    SENTINELS_DISAGREE   /* they name different primaries for one epoch */
};

struct sentinel_choice {
    enum sentinel_verdict verdict;
    unsigned answered; /* how many reports are SENTINEL_ANSWERED */
    int newest; /* which report names the newest primary, even without a majority; -1: none does */
};

/* Returns how many of `count` listed Sentinels must agree on the primary: more than half, except
 * that one of two is enough. */
unsigned sentinel_votes_needed(unsigned count);

/* Chooses among the reports of all `count` listed Sentinels. */
struct sentinel_choice sentinel_choose(const struct sentinel_report *reports, unsigned count,
                                       int64_t now_ms);

/* Returns true if both reports have the same address. */
bool sentinel_same_primary(const struct sentinel_report *a, const struct sentinel_report *b);

#endif
