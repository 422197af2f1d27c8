/* replica_rule.h - decides when a write counts, although a failover may follow. No I/O and no
 * clock.
 *
 * With min-replicas = N, a write counts once N replicas have acknowledged it, and never otherwise.
 *
 * Without that setting, it counts once all replicas that are in sync have acknowledged it.
 * Whichever of them is promoted then has the write. A replica that is down or in a full sync is not
 * waited for.
 *
 * A replica that does not acknowledge may be frozen. Or the primary is cut off, and is about to be
 * replaced. Only time tells these apart, so the request is repeated for up to REPLICA_STALL_MS, and
 * then does without that replica. By then, a cluster's primary that is cut off has stopped serving.
 * A request on which a running job depends waits less: see replica_patience_ends_ms().
 *
 * A cluster's primary that was frozen and replaced has no replicas when it wakes, and serves the
 * requests that have waited for it before it learns of its successor. So a late answer that no
 * replica has acknowledged is asked for once more.
 *
 * A primary behind Sentinels never stops serving. So a write that lacks a replica which the
 * Sentinels know counts only if a majority of them still names this primary, and none is failing
 * over. They must have been asked after the replica was missed: SENTINEL FAILOVER takes a replica
 * from a healthy primary, and for seconds only one Sentinel knows that. They are also asked if one
 * has reported a failover, because a replica that they do not know yet may hide the missing one.
 */
#ifndef VLOCK_STORE_VALKEY_REPLICA_RULE_H
#define VLOCK_STORE_VALKEY_REPLICA_RULE_H

#include <stdbool.h>
#include <stdint.h>

enum {
    /* With default settings, Sentinels notice a lost primary after 30 s, and a cluster after up to
     * 22.5 s. */
    REPLICA_STALL_MS = 35000,
    /* for how long the number of replicas, and the Sentinels' answer, serve further requests */
    REPLICA_FRESH_MS = 1000,
    REPLICA_LATE_MS = 500, /* less than any failover takes */
    REPLICA_LAST_ATTEMPT_MS = 4000
};

/* What the Sentinels have answered to one query. */
struct sentinel_check {
    enum {
        CHECK_FAILED,   /* no majority names the primary */
        CHECK_DISPUTED, /* a majority names it, but one Sentinel is failing over */
        CHECK_CONFIRMED
    } result;
    int64_t asked_ms; /* when the query began; 0: there was none */
};

/* What is known about a primary's replicas. */
struct replica_view {
    int64_t counted_ms; /* when the primary was asked for `in_sync`; 0: it has not answered yet */
    unsigned in_sync;
    int64_t missed_ms; /* when `in_sync` was first learnt, or last fell */
    bool refuses_wait;
    bool has_sentinels;
    bool is_failing_over; /* according to the last answer of any Sentinel */
    unsigned known;       /* how many replicas the Sentinels may choose from */
    struct sentinel_check check;
};

/* A request whose script has just succeeded. */
struct replica_write {
    unsigned min_replicas; /* 0: the setting is not set */
    bool is_grant;
    bool is_result; /* it records how a job has ended, so no work depends on the lease */
    bool is_ending; /* the process is about to exit, and waits for no stalled replica */
    /* when the request must be over; CLOCK_NEVER: its deadline may be postponed */
    int64_t deadline_ms;
    /* when that which it has written expires; CLOCK_NEVER if each attempt renews it */
    int64_t expires_ms;
    int64_t written_ms; /* when this attempt sent its script */
    int64_t first_ms;  /* the same for the first attempt that did not count; 0: this is the first */
    int64_t waited_ms; /* when this attempt's WAIT ended; 0: it has sent none */
    unsigned acknowledged; /* by how many replicas, according to that WAIT */
};

enum replica_step {
    REPLICA_ACCEPT,  /* the write counts */
    REPLICA_COUNT,   /* ask the primary for its replicas, and decide again */
    REPLICA_WAIT,    /* send WAIT for replica_count_needed(), and decide again */
    REPLICA_CONFIRM, /* ask the Sentinels, and decide again */
    REPLICA_REPEAT,  /* the write does not count: make another attempt */
    REPLICA_GIVE_UP  /* the write does not count, and the request ends */
};

/* Returns how many replicas are in sync according to a primary's `INFO replication`. One that has
 * been silent for REPLICA_STALL_MS is not, so a frozen replica does not delay each new client. */
unsigned replica_count_in_sync(const char *info);

/* Returns how many replicas WAIT must ask for. */
unsigned replica_count_needed(const struct replica_write *write, const struct replica_view *view);

/* Returns from when the write may count without a stalled replica. A request with a fixed deadline,
 * such as a renewal, keeps a third of its time for that last attempt, and a result at most
 * REPLICA_LAST_ATTEMPT_MS. One that does not renew what
 * it has written, such as an extend, leaves two thirds of that time to its caller. */
int64_t replica_patience_ends_ms(const struct replica_write *write);

/* Returns what to do next. */
enum replica_step replica_next_step(const struct replica_write *write,
                                    const struct replica_view *view, int64_t now_ms);

#endif
