/* lock.h - what a lock remembers between its requests: to wait for its turn, to watch its grant,
 * and to reclaim that grant from a server that has lost it.
 *
 * This layer sends no script, and cannot see the request in flight. The request layer passes it
 * each answer, and reads from it what the next script must be told. When a listening lock needs a
 * request, valkey_notify_if_due() returns that as an event. Each lock belongs to the node of its
 * last attempt, and receives its notifications there. */
#ifndef VLOCK_STORE_VALKEY_LOCK_LOCK_H
#define VLOCK_STORE_VALKEY_LOCK_LOCK_H

#include "base/table.h"
#include "base/text.h"
#include "base/timers.h"
#include "store/valkey/route/route.h"
#include "store/valkey/rules/move.h"

enum {
    SUFFIX_BYTES = 96,
    /* the number of random digits in the name of a wake-up channel */
    BELL_DIGITS = 16,
    BELL_BYTES = 32,
    SLOT_TAG_BYTES = 8
};

/* For how long waiters keep a lock blocked after a server restart has lost it, if it had no expiry.
 * The value is a guess. It also limits the blocking if the waiter last saw the lock paused and
 * restore.lua does not restore that pause: the pause was then ended since, and the next holder's
 * lease is not known. */
enum { RESTART_ENDLESS_MS = 60000 };

/* A waiter's state: its queue position, and what the last answer said about the lock. */
struct wait {
    char ticket[TICKET_BYTES]; /* our sort key in the queue; empty: there is none yet */
    char run[RUN_ID_BYTES];    /* the server's run id at the last answer; empty: not known */
    int place;
    /* The connection on which we got the ticket; 0: there is no ticket, or the lock has been handed
     * off to us since. */
    unsigned queued_on;
    unsigned run_on;     /* the connection over which the server sent `run` */
    unsigned tracked_on; /* the connection on which the server tracks the key for us; 0: none */
    uint64_t fence;      /* the fence in the last answer */
    uint64_t grants;     /* the lock's grant count in the last answer */
    unsigned shares;     /* the number of shares in the last answer */
    uint64_t holder;     /* the hash of the holder's token in the last answer */
    int64_t known_ms;    /* the time of the last answer or message about the lock */
    int64_t left_ms;     /* the lock's TTL at `known_ms` */
    int64_t longest_ms;  /* the longest lease seen of this holder; never the length of a pause */
    int64_t slow_ms;     /* retry after this interval, even without a message */
    int64_t backoff_ms;  /* the polling interval, if no message can arrive */
    int64_t lazy_ms;     /* a message has scheduled a retry at this time; 0: none */
    int64_t retry_at_ms; /* while listening: the earliest time at which a retry is due */
    bool fenced;         /* `fence` is the fencing token of that holder's own grant */
    bool is_pause;       /* the lock is paused, so the holder's token is that of a pause */
    bool polls;          /* the last request was sent in polling mode: no message will arrive */
    bool notified;       /* a message has arrived: retry at once */
    bool granted;        /* the lock was handed off to us: confirm it */
};

/* What a holder knows about its lock between two renewals. */
struct watch_state {
    bool sure;                       /* the last request was answered DONE */
    bool was_checked;                /* the server has replied to a key check */
    bool check_refused;              /* the server refused a command of the last key check */
    bool has_check_behind;           /* a key check follows the last script, and has no reply yet */
    int64_t asked_ms, left_ms;       /* when that request was sent, and the TTL in its answer */
    int64_t checked_ms, check_at_ms; /* the last key check; the next one, or CLOCK_NEVER */
    int64_t alarm_at_ms;             /* when to report that the lock may be lost, or CLOCK_NEVER */
    /* When a possible loss was last reported, and the backoff before the next report. */
    int64_t alarmed_ms, backoff_ms;
};

