/* life.c - decides what to do next for a lock, from its state and an event. */
#include "lock/life.h"

#include "base/clock.h"
#include "base/limits.h"

enum {
    WITHDRAW_MS = 25,
    WITHDRAW_NO_WAIT_MS = 500, /* the withdrawal timeout without -w, and its maximum with -w */
    FINAL_ACQUIRE_MS = 500,    /* extra time to take the lock after a stopped holder's lease ends */
    MAX_SPENT_IDS = 4,         /* after this many withdrawn ids in a row, blame the server */
    ALIVE_RENEW_MS = 10000,    /* the renewal timeout of a lease without an expiry */
    MIN_RENEW_MS = 1000        /* the minimum renewal timeout if no command depends on the lease */
};

/* ---- the end of a wait ---- */

int64_t life_last_look_ms(int64_t deadline_ms, int64_t held_ms) {
    return deadline_ms != CLOCK_NEVER && held_ms < deadline_ms - LIFE_FRESH_MS
               ? deadline_ms - LIFE_FRESH_MS
               : deadline_ms;
}

bool life_ends_busy(int64_t deadline_ms, int64_t held_ms, int64_t now_ms) {
    return held_ms && now_ms >= deadline_ms && held_ms >= deadline_ms - LIFE_FRESH_MS;
}

static int64_t wait_ends_ms(const struct life *life) {
    return life->overtime_ms > life->deadline_ms ? life->overtime_ms : life->deadline_ms;
}

static enum life_action begin_withdrawal(struct life *life, enum outcome why, int64_t now_ms) {
    int64_t left_ms = WITHDRAW_NO_WAIT_MS, ends_ms = wait_ends_ms(life);

    if (ends_ms != 0 && ends_ms - now_ms < left_ms)
        left_ms = ends_ms > now_ms ? ends_ms - now_ms : 0;
    if (left_ms < WITHDRAW_MS)
        left_ms = WITHDRAW_MS;
    if (life->withdraw_ms)
        left_ms = life->withdraw_ms;
    life->state = LIFE_WITHDRAWING;
    life->end = why;
    life->answer_by_ms = now_ms + left_ms;
    return LIFE_WITHDRAW;
}

/* Ends the wait. Withdraws the acquire if it may have left something in the store. */
static enum life_action give_up(struct life *life, enum outcome why, int64_t now_ms) {
    if (life->joined || why == UNSURE || why == STOPPED)
        return begin_withdrawal(life, why, now_ms);
    life->state = LIFE_WITHDRAWN;
    life->end = why;
    return LIFE_REST;
}

/* ---- acquiring ---- */

static enum life_action begin_acquire(struct life *life, enum life_state state) {
    life->state = state;
    life->answer_by_ms =
        life->deadline_ms ? clock_after(wait_ends_ms(life), LIFE_GRACE_MS) : CLOCK_NEVER;
    life->joined = life->joined || life->joins;
    return LIFE_ASK;
}

static enum life_action on_held_by_another(struct life *life, const struct life_answer *answer,
                                           int64_t now_ms) {
    life->held_ms = now_ms;
    if (!answer->stop_ms)
        life->overtime_ms = 0;
    else if (life->deadline_ms && !life->overtime_ms)
        life->overtime_ms = clock_after(now_ms + FINAL_ACQUIRE_MS, answer->stop_ms);
    life->busy = answer->deadlock || now_ms >= wait_ends_ms(life);
    if (life->busy)
        return (answer->counted ? begin_withdrawal : give_up)(life, HELD, now_ms);
    if (!life->joins) { /* the first acquire does not join the queue */
        life->joins = true;
        return begin_acquire(life, LIFE_ASKING);
    }
    life->state = LIFE_WAITING;
    return LIFE_LISTEN;
}

/* The store reports our id as withdrawn, because a later duplicate of the request overtook this
 * one. Retries with a new id. */
static enum life_action on_id_spent(struct life *life, int64_t now_ms) {
    if (++life->spent == MAX_SPENT_IDS)
        return give_up(life, SPENT, now_ms);
    life->anew = life->joined;
    if (life->anew)
        return begin_withdrawal(life, SPENT, now_ms);
    begin_acquire(life, LIFE_ASKING);
    return LIFE_ASK_ANEW;
}

