/* timers.c - handles a lock's timer during a request: a timeout, or the end of a backoff. */
#include "base/clock.h"
#include "store/valkey/request/attempt.h"

static void explain_reply_timeout(const struct valkey_lock *lock, struct error *why) {
    error_set(why, UNSURE, EXIT_UNREACHABLE,
              lock->inflight->purpose == PURPOSE_BARRIER
                  ? "the replicas of %s did not acknowledge in time"
                  : "%s did not answer in time",
              lock->to.node->address->display);
    if (!lock->to.node->on.answered)
        address_append_map_advice(lock->to.node->address, why);
}

/* Begins the next attempt after a backoff. If that opens a new connection, all other requests that
 * are backing off at this node retry with it. Otherwise thousands of requests would each connect
 * separately, and each failure would be dispatched to all locks. */
static void end_backoff(struct valkey_lock *lock) {
    struct node *node = lock->to.node;
    bool connects;

    route_choose_node(&lock->to);
    route_disconnect_if_unusable(&lock->to);
    connects = lock->to.node == node && !route_is_connecting_or_open(&lock->to);
    valkey_begin_attempt(lock);
    for (struct valkey_lock *other = lock_of(node->users), *next; connects && other; other = next) {
        next = lock_after(other);
        if (other->inflight->state == BACKING_OFF) {
            route_choose_node(&other->to);
            valkey_begin_attempt(other);
        }
    }
}

/* Returns true if a request that has no connection yet goes on waiting for one. While a name is
 * being looked up, the attempt begins again and again, so that its time counts from when the
 * address is known. In a cluster, a lookup that outlasts the attempt's timeout goes on beside that
 * of another node. */
static bool keep_connecting(struct valkey_lock *lock) {
    int64_t now_ms = clock_now_ms(), lookup_ms = route_lookup_begun_ms(&lock->to);

    if (lookup_ms) {
        valkey_postpone_for_lookup(lock, now_ms);
        valkey_report_slow_lookup(lock, lookup_ms, now_ms);
    }
    if (now_ms >= (lookup_ms ? lock->inflight->retry.give_up_ms : valkey_connect_by_ms(lock)))
        return false;
    if (lookup_ms && lock->to.guessed && now_ms >= valkey_reply_deadline_ms(lock, lookup_ms))
        route_choose_node(&lock->to);
    (lookup_ms ? valkey_begin_attempt : valkey_await_connection)(lock);
    return true;
}

static bool on_connect_timeout(struct valkey_lock *lock, struct store_event *out) {
    if (!wire_is_open(lock->to.node->wire) && keep_connecting(lock))
        return false;
    route_explain_timeout(&lock->to, &out->why);
    if (clock_now_ms() < lock->inflight->retry.give_up_ms) { /* see valkey_connect_by_ms() */
        route_disconnect_silent(&lock->to, &out->why);
        return valkey_end_attempt_with(lock, ATTEMPT_NOT_SENT, true, out);
    }
    /* Report the earlier unanswered attempt, not the new connection, as the cause. */
    if (lock->inflight->retry.again && !lock->to.route->awaits_sentinels)
        explain_reply_timeout(lock, &out->why);
    return valkey_end_attempt(lock, valkey_handle_connect_error(lock, &out->why), out);
}

/* Handles the reply timer. While the server keeps answering other requests, this request is only
 * queued after them, so its timeout is extended. */
static bool on_reply_timeout(struct valkey_lock *lock, struct store_event *out) {
    int64_t heard_ms = node_last_activity_ms(lock->to.node),
            late_ms = valkey_reply_deadline_ms(lock, heard_ms);

    if (heard_ms > lock->inflight->asked_ms && clock_now_ms() < late_ms) {
        valkey_wake_at(lock, late_ms);
        return false;
    }
    if (lock->inflight->purpose == PURPOSE_UNDO)
        return valkey_leave_server(lock, false, out);
    explain_reply_timeout(lock, &out->why);
    return valkey_end_attempt_with(lock, ATTEMPT_TIMED_OUT, route_has_alternative(&lock->to), out);
}

bool valkey_on_request_timer(struct valkey_lock *lock, struct store_event *out) {
    switch (lock->inflight->state) {
    case IDLE:
        return false;
    case QUEUED:
        if (wire_is_open(lock->to.node->wire) && node_is_wrong_server(lock->to.node))
            return valkey_leave_server(lock, true, out);
        return on_connect_timeout(lock, out);
    case SENT:
        return lock->deferred->awaits_query ? valkey_barrier_next_move(lock, out)
                                            : on_reply_timeout(lock, out);
    case BACKING_OFF:
        end_backoff(lock);
        return false;
    }
    return false;
}
