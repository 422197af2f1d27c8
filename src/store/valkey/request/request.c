/* request.c - begins a request and each of its attempts, and sends them. */
#include "store/valkey/request/request.h"

#include <stdlib.h>

#include "base/clock.h"
#include "store/valkey/request/attempt.h"
#include "store/valkey/request/script.h"

enum { LOOKUP_POLL_MS = 250 }; /* how often a request that has no connection looks for a lookup */

struct store_lock *valkey_lock_new(struct store *store, const char *key) {
    struct valkey *v = (struct valkey *)store;
    struct {
        struct valkey_lock lock;
        struct inflight inflight;
        struct deferred_reply deferred;
    } *all = timers_reserve(&v->timers, store->count + 1) ? calloc(1, sizeof *all) : NULL;

    if (!all)
        return NULL;
    valkey_lock_init(v, &all->lock, key, &all->inflight, &all->deferred);
    return &all->lock.base;
}

void valkey_barrier_drop_answer(struct valkey_lock *lock) {
    lock->deferred->awaits_query = false;
    node_leave_barrier(&lock->to.user);
}

void valkey_cancel(struct store_lock *base) {
    struct valkey_lock *lock = (struct valkey_lock *)base;

    lock->inflight->state = IDLE;
    valkey_of(lock)->requests->troubled -= lock->inflight->troubled;
    lock->inflight->troubled = false;
    valkey_barrier_drop_answer(lock);
    valkey_stop_listening(lock);
}

void valkey_lock_free(struct store_lock *base) {
    struct valkey_lock *lock = (struct valkey_lock *)base;

    valkey_cancel(base);
    free(lock->deferred->holder);
    valkey_lock_release(lock);
}

/* Returns true if the lock was handed off to this waiter and the short confirm.lua can carry out
 * the request. That script takes no NAME=VALUE arguments, and would remove an expiry before the
 * replicas have the grant. */
static bool can_use_confirm_script(const struct valkey_lock *lock) {
    const struct request *request = &lock->request;
    struct terms terms;

    if (lock->policy->does != ACQUIRES || !request->waits || lock->inflight->retry.again ||
        (request->ttl_ms == TTL_NONE && valkey_waits_for_replicas(lock)) ||
        !valkey_wait_got_handoff(lock))
        return false;
    valkey_write_request_named_args(lock, &terms);
    return !terms.count;
}

/* Returns true if the script that was just sent may stop a holder (--preempt). We must then wait
 * for its answer: if we gave up, neither the stopped run nor this one would do the work. */
static bool may_stop_holder(const struct valkey_lock *lock) {
    return lock->policy->does == ACQUIRES && lock->request.job.preempts && lock->request.waits &&
           !*lock->wait.ticket && lock->inflight->stages.at != STAGE_PROBE;
}

void valkey_send_request(struct valkey_lock *lock) {
    const struct connect_options *connect = valkey_of(lock)->connect;
    struct inflight *inflight = lock->inflight;

    if (!valkey_identity_allows_request(lock)) {
        inflight->state = QUEUED;
        valkey_wake_at(lock, node_is_wrong_server(lock->to.node)
                                 ? 0
                                 : valkey_reply_deadline_ms(lock, clock_now_ms()));
        return;
    }
    inflight->state = SENT;
    retry_ensure_withdrawal_time(&inflight->retry, clock_now_ms());
    if (lock->request.waits)
        valkey_wait_prepare(lock, inflight->retry.asking);
    if (lock->policy->does == ONLY_READS)
        node_query_role(lock->to.node, lock->to.route->clustered);
    valkey_count_replicas(lock, REPLICA_FRESH_MS);
    if (can_use_confirm_script(lock))
        inflight->purpose = PURPOSE_CONFIRM;
    valkey_send_for_purpose(lock);
    if (may_stop_holder(lock)) /* allow time for one retry on a new connection */
        retry_extend_deadline_for_reply(&inflight->retry,
                                        connect->connect_timeout_ms + 2 * connect->reply_timeout_ms,
                                        clock_now_ms());
    valkey_wake_at(lock, valkey_reply_deadline_ms(lock, clock_now_ms()));
}

void valkey_resume_after_identity_check(struct node *node) {
    bool is_verified_primary =
        node->url->topology == ADDRESS_SENTINEL && !node_is_wrong_server(node);

    for (struct valkey_lock *lock = lock_of(node->users); lock; lock = lock_after(lock)) {
        if (lock->inflight->state == QUEUED && wire_is_open(node->wire))
            valkey_send_request(lock);
        else if (lock->inflight->state == BACKING_OFF && is_verified_primary)
            valkey_wake_at(lock, 0);
    }
}