/* The grant that this process has acquired or renews: what is needed to reclaim it. */
struct own_grant {
    uint64_t fence; /* 0: there was none */
    unsigned limit, slot;
    int64_t ends_ms; /* the end of the lease; 0: it has ended, or has no expiry */
    /* the request id of the acquire that got this grant */
    char id[REQUEST_ID_BYTES + 1];
    char run[RUN_ID_BYTES]; /* run id of the last server that answered YES; empty: not known */
    /* the grant's --pause-unless-done pause, allocated once an answer has reported it; or NULL */
    struct armed_pause *unless;
    /* the lock's highest --serial, as last told to a step or a late run; empty: it has none */
    char serial[TEXT_DECIMAL_BYTES];
    /* the connection on which the grant has arrived, until its key is tracked there; or 0 */
    unsigned untracked_on;
    unsigned heard_on; /* the connection on which `heard` has arrived */
    /* What the server has announced first since the grant was last seen. A change of the key may
     * be a break, a stop or a release, whose record a later flush removes. */
    enum heard { HEARD_NOTHING, HEARD_CHANGE, HEARD_FLUSH } heard;
    bool lacks_pause;     /* there was no memory for `unless` */
    bool may_be_released; /* a release was not answered */
    bool is_unproven;     /* reclaimed on a server whose identity is not verified yet */
};

/* The pause of a paused lock, as the last answer showed it to a waiting client. The waiter
 * remembers it so that it can restore the pause if the server loses it: see scripts/restore.lua. */
struct seen_pause {
    uint64_t fence, grants;
    int64_t ends_ms;
    unsigned connection;
    char run[RUN_ID_BYTES];
    char token[];
};

enum listening { LISTEN_NONE, LISTEN_FOR_TURN, LISTEN_FOR_LOSS };

/* How the names of a lock's auxiliary keys are formed: see keys.c. */
struct key_naming {
    enum key_form { FORM_UNKNOWN, FORM_PLAIN, FORM_TAGGED, FORM_SLOT } form;
    char tag[SLOT_TAG_BYTES]; /* FORM_SLOT */
};

struct valkey_lock {
    struct store_lock base;
    struct destination to;
    struct timer timer;
    struct table_entry by_key, by_id, by_watched_key, by_slot;
    /* the request id of the waiting acquire; empty if none waits, or if the waiter only peeks */
    char id[REQUEST_ID_BYTES + 1];
    /* this lock is in the store's tables `by_id` and `by_slot` */
    bool found_by_id;
    /* this lock is in the store's table `watchers` */
    bool watches_key;
    enum listening listens;
    unsigned listens_on; /* the connection on which it waits for notifications */
    bool is_migrating;   /* its last script has followed an ASK redirection */
    struct key_naming naming;
    struct request request;      /* in flight, or to be resent after a notification */
    const struct policy *policy; /* that request's row */
    /* These belong to the request layer, and are opaque here. */
    struct inflight *inflight;
    struct deferred_reply *deferred;
    struct wait wait;
    struct watch_state watch;
    struct own_grant own;
    /* the pause that this waiter has seen and can restore; or NULL */
    struct seen_pause *seen;
    struct group group;
};

struct valkey {
    struct store store;
    const struct address *address;
    const struct connect_options *connect;
    struct route route;
    struct table by_key, by_id, by_slot;
    /* the locks that are notified when their key changes, indexed by that key */
    struct table watchers;
    struct timers timers;
    bool pushes;               /* the servers speak RESP3, according to the last answer */
    bool no_push;              /* the lack of RESP3 was noticed and logged */
    struct requests *requests; /* belongs to the request layer, and is opaque here */
    /* the random prefix of this process's wake-up channels; empty: none yet */
    char bell[BELL_DIGITS + 1];
};

static inline struct valkey *valkey_of(const struct valkey_lock *lock) {
    return (struct valkey *)lock->base.store;
}

static inline struct valkey_lock *lock_of(const struct node_user *user) {
    return user ? user->owner : NULL;
}

static inline struct valkey_lock *lock_after(const struct valkey_lock *lock) {
    return lock_of(lock->to.user.next);
}

/* ---- locks.c ---- */

/* Prepares a lock that lies at the start of a block from calloc(). valkey_lock_release() frees that
 * block, as soon as no reply for the lock is pending. */
void valkey_lock_init(struct valkey *v, struct valkey_lock *lock, const char *key,
                      struct inflight *inflight, struct deferred_reply *deferred);
