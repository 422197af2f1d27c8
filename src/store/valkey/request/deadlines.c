/* deadlines.c - computes the timeouts of an attempt, and postpones the deadline of a request. */
#include "base/clock.h"
#include "store/valkey/request/attempt.h"

enum { GUESS_LEAST_MS = 500 }; /* the least time that a fallback node gets */

/* Returns the attempt's timeout for a reply, or for connecting if there are other nodes; 0: the
 * timeout of the options. A fallback node, which may only redirect the request, gets a third of the
 * remaining time, so that time is left for the node that has the lock. */
static int64_t attempt_timeout_ms(const struct valkey_lock *lock) {
    const struct inflight *inflight = lock->inflight;
    int64_t third_ms = (inflight->retry.give_up_ms - inflight->begun_ms) / 3;

    if (lock->request.retry.reply_ms || !lock->to.guessed ||
        inflight->retry.give_up_ms == CLOCK_NEVER || !route_has_alternative(&lock->to))
        return lock->request.retry.reply_ms;
    return third_ms > GUESS_LEAST_MS ? third_ms : GUESS_LEAST_MS;
}

int64_t valkey_reply_deadline_ms(const struct valkey_lock *lock, int64_t since_ms) {
    int64_t max_ms = valkey_of(lock)->connect->reply_timeout_ms,
            reply_ms = attempt_timeout_ms(lock);

    if (reply_ms <= 0 || reply_ms > max_ms)
        reply_ms = max_ms;
    return clock_earlier(lock->inflight->retry.give_up_ms, clock_after(since_ms, reply_ms));
}

int64_t valkey_connect_by_ms(const struct valkey_lock *lock) {
    return attempt_timeout_ms(lock) && route_has_alternative(&lock->to)
               ? valkey_reply_deadline_ms(lock, lock->inflight->begun_ms)
               : lock->inflight->retry.give_up_ms;
}

static bool has_default_deadline(const struct valkey_lock *lock) {
    const struct retry *retry = &lock->inflight->retry;

    return store_has_default_deadline(&lock->request, retry->deadline_ms - retry->first_ms,
                                      valkey_of(lock)->connect);
}

bool valkey_awaits_identity_proof(const struct valkey_lock *lock) {
    const struct valkey *v = valkey_of(lock);

    return !v->store.hurries && v->route.sentinel && node_is_wrong_server(lock->to.node) &&
           lock->policy->does != WITHDRAWS;
}

int64_t valkey_extend_for_identity_proof(struct valkey_lock *lock) {
    struct retry *retry = &lock->inflight->retry;
    int64_t until_ms = lock->to.node->doubted_ms + SENTINEL_STALE_MS;

    if (until_ms < retry->first_ms + FAIR_TRY_MS)
        until_ms = retry->first_ms + FAIR_TRY_MS;
    if ((!lock->request.retry.patient && has_default_deadline(lock)) ||
        lock->request.retry.will_wait)
        retry_extend_deadline_to(retry, until_ms + FAIR_TRY_MS);
    return until_ms - retry->first_ms;
}

void valkey_postpone_for_lookup(struct valkey_lock *lock, int64_t now_ms) {
    struct valkey *v = valkey_of(lock);
    struct retry *retry = &lock->inflight->retry;

    if (!has_default_deadline(lock))
        return;
    if (v->store.hurries) {
        retry_limit_to(retry, v->connect->connect_timeout_ms);
    } else if (now_ms < retry->first_ms + connect_max_postponement_ms(v->connect)) {
        int64_t until_ms = clock_after(retry->give_up_ms, now_ms - lock->inflight->begun_ms);

        retry_extend_deadline_to(retry, store_limit_postponement(&lock->request, until_ms));
        v->store.postponed_ms = clock_earlier(retry->give_up_ms, connect_deadline_ms(v->connect));
    }
}

void valkey_undo_postponement(struct valkey_lock *lock) {
    const struct connect_options *connect = valkey_of(lock)->connect;

    if (has_default_deadline(lock))
        retry_revoke_extension(&lock->inflight->retry,
                               connect->connect_timeout_ms + connect->reply_timeout_ms);
}