void valkey_await_connection(struct valkey_lock *lock) {
    valkey_wake_at(lock,
                   clock_earlier(valkey_connect_by_ms(lock), clock_now_ms() + LOOKUP_POLL_MS));
}

static bool others_await_connection(const struct valkey_lock *lock) {
    for (const struct valkey_lock *other = lock_of(lock->to.node->users); other;
         other = lock_after(other))
        if (other != lock && other->inflight->state == QUEUED && other->policy->does != WITHDRAWS)
            return true;
    return false;
}

void valkey_begin_attempt(struct valkey_lock *lock) {
    struct inflight *inflight = lock->inflight;
    int64_t now_ms = clock_now_ms();

    route_disconnect_if_wrong_server(&lock->to);
    route_disconnect_if_unusable(&lock->to);
    route_connect(&lock->to, lock->to.to_pending_node && !others_await_connection(lock));
    inflight->state = QUEUED;
    inflight->purpose = PURPOSE_REQUEST;
    inflight->begun_ms = now_ms;
    retry_ensure_withdrawal_time(&inflight->retry, now_ms);
    if (wire_is_open(lock->to.node->wire))
        valkey_send_request(lock);
    else
        valkey_await_connection(lock);
}

static enum retry_kind retry_kind_of(const struct valkey_lock *lock) {
    if (lock->policy->does == WITHDRAWS)
        return RETRY_WITHDRAWAL;
    if (lock->policy->ends_run)
        return RETRY_RELEASE;
    return lock->request.retry.guards_lease ? RETRY_RENEWAL : RETRY_REQUEST;
}

void valkey_begin(struct store_lock *base, const struct request *request, int64_t deadline_ms) {
    struct valkey_lock *lock = (struct valkey_lock *)base;
    const struct connect_options *connect = valkey_of(lock)->connect;
    int64_t now_ms = clock_now_ms();
    struct retry *retry = &lock->inflight->retry;
    bool undoes = policy_of(request)->does == WITHDRAWS && lock->policy->does == ACQUIRES;
    bool may_hold =
        lock->to.user.unanswered || retry->again || lock->inflight->purpose == PURPOSE_BARRIER;
    struct request next = *request;

    if (undoes && !next.limit)
        next.limit = lock->request.limit;
    if (undoes && lock->inflight->state == SENT)
        route_add_pending_node(&lock->to);
    valkey_cancel(base);
    valkey_set_request(lock, &next);
    *lock->inflight = (struct inflight){.serial = lock->inflight->serial,
                                        .attempts = lock->inflight->attempts,
                                        .follows_acquire = undoes && may_hold};
    route_begin_request(&lock->to, lock->policy->does == WITHDRAWS, undoes, now_ms);
    *retry = (struct retry){.kind = retry_kind_of(lock),
                            .patient = request->retry.patient,
                            .outlasts = request->retry.will_wait && !request->retry.patient,
                            .last_try = !wire_is_open_or_connecting(lock->to.node->wire) &&
                                        !lock->to.to_pending_node,
                            .deadline_ms = deadline_ms,
                            .fewer_after_ms =
                                valkey_delay_before_fewer_keys_ms(lock, deadline_ms - now_ms)};
    retry_begin(retry, connect->connect_timeout_ms + connect->reply_timeout_ms, now_ms);
    valkey_begin_attempt(lock);
}

/* Returns true if a waiter's acquire must not be withdrawn. The server may be the real primary that
 * the Sentinels have not verified yet, and a withdrawal would lose the queue position there. */
static bool must_keep_queue_position(const struct valkey_lock *lock) {
    return lock->inflight->undo == LUA_WITHDRAW && *lock->wait.ticket && lock->to.route->sentinel &&
           node_is_wrong_server(lock->to.node);
}

bool valkey_send_next_script(struct valkey_lock *lock, enum script_purpose purpose) {
    if (purpose == PURPOSE_UNDO && must_keep_queue_position(lock)) {
        lock->inflight->state = QUEUED; /* valkey_on_request_timer() ends the attempt */
        valkey_wake_at(lock, 0);
        return false;
    }
    /* the wait (-w) may end before the reply arrives */
    if (purpose == PURPOSE_UNDO && valkey_awaits_identity_proof(lock))
        valkey_extend_for_identity_proof(lock);
    lock->inflight->purpose = purpose;
    valkey_send_for_purpose(lock);
    valkey_wake_at(lock, valkey_reply_deadline_ms(lock, clock_now_ms()));
    return false;
}
