/* retry.c - the decisions of retry.h. */
#include "store/valkey/retry.h"

#include "base/clock.h"

enum {
    PAUSE_FIRST_MS = 5,  /* between two attempts, doubled each time, ... */
    PAUSE_MOST_MS = 250, /* ... up to this */
    LAST_TRY_MS = 10,    /* the time before the deadline when the last attempt begins */
    PUT_OFF_MS = 2000,   /* for a release that a known server does not take for now */
    SPLIT_MS = 500,      /* most slots have moved by then */
    MUTE_TRIES = 4,      /* attempts at an address that has never sent a byte */
    UNACKED_TRIES = 2,
    LOGIN_PAUSE_MS = 1000,
    LOGIN_MS = 30000,
    LOGIN_RELEASE_MS = 3000
};

/* A withdrawal follows an acquire that was not answered, so its connection may be dead. The
 * withdrawal is sent there first, behind the acquire, and has half of its time for that. */
void retry_begin(struct retry *retry, int64_t budget_ms, int64_t now_ms) {
    retry->first_ms = now_ms;
    retry->backoff_ms = PAUSE_FIRST_MS;
    retry->give_up_ms = retry->deadline_ms;
    if (retry->kind == RETRY_WITHDRAWAL && !retry->last_try)
        retry->give_up_ms = now_ms + (retry->deadline_ms - now_ms) / 2;
    else if (retry->kind != RETRY_WITHDRAWAL && !retry->patient)
        retry->give_up_ms = clock_earlier(retry->deadline_ms, clock_after(now_ms, budget_ms));
}

void retry_ensure_withdrawal_time(struct retry *retry, int64_t now_ms) {
    if (retry->kind == RETRY_WITHDRAWAL && retry->give_up_ms < now_ms + RETRY_LAST_WORD_MS)
        retry->give_up_ms = now_ms + RETRY_LAST_WORD_MS;
}

void retry_extend_for_reply(struct retry *retry, int64_t span_ms, int64_t now_ms) {
    int64_t until_ms = clock_after(now_ms, span_ms);

    if (now_ms >= retry->deadline_ms || until_ms <= retry->deadline_ms)
        return;
    retry->overtime = true;
    retry->give_up_ms = until_ms;
}

void retry_extend_until(struct retry *retry, int64_t until_ms) {
    if (retry->give_up_ms >= until_ms)
        return;
    retry->give_up_ms = until_ms;
    retry->prolonged = true;
}

static enum retry_action give_up(const struct retry *retry) {
    return retry->again ? RETRY_UNSURE : RETRY_FAIL;
}

/* Notes what the attempt means for all later ones. */
static void record_attempt(struct retry *retry, const struct attempt *attempt, int64_t now_ms) {
    enum attempt_end end = attempt->end;
    bool put_off = end == ATTEMPT_UNAVAILABLE || end == ATTEMPT_SPLIT ||
                   (retry->kind == RETRY_RELEASE && attempt->served);

    retry->again = retry->again || retry_may_have_run(end) || attempt->half_done;
    if (retry->prolonged && now_ms >= retry->deadline_ms)
        retry->patient = false;
    if (retry->overtime && !retry->again && !retry->prolonged)
        retry->give_up_ms = retry->deadline_ms;
    retry->demoted = retry->demoted || end == ATTEMPT_DEMOTED;
    retry->lost += retry_may_have_run(end);
    retry->unacked += end == ATTEMPT_UNACKED;
    if (put_off && !retry->unavailable_ms)
        retry->unavailable_ms = now_ms;
    if (end == ATTEMPT_LOGIN && !retry->login_ms)
        retry->login_ms = now_ms;
    if (end == ATTEMPT_MOVED) /* the slot has arrived */
        retry->fewer_keys = false;
    retry->asking = end == ATTEMPT_ASK;
}

/* Makes the request patient once the store turns out to be there. An election has an end: a primary
 * that only this host cannot reach is never replaced. A missing replica is no election. */
static void extend_for_failover(struct retry *retry, const struct attempt *attempt,
                                int64_t now_ms) {
    enum attempt_end end = attempt->end;
    int64_t until_ms = retry->deadline_ms;

    if (end != ATTEMPT_SPLIT) {
        if (!attempt->elects_ms || end == ATTEMPT_UNACKED || end == ATTEMPT_MOVED ||
            end == ATTEMPT_ASK)
            return;
        if (!retry->failed_ms)
            retry->failed_ms = now_ms;
        until_ms = clock_earlier(until_ms, clock_after(retry->failed_ms, attempt->elects_ms));
    }
    retry->patient = true;
    if (retry->give_up_ms < until_ms)
        retry->give_up_ms = until_ms;
}

/* Returns true if the next attempt will differ from this one, so that no pause is needed. */
static bool try_another_way(struct retry *retry, const struct attempt *attempt, int64_t now_ms) {
    if (attempt->end != ATTEMPT_SPLIT)
        return attempt->end == ATTEMPT_MOVED || attempt->end == ATTEMPT_ASK || attempt->other_way;
    if (retry->fewer_keys || now_ms < clock_after(retry->first_ms, retry->fewer_after_ms))
        return false;
    retry->fewer_keys = true;
    return true;
}

