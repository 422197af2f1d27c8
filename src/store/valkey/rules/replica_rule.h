/* replica_rule.h - decides when a write counts, although a failover may follow. No I/O and no
 * clock.
 *
 * With min-replicas = N, a write counts once N replicas have acknowledged it, and never otherwise.
 *
 * Without that setting, it counts once all replicas that are in sync have acknowledged it.
 * Whichever of them is promoted then has the write. A replica that is down or in a full sync is not
 * waited for.
 *
 * A replica that does not acknowledge in time may only lag. So the request watches the offsets in
 * INFO until the replica has the write. A new write would only start that wait again.
 *
 * But the replica may also be frozen, or the primary is cut off and about to be replaced. Only time
 * tells these apart, so the request does without that replica after REPLICA_STALL_MS. By then, a
 * cluster's primary that is cut off has stopped serving, which a last attempt shows. A request on
 * which a running job depends waits less: see replica_patience_ends_ms(). So does a write that
 * another replica has, or a plain release, if there are Sentinels: they notice within
 * SENTINEL_NOTICE_MS that the primary is cut off.
 *
 * A cluster's primary that was frozen and replaced has no replicas when it wakes, and serves the
 * requests that have waited for it before it learns of its successor. So if an answer is late, and
 * no replica has acknowledged the write, the request is sent once more.
 *
 * A primary behind Sentinels never stops serving. So a write that lacks a replica which the
 * Sentinels know counts only if a majority of them still names and reaches this primary, and none
 * is failing over. They must have been asked after the replica was missed: SENTINEL FAILOVER takes
 * a replica from a healthy primary, and for seconds only one Sentinel knows that. They are also
 * asked if one has reported a failover: a replica that they do not know may hide the missing one.
 */
#ifndef VLOCK_STORE_VALKEY_RULES_REPLICA_RULE_H
#define VLOCK_STORE_VALKEY_RULES_REPLICA_RULE_H

#include <stdbool.h>
#include <stdint.h>

enum {
    /* With default settings, Sentinels notice a lost primary after 30 s, and a cluster after up to
     * 22.5 s. */
    REPLICA_STALL_MS = 35000,
    /* the time that a request gets after a stall, to reach a primary that is just being replaced */
    REPLICA_AFTER_STALL_MS = 10000,
    /* how long the number of replicas and the Sentinels' answer are reused for further requests */
    REPLICA_FRESH_MS = 1000,
    /* An answer that takes this long may be from a primary that was replaced meanwhile. */
    REPLICA_LATE_MS = 500,
    /* the time in which a Sentinel, which pings each second, notices that a server is silent */
    SENTINEL_NOTICE_MS = 2000
};

/* What the Sentinels have answered to one query. */
struct sentinel_check {
    enum {
        CHECK_FAILED,   /* no majority names and reaches the primary */
        CHECK_DISPUTED, /* a majority names it, but one Sentinel is failing over */
        CHECK_CONFIRMED
    } result;
    int64_t asked_ms; /* when the query began; 0: there was none */
};

/* What a primary's `INFO replication` says. The offsets are positions in its replication stream. */
struct replication {
    unsigned in_sync;      /* how many replicas are in sync */
    bool stops_if_cut_off; /* it has min-replicas-to-write, and refuses writes without them */
    int64_t primary_offset;
    int64_t slowest_offset, fastest_offset; /* among the replicas in sync; 0: there is none */
};

/* What is known about a primary's replicas. */
struct replica_view {
    int64_t counted_ms; /* when the primary was asked for `info`; 0: it has not answered yet */
    struct replication info;
    int64_t missed_ms; /* when `info.in_sync` was first learnt, or last fell */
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
    bool is_plain_release; /* it waits only to learn of a planned failover */
    bool writes_once;      /* a further attempt does not renew what it has written */
    bool is_ending;        /* the process is about to exit, and waits for no stalled replica */
    /* when the request must be over; CLOCK_NEVER: its deadline may be postponed */
    int64_t deadline_ms;
    int64_t expires_ms; /* when its write expires, or CLOCK_NEVER */
    int64_t written_ms; /* when this attempt sent its script */
    /* the same for the first attempt that had to go on waiting after its WAIT; 0: none had to */
    int64_t stalled_since_ms;
    int64_t waited_ms;     /* when this attempt's WAIT ended; 0: it has sent none */
    unsigned acknowledged; /* by how many replicas, according to that WAIT */
    int64_t watched_ms;    /* when this attempt last made the move REPLICA_WATCH; 0: never */
    int64_t offset;        /* a replica with this offset has the write; 0: not known */
};

enum replica_move {
    REPLICA_ACCEPT,  /* the write counts */
    REPLICA_COUNT,   /* ask the primary for its replicas, and decide again */
    REPLICA_WAIT,    /* send WAIT for replica_count_needed(), and decide again */
    REPLICA_WATCH,   /* ask the primary for the offsets soon, and decide again */
    REPLICA_CONFIRM, /* ask the Sentinels, and decide again */
    REPLICA_REPEAT,  /* the write does not count: make another attempt */
    REPLICA_GIVE_UP  /* the write does not count, and the request ends */
};

/* Parses the reply to `INFO replication`. A replica that has been silent for REPLICA_STALL_MS is
 * not in sync, so a frozen replica does not delay each new client. */
struct replication replica_parse_info(const char *info);

/* Returns how many replicas WAIT must ask for. */
unsigned replica_count_needed(const struct replica_write *write, const struct replica_view *view);

/* Returns the time from which the write may count without a stalled replica. A request with a fixed
 * deadline, such as a renewal, keeps a third of its time for a last attempt. A request with
 * `writes_once`, such as an extend, waits for at most a third of the time until its write expires,
 * and so leaves the rest to its caller. */
int64_t replica_patience_ends_ms(const struct replica_write *write);

/* Returns what to do next. */
enum replica_move replica_next_move(const struct replica_write *write,
                                    const struct replica_view *view, int64_t now_ms);

#endif
