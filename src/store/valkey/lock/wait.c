/* wait.c - decides when a waiter sends its request again.
 *
 * A waiter normally does not poll. It subscribes to two channels: its bell, whose subscription also
 * shows the scripts that the waiter is alive, and the channel of all waiters of the database. One
 * bell serves all locks of this process. A retry either confirms a lock that was handed off to the
 * waiter (scripts/confirm.lua), or refreshes its queue entry (scripts/acquire.lua). These events
 * cause a retry:
 *
 *     message 'granted ID'        At once. The waiter holds the lock once it has confirmed it.
 *     message 'superseded ID'     At once.
 *     message 'first ID MS'       LAZY_MS later, unless 'granted' comes first. Only then is it
 *                                 worth tracking the key: in a fast queue every waiter is first
 *                                 for less than that.
 *     the key has changed         At once. Only the first waiter tracks the key, so a lock that
 *                                 a foreign client deletes wakes one waiter and not all.
 *     the lease has expired       The first three waiters, RANK_MS apart, as the first may be
 *                                 suspended or dead. After each request of the first, the other
 *                                 two get the expiry in the message 'near ID PLACE MS'.
 *     broadcast 'come NAME'       At a random time within COME_MS. The queue was lost, or a
 *                                 pause has ended.
 *     the connection broke        At once, on a new one. The ticket keeps the queue position.
 *     none of these               After SLOW_MS, so that a lost message cannot block a waiter
 *                                 for ever. Near the front sooner, SLOW_STEP_MS for each
 *                                 position, in case the first waiter has died unnoticed.
 *
 * In a cluster a script can publish only to a channel in the slot of its lock. So there the process
 * has one bell for each slot, and there is no channel of all waiters. If the slot moves, the server
 * ends the subscription, and its waiters retry at once.
 *
 * A waiter polls if the server has no RESP3 or no sharded channels (before Redis 7.0), or if its
 * ACL permits no channels. The first waiter also polls if keys cannot be tracked.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "store/valkey/lock/lock.h"
#include "store/waiting.h"

enum {
    /* The first interval of a polling waiter. It doubles each time, up to POLL_MOST_MS. */
    POLL_FIRST_MS = 8,
    LATE_MS = 2 /* a margin, so that the lease has also expired by the server's clock */
};

/* The scripts drop a waiter, or a whole queue, after these times without a request. They must be
 * well above the retry intervals. */
_Static_assert((int)POLLED_MS >= 5 * POLL_MOST_MS, "a waiter that polls is not taken for dead");
_Static_assert((int)LOOKED_MS >= 3 * SLOW_MS && (int)QUEUE_MS >= 3 * SLOW_MS,
               "a waiter that listens is not forgotten");

static bool must_poll(const struct valkey_lock *lock) {
    return !valkey_of(lock)->pushes || lock->to.node->on.bell_refused;
}

const char *valkey_wait_mode_argument(const struct valkey_lock *lock) {
    return lock->wait.polls || must_poll(lock) ? "poll" : "bell";
}

static bool is_subscribed_for_wakeups(const struct valkey_lock *lock) {
    const struct connection_state *on = &lock->to.node->on;

    return lock->to.route->clustered ? on->bells[lock->to.slot / 8] >> lock->to.slot % 8 & 1
                                     : on->bell;
}

/* Returns true if the waiter must poll, because no message would report that the lock is free. */
static bool gets_no_notifications(const struct valkey_lock *lock) {
    if (must_poll(lock) || lock->wait.polls ||
        (*lock->id && (lock->wait.place < 0 || !is_subscribed_for_wakeups(lock))))
        return true;
    return lock->to.node->on.tracking_refused && lock->wait.place == 0;
}

static bool is_tracked(const struct valkey_lock *lock) {
    return lock->wait.tracked_on &&
           lock->wait.tracked_on == wire_connection_id(lock->to.node->wire);
}

static bool wants_tracking(const struct valkey_lock *lock) {
    const struct connection_state *on = &lock->to.node->on;

    return !must_poll(lock) && !lock->is_migrating && !on->tracking_refused &&
           lock->wait.place == 0 && !lock->wait.granted && !is_tracked(lock) &&
           clock_now_ms() >= on->retry_ms;
}

/* ---- before a request ---- */

void valkey_wait_channel_name(const struct valkey_lock *lock, char name[BELL_BYTES]) {
    const struct valkey *v = valkey_of(lock);

    if (*v->bell && v->route.clustered)
        snprintf(name, BELL_BYTES, "%s{%u}", v->bell, cluster_slot_tag(lock->to.slot));
    else
        stpcpy(name, *v->bell ? v->bell : "-");
}

