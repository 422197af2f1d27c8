/* report.c - tells the store's owner of an outage, and keeps the error that explains it best. */
#include "base/clock.h"
#include "store/valkey/request/attempt.h"

enum { SLOW_LOOKUP_MS = 1000 }; /* a lookup that takes this long explains a failure */

void valkey_report_unreachable(struct valkey_lock *lock, enum attempt_end end) {
    struct valkey *v = valkey_of(lock);
    bool silent = end == ATTEMPT_TIMED_OUT;
    bool broke = !silent && (end == ATTEMPT_DISCONNECTED || lock->inflight->retry.demoted);
    bool first = broke && !v->requests->lost;
    bool connected = wire_is_open_or_connecting(lock->to.node->wire) && !silent &&
                     !node_is_wrong_server(lock->to.node) &&
                     !(end == ATTEMPT_NOT_SENT && v->route.follows);

    if (end != ATTEMPT_NOT_SENT && end != ATTEMPT_DEMOTED && end != ATTEMPT_DISCONNECTED && !silent)
        return;
    v->requests->lost = v->requests->lost || broke;
    v->requests->troubled += !lock->inflight->troubled;
    lock->inflight->troubled = true;
    if (!v->requests->away_ms && (first || connected))
        return;
    if (!v->requests->away_ms)
        v->requests->away_ms = lock->inflight->begun_ms;
    connect_notify_outage(v->connect, v->requests->away_ms);
}

void valkey_report_reachable(const struct valkey_lock *lock) {
    struct valkey *v = valkey_of(lock);
    bool was_away = v->requests->away_ms != 0;

    if (v->route.follows && v->requests->troubled > (lock->inflight->troubled ? 1U : 0U))
        return;
    v->requests->lost = false;
    v->requests->away_ms = 0;
    *v->store.last_error.text = '\0';
    if (was_away)
        connect_notify_outage(v->connect, 0);
}

/* Returns true if the failure of a retry says nothing about the cause: the retry was redirected to
 * another node, or the deadline cut it short. */
static bool is_inconclusive_retry(const struct valkey_lock *lock, enum attempt_end end) {
    const struct inflight *inflight = lock->inflight;
    int64_t lookup_ms = route_lookup_begun_ms(&lock->to);

    if (inflight->begun_ms == inflight->retry.first_ms)
        return false;
    if (end == ATTEMPT_MOVED || end == ATTEMPT_ASK)
        return lock->to.redirect_to != lock->to.node;
    return (end == ATTEMPT_TIMED_OUT || end == ATTEMPT_NOT_SENT) &&
           clock_now_ms() >= inflight->retry.give_up_ms &&
           (lookup_ms ? lookup_ms : inflight->begun_ms) > inflight->retry.give_up_ms - FAIR_TRY_MS;
}

void valkey_record_last_error(const struct valkey_lock *lock, enum attempt_end end,
                              const struct error *why) {
    struct error *last_error = &valkey_of(lock)->store.last_error;
    /* The failure of a fallback node explains less than an earlier "unavailable" reply. */
    bool was_a_guess = end == ATTEMPT_NOT_SENT && lock->to.guessed &&
                       lock->inflight->retry.unavailable_ms && !lock->request.retry.patient &&
                       lock->policy->does != RELEASES;
    /* One that does not answer also explains less than a refusal, or a wrong password would look
     * like an outage. */
    bool follows_refusal = lock->to.guessed && !lock->to.node->on.answered &&
                           end != ATTEMPT_UNAVAILABLE && last_error->status == EXIT_REFUSED &&
                           route_has_refusing_seed(&lock->to);
    bool explained = lock->inflight->retry.demoted || is_inconclusive_retry(lock, end) ||
                     was_a_guess || follows_refusal ||
                     (end == ATTEMPT_TIMED_OUT && last_error->cause == CAUSE_FEW_REPLICAS &&
                      clock_now_ms() >= lock->inflight->retry.give_up_ms);

    if (end != ATTEMPT_ANSWERED && end != ATTEMPT_REJECTED && end != ATTEMPT_GARBLED &&
        lock->policy->does != WITHDRAWS &&
        (end == ATTEMPT_DEMOTED || !explained || !*last_error->text))
        *last_error = *why;
}

void valkey_report_slow_lookup(const struct valkey_lock *lock, int64_t begun_ms, int64_t now_ms) {
    struct valkey *v = valkey_of(lock);

    v->store.looked_up_ms = now_ms;
    if (now_ms >= begun_ms + SLOW_LOOKUP_MS &&
        (lock->request.retry.guards_lease || v->connect->is_member))
        route_explain_timeout(&lock->to, &v->store.last_error);
    if (now_ms < begun_ms + v->connect->connect_timeout_ms || !lock->request.retry.guards_lease)
        return;
    if (!v->requests->away_ms)
        v->requests->away_ms = begun_ms;
    connect_notify_outage(v->connect, v->requests->away_ms);
}