static enum life_action on_granted(struct life *life, const struct life_answer *answer) {
    life->state = LIFE_HELD;
    life->joined = false;
    lease_given(&life->lease, life->lease.ttl_ms, answer->asked_ms, answer->ttl_ms,
                answer->while_alive);
    return life->watches ? LIFE_LISTEN : LIFE_REST;
}

static enum life_action on_acquire_answer(struct life *life, const struct life_answer *answer,
                                          int64_t now_ms) {
    if (answer->declined) {
        life->joined = false;
        return give_up(life, answer->outcome, now_ms);
    }
    switch (answer->outcome) {
    case DONE:
        return on_granted(life, answer);
    case HELD:
        return on_held_by_another(life, answer, now_ms);
    case SPENT:
        return on_id_spent(life, now_ms);
    case UNSURE:
        life->busy = !answer->unacked && life_ends_busy(wait_ends_ms(life), life->held_ms, now_ms);
        break;
    case LOST:
    case STOPPED:
    case PENDING:
    case FAILED:
        break;
    }
    return give_up(life, answer->outcome, now_ms);
}

static enum life_action on_withdraw_answer(struct life *life, const struct life_answer *answer) {
    life->unanswered = answer->outcome != DONE;
    life->joined = false;
    if (life->anew) {
        life->anew = false;
        begin_acquire(life, LIFE_ASKING);
        return LIFE_ASK_ANEW;
    }
    life->state = LIFE_WITHDRAWN;
    return LIFE_REST;
}

/* ---- holding ---- */

int64_t life_trusted_ms(const struct life *life) {
    return life->stops_command ? lease_stop_at(&life->lease) : life->lease.ends_ms;
}

/* Returns true if the lock counts as LOST as soon as its lease ends by our clock. Otherwise we keep
 * asking, and the store's answer decides. */
static bool ends_by_time(const struct life *life) {
    return life->stops_command || life->expires;
}

/* If no command depends on the lease, tries for at least MIN_RENEW_MS, even if the lease has
 * expired: after a suspend, the store can tell who holds the lock now. */
static enum life_action begin_renewal(struct life *life, int64_t now_ms) {
    int64_t trusted_ms = life_trusted_ms(life), min_ms = clock_after(now_ms, MIN_RENEW_MS);

    life->state = LIFE_RENEWING;
    life->answer_by_ms =
        trusted_ms == CLOCK_NEVER ? clock_after(now_ms, ALIVE_RENEW_MS) : trusted_ms;
    if (!ends_by_time(life) && life->answer_by_ms < min_ms)
        life->answer_by_ms = min_ms;
    return LIFE_RENEW;
}

/* Updates the statistic least_left_ms. Ignores a lease that was shortened on purpose, as for a
 * hand-off. */
static void record_min_lease_left(struct life *life, int64_t now_ms) {
    const struct lease *lease = &life->lease;
    int64_t left_ms = lease->ends_ms > now_ms ? lease->ends_ms - now_ms : 0;

    if (lease->ends_ms == CLOCK_NEVER || lease->span_ms != lease->ttl_ms ||
        (life->has_least && life->least_left_ms <= left_ms))
        return;
    life->has_least = true;
    life->least_left_ms = left_ms;
}

static enum life_action on_renew_answer(struct life *life, const struct life_answer *answer,
                                        int64_t now_ms) {
    record_min_lease_left(life, now_ms);
    life->renewals += answer->outcome == DONE;
    life->renewal_failures += answer->outcome != DONE;
    if (answer->outcome == DONE)
        return on_granted(life, answer);
    if (answer->outcome == LOST || now_ms >= life_trusted_ms(life)) {
        life->state = LIFE_LOST;
        return LIFE_REST;
    }
    life->state = LIFE_HELD;
    lease_retry(&life->lease, now_ms);
    return LIFE_REST;
}

static enum life_action begin_release(struct life *life, int64_t now_ms) {
    record_min_lease_left(life, now_ms);
    life->state = LIFE_RELEASING;
    return LIFE_RELEASE;
}

/* ---- all events ---- */