/* Pauses. The last attempt begins just before `end_ms`, or at `last_ms` if that comes earlier. */
static enum retry_action back_off(struct retry *retry, int64_t backoff_ms, int64_t end_ms,
                                  int64_t last_ms, int64_t now_ms) {
    if (now_ms >= end_ms - LAST_TRY_MS)
        return give_up(retry);
    retry->resume_ms = clock_earlier(now_ms + backoff_ms, end_ms - LAST_TRY_MS);
    if (last_ms > now_ms)
        retry->resume_ms = clock_earlier(retry->resume_ms, last_ms);
    retry->backoff_ms = clock_earlier(retry->backoff_ms * 2, PAUSE_MOST_MS);
    retry->hops = 0;
    retry->asking = false;
    return RETRY_BACKOFF;
}

static int64_t jittered_backoff_ms(const struct retry *retry, const struct attempt *attempt) {
    return (retry->backoff_ms * attempt->spread + 999) / 1000;
}

/* The mark of a withdrawal refuses the acquire in whatever order the two arrive. So if the first
 * connection fails, a second one can be tried. A redirection is followed even past the deadline:
 * the lock would otherwise stay held for its TTL. */
static enum retry_action retry_withdrawal(struct retry *retry, const struct attempt *attempt,
                                          int64_t now_ms) {
    bool first = !retry->last_try, redirected = attempt->end == ATTEMPT_MOVED ||
                                                attempt->end == ATTEMPT_ASK ||
                                                attempt->end == ATTEMPT_SPLIT;

    retry->last_try = true;
    retry->give_up_ms = retry->deadline_ms;
    if (attempt->owed && !redirected && retry->hops < RETRY_HOPS) {
        retry->give_up_ms = now_ms + (retry->deadline_ms - now_ms) / 2;
        retry->hops++;
        return attempt->end == ATTEMPT_TIMED_OUT ? RETRY_RECONNECT : RETRY_NOW;
    }
    if (first && !redirected) {
        if (attempt->end == ATTEMPT_TIMED_OUT && attempt->heard) /* the server answers in turn */
            return RETRY_KEEP_WAITING;
        retry->hops++;
        return RETRY_RECONNECT;
    }
    if (try_another_way(retry, attempt, now_ms) && retry->hops < RETRY_HOPS &&
        (redirected || now_ms < retry->deadline_ms)) {
        retry->hops++;
        return attempt->end == ATTEMPT_TIMED_OUT ? RETRY_RECONNECT : RETRY_NOW;
    }
    return redirected
               ? back_off(retry, jittered_backoff_ms(retry, attempt), retry->deadline_ms, 0, now_ms)
               : give_up(retry);
}

/* The file may be a little late. A lease or a finished command cannot spare whole seconds. */
static enum retry_action retry_login(struct retry *retry, const struct attempt *attempt,
                                     int64_t now_ms) {
    int64_t span_ms = retry->patient                 ? LOGIN_MS
                      : retry->kind == RETRY_RELEASE ? LOGIN_RELEASE_MS
                                                     : 0;
    int64_t backoff_ms =
        retry->kind == RETRY_REQUEST ? LOGIN_PAUSE_MS : jittered_backoff_ms(retry, attempt);

    if (now_ms >= retry->login_ms + span_ms)
        return give_up(retry);
    return back_off(retry, backoff_ms, retry->give_up_ms, 0, now_ms);
}

/* Returns true if a request that is not patient has been tried enough. If the address closes every
 * connection without sending a byte, it is no server of ours: a few attempts show that. */
static bool retries_exhausted(const struct retry *retry, const struct attempt *attempt,
                              int64_t now_ms) {
    bool silent = attempt->end == ATTEMPT_TIMED_OUT;

    if (retry->patient || retry->demoted ||
        (!silent && now_ms < clock_after(retry->first_ms, attempt->awaits_ms)))
        return false;
    if (retry->kind == RETRY_RELEASE && retry->unavailable_ms && !retry->again)
        return now_ms >= retry->unavailable_ms + PUT_OFF_MS;
    if (attempt->end == ATTEMPT_SPLIT && now_ms < retry->unavailable_ms + SPLIT_MS)
        return false;
    return !retry->again || silent || retry->unacked >= UNACKED_TRIES ||
           (attempt->mute && retry->lost >= MUTE_TRIES);
}

enum retry_action retry_next(struct retry *retry, const struct attempt *attempt, int64_t now_ms) {
    bool another_way;

    if (attempt->end == ATTEMPT_ANSWERED)
        return RETRY_ANSWER;
    record_attempt(retry, attempt, now_ms);
    if (retry->kind == RETRY_WITHDRAWAL)
        return retry_withdrawal(retry, attempt, now_ms);
    if (attempt->end == ATTEMPT_REJECTED || attempt->end == ATTEMPT_GARBLED)
        return give_up(retry);
    if (attempt->end == ATTEMPT_LOGIN)
        return retry_login(retry, attempt, now_ms);
    if (retry->outlasts)
        extend_for_failover(retry, attempt, now_ms);
    another_way = try_another_way(retry, attempt, now_ms);
    if (another_way && retry->hops < RETRY_HOPS && now_ms < retry->give_up_ms) {
        retry->hops++;
        return attempt->end == ATTEMPT_TIMED_OUT ? RETRY_RECONNECT : RETRY_NOW;
    }
    if (!another_way && retries_exhausted(retry, attempt, now_ms))
        return give_up(retry);
    return back_off(retry, jittered_backoff_ms(retry, attempt), retry->give_up_ms,
                    clock_after(retry->first_ms, attempt->awaits_ms), now_ms);
}
