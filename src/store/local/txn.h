/* txn.h - one transaction on a lock file. The requester is the client that sent its request. */
#ifndef VLOCK_STORE_LOCAL_TXN_H
#define VLOCK_STORE_LOCAL_TXN_H

#include "store/local/internal.h"

struct local_event {
    enum event_kind kind;
    /* the line for the event file, still without its first two fields (KIND and UNSEEN) */
    char line[EVENT_LINE_BYTES];
};

/* What local_carry_record() has found and done. All zero if the record has no usable stamp. */
struct local_carry {
    bool has_stamp;
    bool has_rebooted;   /* the record was written in another boot */
    int64_t shift_ms;    /* what must be added to the stored times */
    struct stamp stamp;  /* with `host_ms` on our boot clock */
    uint32_t grant_hash; /* stamp_hash_grant() of the record after the shift */
    uint64_t last_share; /* the fence of a group's newest share when its table was read */
};

/* One transaction on a lock file: the request, the record that was read, and the state derived from
 * both. */
struct local_txn {
    struct local_store *store;
    struct local_lock *lock;
    const struct request *request;
    struct lockfile *file;
    struct error *why;
    struct record record;  /* all zero: there is no file yet */
    int64_t now_ms;        /* our CLOCK_BOOTTIME */
    int64_t host_ms;       /* the same instant on the machine's clock, which the record uses */
    int waiters_ahead;     /* waiters before the requester; -1: it is not queued */
    unsigned waiting;      /* number of waiters; set for a REQ_PEEK and for a waiter */
    bool file_flocked;     /* we got the flock, or the file does not exist */
    bool held;             /* a client holds the lock */
    bool ours;             /* the request's token holds the lock */
    bool holder_alive;     /* the holder's process has its byte-range (liveness) lock */
    bool liveness_missing; /* the holder wanted a liveness lock but has none; it may be alive */
    /* Why the requester did not get a free lock: this request has handed it to a waiter, or it is
     * reserved for one that we cannot notify now. */
    enum { TURN_OPEN, TURN_HANDED_OFF, TURN_RESERVED } turn;
    bool unknown_waiter; /* a queue entry has an unknown format (intact.h) */
    /* Whether `record` is written. If WRITE_OPTIONAL fails, the request still succeeds. */
    enum { WRITE_NOTHING, WRITE_OPTIONAL, WRITE_REQUIRED } write;
    bool gc_due; /* delete unused files after this request */
    struct local_carry carry;
    bool outlives_process; /* see local_grant_outlives_process() */

    struct underlying_pause under; /* the pause that the holder runs in; on the machine's clock */
    struct armed_pause unless; /* the pause that begins if the current holder does not succeed */

    struct shares *group; /* the current shares; NULL if none exist, or their table is invalid */
    struct share *share;  /* the requester's row in `group`, even after a stop; or NULL */
    bool group_changed;   /* `group` must be written, and then `record` */
    bool notify_first;    /* the first waiter may get the lock sooner than it expects */

    int64_t success_ms;                   /* for DECLINED_DONE: when the successful run began */
    struct rank superseder;               /* for DECLINED_SUPERSEDED: the rank of the newer run */
    char removed_by[TOKEN_MAX_BYTES + 1]; /* for DECLINED_REMOVED: the operator's name */
    enum declined declined;
    struct steered steered;
    uint64_t stopped_fence; /* fence of the requester's stopped grant (LOSS_REASON_STOPPED), or 0 */
    bool became_latest;     /* the requester has become the newest --latest waiter */
    bool unrecorded;        /* the job's result could not be saved */
    /* the grant has a new serial or a pause, which must be on the disk before its work begins */
    bool syncs_grant;
    enum { SERIAL_UNCHANGED, SERIAL_FIRST, SERIAL_RAISED } serial;
    uint64_t old_serial; /* before SERIAL_RAISED */
    bool changed_pause;  /* a pause has begun, moved or ended, so the record must be synced */

    struct local_event *events; /* allocated; the oldest first */
    unsigned event_count;
    uint64_t expired_fence; /* of a run that --preempt had stopped, and that has died; or 0 */
    unsigned ended;         /* grants that have ended with an event, or without a command */
};

/* Returns true if a pause is attached to the current grant: the holder runs while the lock is
 * paused (--during-pause), or the lock becomes paused unless the holder succeeds
 * (--pause-unless-done). */
static inline bool local_has_pause(const struct local_txn *txn) {
    return txn->under.ends_ms || txn->unless.ms;
}

/* Returns true if the request has this id. */
bool local_request_has_id(const struct local_txn *txn, const char *id);

/* Has the record written, without making the request depend on that. */
void local_write_if_possible(struct local_txn *txn);

/* Sets txn->why to a "cannot write" error for the current errno, and returns FAILED/73. Also marks
 * a full disk in file->obstacle, so that the request is retried. */
enum outcome local_write_error(const struct local_txn *txn);

/* ---- handlers.c: how each kind of request changes the record ---- */

/* Applies the request to txn->record in memory. The caller writes the record. */
enum outcome local_apply_request(struct local_txn *txn);

/* ---- events.c: the events that `vlock history` shows ---- */

/* Appends an event to txn->events. `token` may be NULL. An EVENT_RUN takes its details from the
 * last result in the job state. */
void local_event_add(struct local_txn *txn, enum event_kind kind, const char *token,
                     uint64_t fence);

/* Adds the stop, break, pause or resume event that the request implies, if any. Call it before the
 * affected grant is removed, because the event needs its fence. */
void local_event_add_admin_action(struct local_txn *txn);

/* Writes txn->events to the event file; for REQ_FORGET, deletes all events. Call it after the
 * record was written. */
void local_events_write(struct local_txn *txn);

/* Adds our user name to the event that another process wrote when it ended the requester's grant.
 * That process could not know the name. */
void local_events_fill_in_missing_user(const struct local_txn *txn);

void local_events_read(const struct local_txn *txn, struct events *out);

#endif