static void subscribe_for_wakeups(struct valkey_lock *lock) {
    struct valkey *v = valkey_of(lock);
    char bell[sizeof "vlock:bell:" + BELL_BYTES];

    if (!*v->bell) /* the request id is random, and no other client knows it yet */
        text_copy(v->bell, sizeof v->bell, lock->id, BELL_DIGITS);
    valkey_wait_channel_name(lock, stpcpy(bell, "vlock:bell:"));
    node_subscribe(lock->to.node, &lock->to.user, bell, v->route.clustered, lock->to.slot);
}

/* Begins a wait, unless it has begun before. Nothing is known about the lock yet. */
static void begin_wait(struct valkey_lock *lock) {
    const char *id = lock->policy->does == ONLY_READS || !lock->request.id ? "" : lock->request.id;

    if (lock->wait.slow_ms && strcmp(lock->id, id) == 0)
        return;
    lock->wait = (struct wait){.place = *id ? -1 : 0,
                               .slow_ms = clock_randomize_delay_ms(SLOW_MS),
                               .backoff_ms = clock_randomize_delay_ms(POLL_FIRST_MS)};
    valkey_set_waiter_id(lock, id);
}

/* After an ASK redirection the node accepts only the script, so the waiter can neither subscribe
 * nor track the key, and polls. */
void valkey_wait_prepare(struct valkey_lock *lock, bool is_migrating) {
    lock->is_migrating = is_migrating;
    begin_wait(lock);
    lock->wait.polls = must_poll(lock) || lock->is_migrating;
    lock->wait.notified = false; /* a later message is about a change that this request may miss */
    lock->wait.lazy_ms = 0;
    if (*lock->id && !lock->wait.polls && !is_subscribed_for_wakeups(lock))
        subscribe_for_wakeups(lock);
    if (wants_tracking(lock))
        valkey_track_key(lock, AUX_WAIT);
}

bool valkey_wait_got_handoff(const struct valkey_lock *lock) {
    return lock->wait.granted && strcmp(lock->id, lock->request.id) == 0;
}

/* ---- after a request ---- */

bool valkey_wait_detect_resp2(struct valkey_lock *lock) {
    struct valkey *v = valkey_of(lock);

    if (!lock->request.waits || wire_supports_push(lock->to.node->wire))
        return false;
    v->pushes = false;
    return lock->to.node->on.bell;
}

/* Updates the waiter's record of the lock's state from an answer. */
static void record_lock_state(struct wait *wait, const struct answer *answer,
                              const struct reply_extras *extras) {
    /* `earlier` is true if the server has lost the holder that we know, and shows an older one. Our
     * record is kept then, because the server may also lose that holder's pause. */
    bool earlier = extras->fence < wait->fence || extras->misses_pause;
    bool same = (wait->fence == extras->fence || earlier) && wait->holder == extras->holder;
    bool is_pause = store_is_pause(answer->holder);
    int64_t lease_ms = clock_earlier(extras->longest_ms, is_pause ? RESTART_ENDLESS_MS : TTL_NONE);

    /* If the lock is free but reserved (`kept`), the server may have lost the holder, so keep our
     * record of that holder. */
    if (!answer->kept) {
        /* Our own request may have handed the lock off, or written a marker. A change that we make
         * ends the tracking without a message (NOLOOP). */
        if (!same || (*extras->group.marker && !extras->group.unchanged))
            wait->tracked_on = 0;
        if ((!same && !earlier) || lease_ms > wait->longest_ms)
            wait->longest_ms = lease_ms;
        wait->holder = extras->holder;
        wait->is_pause = is_pause;
    }
    if (!answer->kept && !earlier) {
        /* During a grace period, some shares may not have been reclaimed yet. */
        if (!answer->grace.left_ms || extras->fence != wait->fence)
            wait->shares = answer->grant.limit > 1 ? answer->holding : 0;
        wait->fence = extras->fence;
        wait->grants = extras->grants;
        wait->fenced = extras->fenced;
    }
    wait->known_ms = answer->asked_ms;
    wait->left_ms = answer->ttl_ms;
}