void valkey_lock_release(struct valkey_lock *lock);

/* Set `request` with its `policy`, `policy` alone, and `group`. */
void valkey_set_request(struct valkey_lock *lock, const struct request *request);
void valkey_set_policy(struct valkey_lock *lock, unsigned row);
void valkey_set_group(struct valkey_lock *lock, const struct group *group);

/* Ends the lock's listening, and cancels its timer. */
void valkey_stop_listening(struct valkey_lock *lock);

/* Sets the lock's timer to fire at `at_ms`; CLOCK_NEVER cancels it. */
void valkey_wake_at(struct valkey_lock *lock, int64_t at_ms);

/* Sets whether the lock is notified when its key changes. Thousands of locks may wait for one key,
 * but only the holder and the first waiter need the notification. */
void valkey_watch_key(struct valkey_lock *lock, bool watches);

/* Asks the server to push a message at the next change of the lock's key. */
void valkey_track_key(struct valkey_lock *lock, enum aux_command aux);

/* Sets the request id under which pub/sub wake-up messages find this waiting lock; "" for none. */
void valkey_set_waiter_id(struct valkey_lock *lock, const char *id);

/* ---- keys.c ---- */

enum { NAME_BYTES = KEY_MAX_BYTES + SUFFIX_BYTES };

struct keys {
    char fence[NAME_BYTES], mark[NAME_BYTES], queue[NAME_BYTES], waiters[NAME_BYTES];
    char shares[NAME_BYTES], sharers[NAME_BYTES];
};

/* Writes the names of the lock's auxiliary keys. `id` is the request's id, or NULL. */
void valkey_name_keys(struct valkey_lock *lock, struct keys *keys, const char *id);

/* ---- listen.c ---- */

/* Implements store_listen(). */
void valkey_listen(struct valkey_lock *lock, const struct request *request, bool is_migrating);

/* Returns true, and reports it in *out, if what the lock listens for may have happened. */
bool valkey_notify_if_due(struct valkey_lock *lock, struct store_event *out);

/* ---- wait.c ---- */

/* Sends what a waiter needs before its request: subscribes to its wake-up channel and, for the
 * first waiter, tracks the key. `is_migrating`: the request follows an ASK redirection. */
void valkey_wait_prepare(struct valkey_lock *lock, bool is_migrating);

/* Returns the word that tells acquire.lua how this client waits: 'bell' for pub/sub messages, or
 * 'poll'. */
const char *valkey_wait_mode_argument(const struct valkey_lock *lock);

/* Writes the name of the lock's wake-up channel, without "vlock:bell:"; "-" if there is none. */
void valkey_wait_channel_name(const struct valkey_lock *lock, char name[BELL_BYTES]);

/* Returns true if a message said that the lock was handed off to this acquire. The waiter then
 * needs only confirm.lua. */
bool valkey_wait_got_handoff(const struct valkey_lock *lock);

/* Records from an answer whether the server pushes messages and, for a waiter, the state of the
 * lock and the queue position. With `is_stage`, the script has not queued the waiter. */
void valkey_wait_on_answer(struct valkey_lock *lock, const struct answer *answer,
                           const struct reply_extras *extras, bool is_stage);

/* Call it when a script was refused. If a waiter's connection turns out to use RESP2, switches to
 * polling. Returns true if the connection has already subscribed: in RESP2 it then refuses scripts,
 * and cannot be used any more. */
bool valkey_wait_detect_resp2(struct valkey_lock *lock);

/* Call it when the lock's timer fires. Returns true if the waiter should retry now, and otherwise
 * sets the timer again. */
bool valkey_wait_retry_is_due(struct valkey_lock *lock);

/* Recomputes when the waiter retries. Call it when the lock begins to listen, and after a message
 * has changed the waiter's state. */
void valkey_wait_reschedule(struct valkey_lock *lock);

/* Records the waiter's new queue position, and that the holder's lease ends in `left_ms`. */
void valkey_wait_set_position(struct valkey_lock *lock, int place, int64_t left_ms);

/* Makes the waiter retry at `at_ms` at the latest. */
void valkey_wait_retry_by(struct valkey_lock *lock, int64_t at_ms);