static enum life_action on_answer(struct life *life, const struct life_answer *answer,
                                  int64_t now_ms) {
    life->reclaims += answer->reclaimed;
    switch (life->state) {
    case LIFE_ASKING:
    case LIFE_CLAIMED:
        return on_acquire_answer(life, answer, now_ms);
    case LIFE_RENEWING:
        return on_renew_answer(life, answer, now_ms);
    case LIFE_WITHDRAWING:
        return on_withdraw_answer(life, answer);
    case LIFE_RELEASING:
        life->state = LIFE_RELEASED;
        life->unanswered = answer->outcome != DONE && answer->outcome != LOST;
        return LIFE_REST;
    case LIFE_FREE:
    case LIFE_WAITING:
    case LIFE_HELD:
    case LIFE_RELEASED:
    case LIFE_LOST:
    case LIFE_WITHDRAWN:
        break;
    }
    return LIFE_REST;
}

static enum life_action on_timer(struct life *life, int64_t now_ms) {
    if (life->state == LIFE_WAITING) {
        life->busy = now_ms >= wait_ends_ms(life);
        return life->busy ? give_up(life, HELD, now_ms) : begin_acquire(life, LIFE_ASKING);
    }
    if (life->state != LIFE_HELD && life->state != LIFE_RENEWING)
        return LIFE_REST;
    if (ends_by_time(life) && now_ms >= life_trusted_ms(life)) {
        life->state = LIFE_LOST;
        return LIFE_REST;
    }
    return life->state == LIFE_HELD && !life->expires ? begin_renewal(life, now_ms) : LIFE_REST;
}

static enum life_action on_notification(struct life *life, int64_t now_ms) {
    if (life->state == LIFE_WAITING)
        return begin_acquire(life, LIFE_CLAIMED);
    return life->state == LIFE_HELD ? begin_renewal(life, now_ms) : LIFE_REST;
}

static enum life_action on_cancel(struct life *life, int64_t now_ms) {
    switch (life->state) {
    case LIFE_ASKING:
    case LIFE_WAITING:
    case LIFE_CLAIMED:
        return begin_withdrawal(life, STOPPED, now_ms);
    case LIFE_HELD:
    case LIFE_RENEWING:
        return begin_release(life, now_ms);
    case LIFE_WITHDRAWING:
        life->anew = false;
        return LIFE_REST;
    case LIFE_FREE:
    case LIFE_RELEASING:
    case LIFE_RELEASED:
    case LIFE_LOST:
    case LIFE_WITHDRAWN:
        break;
    }
    return LIFE_REST;
}

enum life_action life_next(struct life *life, enum life_event event,
                           const struct life_answer *answer, int64_t now_ms) {
    switch (event) {
    case LIFE_WANTED:
        life->joined = life->joins; /* an earlier wait with this id may still be queued */
        life->anew = life->unanswered = life->busy = false;
        life->held_ms = life->overtime_ms = 0;
        life->spent = 0;
        return begin_acquire(life, LIFE_ASKING);
    case LIFE_ANSWERED:
        return on_answer(life, answer, now_ms);
    case LIFE_NOTIFIED:
        return on_notification(life, now_ms);
    case LIFE_DUE:
        return on_timer(life, now_ms);
    case LIFE_UNWANTED:
        return on_cancel(life, now_ms);
    case LIFE_RELEASE_WANTED:
        return begin_release(life, now_ms);
    case LIFE_KEPT:
        return begin_renewal(life, now_ms);
    case LIFE_UNCONFIRMED:
        return life->state == LIFE_WITHDRAWN ? begin_withdrawal(life, life->end, now_ms)
                                             : begin_release(life, now_ms);
    case LIFE_CHANGED:
        life->state = LIFE_RENEWING;
        return LIFE_REST;
    }
    return LIFE_REST;
}

int64_t life_due_ms(const struct life *life) {
    switch (life->state) {
    case LIFE_WAITING:
        return clock_earlier(life_last_look_ms(wait_ends_ms(life), life->held_ms), life->look_ms);
    case LIFE_HELD:
        return life->expires ? life_trusted_ms(life)
                             : clock_earlier(life->lease.renew_at_ms, life_trusted_ms(life));
    case LIFE_RENEWING: /* the request has its own deadline */
        return ends_by_time(life) ? life_trusted_ms(life) : CLOCK_NEVER;
    case LIFE_FREE:
    case LIFE_ASKING:
    case LIFE_CLAIMED:
    case LIFE_RELEASING:
    case LIFE_RELEASED:
    case LIFE_LOST:
    case LIFE_WITHDRAWING:
    case LIFE_WITHDRAWN:
        break;
    }
    return CLOCK_NEVER;
}