void valkey_wait_on_answer(struct valkey_lock *lock, const struct answer *answer,
                           const struct reply_extras *extras, bool is_stage) {
    struct valkey *v = valkey_of(lock);
    struct wait *wait = &lock->wait;

    v->pushes = wire_supports_push(lock->to.node->wire);
    if (!lock->request.waits || is_stage)
        return;
    if (!v->pushes && !v->no_push)
        connect_log(v->connect, "the server does not push (no RESP3): polling instead");
    v->no_push = !v->pushes;
    if (*extras->ticket)
        text_copy(wait->ticket, sizeof wait->ticket, extras->ticket, strlen(extras->ticket));
    if (*extras->run) { /* empty if the run id was not requested, or the ACL forbids reading it */
        text_copy(wait->run, sizeof wait->run, extras->run, strlen(extras->run));
        wait->run_on = lock->to.node->on.number;
    }
    record_lock_state(wait, answer, extras);
    wait->place = *lock->id ? answer->queue.place : 0;
    if (!wait->notified) { /* a message may overtake the answer to an earlier request */
        wait->granted = false;
        wait->queued_on = answer->queue.place >= 0 && !wait->polls ? lock->to.node->on.number : 0;
    }
    wait->slow_ms = clock_randomize_delay_ms(waiting_fallback_ms(wait->place));
    wait->backoff_ms = clock_earlier(wait->backoff_ms * 2, POLL_MOST_MS);
}

/* ---- until the next request ---- */

/* Returns when the waiter retries if no further message arrives. */
static int64_t next_retry_ms(const struct valkey_lock *lock) {
    const struct wait *wait = &lock->wait;
    int64_t at_ms = clock_after(wait->known_ms, wait->slow_ms);

    if (gets_no_notifications(lock))
        at_ms = clock_after(wait->known_ms, clock_randomize_delay_ms(wait->backoff_ms));
    if (wait->place >= 0 && wait->place < RANKS && wait->left_ms && wait->left_ms != TTL_NONE)
        at_ms = clock_earlier(at_ms, clock_after(clock_after(wait->known_ms, wait->left_ms),
                                                 LATE_MS + wait->place * RANK_MS));
    /* The first waiter also retries when key tracking may be tried again. */
    if (wait->place == 0 && lock->to.node->on.retry_ms > wait->known_ms)
        at_ms = clock_earlier(at_ms, lock->to.node->on.retry_ms);
    return wait->lazy_ms ? clock_earlier(at_ms, wait->lazy_ms) : at_ms;
}

void valkey_wait_reschedule(struct valkey_lock *lock) {
    if (lock->listens != LISTEN_FOR_TURN)
        return;
    lock->wait.retry_at_ms = next_retry_ms(lock);
    valkey_wake_at(lock, 0);
}

bool valkey_wait_retry_is_due(struct valkey_lock *lock) {
    unsigned number = wire_connection_id(lock->to.node->wire);
    const struct wait *wait = &lock->wait;

    /* If the connection has ended, messages were lost. If the waiter has become the first, or the
     * server can track keys again, the next request tracks the key. */
    if (wait->notified || (lock->listens_on && lock->listens_on != number) ||
        (wants_tracking(lock) && !wait->lazy_ms) || clock_now_ms() >= wait->retry_at_ms)
        return true;
    valkey_wake_at(lock, wait->retry_at_ms);
    return false;
}

/* A message does not say whether `left_ms` is left of a lease or of a pause. A time that is short,
 * or close to the known lease, counts as a lease. For another time the waiter asks the server,
 * unless it knows that end already. */
void valkey_wait_set_position(struct valkey_lock *lock, int place, int64_t left_ms) {
    enum { SAME_END_MS = 1000 };
    struct wait *wait = &lock->wait;
    bool is_lease = left_ms <= RESTART_ENDLESS_MS || left_ms - left_ms / 16 <= wait->longest_ms;

    if (!is_lease && llabs(clock_now_ms() - wait->known_ms + left_ms - wait->left_ms) > SAME_END_MS)
        valkey_wait_retry_by(lock, clock_now_ms() + LAZY_MS);
    wait->place = place;
    wait->known_ms = clock_now_ms();
    wait->left_ms = left_ms;
    wait->slow_ms = clock_randomize_delay_ms(waiting_fallback_ms(wait->place));
    if (is_lease && left_ms > wait->longest_ms)
        wait->longest_ms = left_ms;
}

void valkey_wait_retry_by(struct valkey_lock *lock, int64_t at_ms) {
    struct wait *wait = &lock->wait;

    wait->lazy_ms = wait->lazy_ms ? clock_earlier(wait->lazy_ms, at_ms) : at_ms;
}