/* ---- bell.c ---- */

/* Handles a message that the server has pushed. */
void valkey_on_push(struct valkey *v, struct node *node, const redisReply *push);

/* Handles the change of a tracked key. `writer` is the lock of this process that has changed it, or
 * NULL. */
void valkey_on_key_change(const struct valkey *v, const struct valkey_lock *writer, const char *key,
                          size_t length);

/* Handle an error reply to a waiter's SSUBSCRIBE, and to its commands for key tracking. */
void valkey_on_subscribe_error(const struct valkey *v, struct node *node, unsigned slot,
                               const char *error);
void valkey_wait_on_tracking_error(struct valkey_lock *lock, const char *command,
                                   const char *error);

/* ---- watch.c ---- */

/* Records the outcome and the TTL of a finished request, for the holder's later key checks. */
void valkey_watch_on_request_end(struct valkey_lock *lock, enum outcome outcome,
                                 const struct answer *answer);

/* valkey_watch_listen() starts watching a held lock. When the lock's timer fires,
 * valkey_watch_poll_for_loss() returns true if the lock may be lost, and otherwise sets the timer
 * again. */
void valkey_watch_listen(struct valkey_lock *lock);
bool valkey_watch_poll_for_loss(struct valkey_lock *lock);

/* Implements store_may_miss_flush(). */
bool valkey_watch_may_miss_flush(const struct store_lock *base);

/* Call it directly after a script was sent. If the lock is held, and the request keeps it,
 * sends a key check in the same write. `can_check` is false during a slot migration. */
void valkey_watch_behind_script(struct valkey_lock *lock, bool can_check);

/* Handles a change of the held key: schedules another key check. */
void valkey_watch_on_key_change(struct valkey_lock *lock);

/* Handles the reply to one of the commands with which a holder checks its key. */
void valkey_watch_on_reply(struct valkey_lock *lock, const char *command, const redisReply *reply);

/* ---- restore.c ---- */

/* Call it with each answer about all keys of the lock. If the answer shows a waiter that the lock
 * is paused, remembers that pause, so that it can be restored after a server restart. Otherwise
 * forgets the earlier one. */
void valkey_remember_pause(struct valkey_lock *lock, enum verdict verdict,
                           const struct answer *answer, const struct reply_extras *extras);
void valkey_forget_pause(struct valkey_lock *lock);

/* Returns true if the request sends the remembered pause (lock->seen), so that the server can
 * restore it. Even a peek may then write. */
bool valkey_sends_remembered_pause(const struct valkey_lock *lock);

/* ---- reclaim.c ---- */

/* Returns true if the request needs the server's run id, and whether the server has just
 * started. */
bool valkey_needs_restart_info(const struct valkey_lock *lock);

/* Records a change of the key or a flush, unless one has come since the grant was last seen. */
void valkey_reclaim_note(struct valkey_lock *lock, enum heard heard);

/* Updates lock->own, the record of our grant, from the outcome of a finished request. */
void valkey_reclaim_on_request_end(struct valkey_lock *lock, enum outcome outcome,
                                   const struct answer *answer);

/* Extends the time in which the grant can be reclaimed to the TTL that the last key check found.
 * Another process may have extended the lock, and relies on the longer lease. */
void valkey_reclaim_extend_deadline(struct valkey_lock *lock, int64_t ttl_ms);

/* Returns the time left of our lease, for restoring our grant on a server that has lost it. */
int64_t valkey_own_lease_left_ms(const struct valkey_lock *lock);

/* Call it with each answer that counts. Records a YES in lock->own, and returns what the answer
 * says about a loss of data. If the caller is to be told of the restart grace period instead of
 * being retried until it ends, sets answer->grace. */
struct move_loss valkey_reclaim_on_answer(struct valkey_lock *lock, int64_t deadline_ms,
                                          enum verdict verdict, struct answer *answer,
                                          const struct reply_extras *extras);

/* Call them before scripts/reclaim.lua is sent, and after it has succeeded. */
void valkey_reclaim_begin(struct valkey_lock *lock);
void valkey_reclaim_report(const struct valkey_lock *lock);

#endif
