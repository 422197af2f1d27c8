/* retry.c - decides whether and when a request is retried: see retry.h. */
#include "store/valkey/rules/retry.h"

#include "base/clock.h"

enum {
    PAUSE_FIRST_MS = 5,  /* the first backoff between two attempts; it doubles each time */
    PAUSE_MOST_MS = 250, /* the longest backoff */
    LAST_TRY_MS = 10,    /* the last attempt begins this long before the deadline */
    PUT_OFF_MS = 2000,   /* how long a release is retried while a known server is unavailable */
    SPLIT_MS = 500,      /* how long to retry during a slot migration; most have ended by then */
    MUTE_TRIES = 4,      /* attempts at an address that has never sent a byte */
    UNACKED_TRIES = 2,
    MISCONFIGURED_BACKOFF_MS = 1000,
    MISCONFIGURED_MS = 30000,
    MISCONFIGURED_RELEASE_MS = 3000
};

/* A withdrawal follows an unanswered acquire, so its connection may be dead. It is still sent there
 * first, after the acquire, but that attempt gets only half of the time. */
void retry_begin(struct retry *retry, int64_t budget_ms, int64_t now_ms) {
    retry->first_ms = now_ms;
    retry->backoff_ms = PAUSE_FIRST_MS;
    retry->give_up_ms = retry->deadline_ms;
    if (retry->kind == RETRY_WITHDRAWAL && !retry->last_try)
        retry->give_up_ms = now_ms + (retry->deadline_ms - now_ms) / 2;
    else if (retry->kind != RETRY_WITHDRAWAL && !retry->patient)
        retry->give_up_ms = clock_earlier(retry->deadline_ms, clock_after(now_ms, budget_ms));
}

void retry_begin_stage(struct retry *retry) {
    retry->asking = false; /* the next key may still be on the source node */
    retry->hops = 0;
}

void retry_note_possible_run(struct retry *retry) {
    retry->again = true;
}

void retry_ensure_withdrawal_time(struct retry *retry, int64_t now_ms) {
    if (retry->kind == RETRY_WITHDRAWAL && retry->give_up_ms < now_ms + RETRY_LAST_WORD_MS)
        retry->give_up_ms = now_ms + RETRY_LAST_WORD_MS;
}

void retry_extend_deadline_for_reply(struct retry *retry, int64_t span_ms, int64_t now_ms) {
    int64_t until_ms = clock_after(now_ms, span_ms);

    if (now_ms >= retry->deadline_ms || until_ms <= retry->deadline_ms)
        return;
    retry->overtime = true;
    retry->give_up_ms = until_ms;
}

void retry_extend_deadline_to(struct retry *retry, int64_t until_ms) {
    if (retry->give_up_ms >= until_ms)
        return;
    retry->give_up_ms = until_ms;
    retry->prolonged = true;
}

void retry_revoke_extension(struct retry *retry, int64_t budget_ms) {
    if (retry->prolonged)
        retry->give_up_ms = clock_earlier(retry->deadline_ms, retry->first_ms + budget_ms);
}

void retry_limit_to(struct retry *retry, int64_t span_ms) {
    retry->give_up_ms = clock_earlier(retry->give_up_ms, retry->first_ms + span_ms);
}

static enum retry_action give_up(const struct retry *retry) {
    return retry->again ? RETRY_UNSURE : RETRY_FAIL;
}

/* Updates the retry state with the result of an attempt. */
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
    if (end == ATTEMPT_MISCONFIGURED && !retry->misconfigured_ms)
        retry->misconfigured_ms = now_ms;
    if (end == ATTEMPT_MOVED) /* the slot migration has finished */
        retry->fewer_keys = false;
    retry->asking = end == ATTEMPT_ASK;
}

/* Makes a waiter's request patient during a slot migration or a possible failover. The wait for a
 * failover is limited, because a primary that only this host cannot reach is never replaced.
 * Missing replicas do not indicate a failover. */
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

/* Returns true if the next attempt will differ from this one, so that no backoff is needed. During
 * a slot migration, switches to fewer keys once that is allowed. */
static bool can_retry_without_backoff(struct retry *retry, const struct attempt *attempt,
                                      int64_t now_ms) {
    if (attempt->end != ATTEMPT_SPLIT)
        return attempt->end == ATTEMPT_MOVED || attempt->end == ATTEMPT_ASK || attempt->other_way;
    if (retry->fewer_keys || now_ms < clock_after(retry->first_ms, retry->fewer_after_ms))
        return false;
    retry->fewer_keys = true;
    return true;
}

/* Schedules the next attempt after `backoff_ms`, but no later than just before `end_ms`, or than
 * `last_ms` if that is still ahead. Gives up if no time is left. */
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

/* Decides how to retry a withdrawal. Its tombstone blocks the acquire in whichever order the two
 * arrive, so a second connection can be tried if the first fails. A redirection is followed even
 * past the deadline, because the lock would otherwise stay held for its TTL. */
static enum retry_action decide_withdrawal_retry(struct retry *retry, const struct attempt *attempt,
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
        if (attempt->end == ATTEMPT_TIMED_OUT && attempt->heard) /* the server is only slow */
            return RETRY_KEEP_WAITING;
        retry->hops++;
        return RETRY_RECONNECT;
    }
    if (can_retry_without_backoff(retry, attempt, now_ms) && retry->hops < RETRY_HOPS &&
        (redirected || now_ms < retry->deadline_ms)) {
        retry->hops++;
        return attempt->end == ATTEMPT_TIMED_OUT ? RETRY_RECONNECT : RETRY_NOW;
    }
    return redirected
               ? back_off(retry, jittered_backoff_ms(retry, attempt), retry->deadline_ms, 0, now_ms)
               : give_up(retry);
}

/* Retries for a limited time, because a change of the settings may not have arrived everywhere yet.
 * Renewals and releases use the short backoff, as they cannot wait for whole seconds. */
static enum retry_action decide_misconfigured_retry(struct retry *retry,
                                                    const struct attempt *attempt, int64_t now_ms) {
    int64_t span_ms = retry->patient                 ? MISCONFIGURED_MS
                      : retry->kind == RETRY_RELEASE ? MISCONFIGURED_RELEASE_MS
                                                     : 0;
    int64_t backoff_ms = retry->kind == RETRY_REQUEST ? MISCONFIGURED_BACKOFF_MS
                                                      : jittered_backoff_ms(retry, attempt);

    if (now_ms >= retry->misconfigured_ms + span_ms)
        return give_up(retry);
    return back_off(retry, backoff_ms, retry->give_up_ms, 0, now_ms);
}

/* Returns true if a request that is not patient should give up. An address that closes every
 * connection without sending a byte is not a usable server, so it gets only a few attempts. */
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
        return decide_withdrawal_retry(retry, attempt, now_ms);
    if (attempt->end == ATTEMPT_REJECTED || attempt->end == ATTEMPT_GARBLED)
        return give_up(retry);
    if (attempt->end == ATTEMPT_MISCONFIGURED)
        return decide_misconfigured_retry(retry, attempt, now_ms);
    if (retry->outlasts)
        extend_for_failover(retry, attempt, now_ms);
    another_way = can_retry_without_backoff(retry, attempt, now_ms);
    if (another_way && retry->hops < RETRY_HOPS && now_ms < retry->give_up_ms) {
        retry->hops++;
        return attempt->end == ATTEMPT_TIMED_OUT ? RETRY_RECONNECT : RETRY_NOW;
    }
    if (!another_way && retries_exhausted(retry, attempt, now_ms))
        return give_up(retry);
    return back_off(retry, jittered_backoff_ms(retry, attempt), retry->give_up_ms,
                    clock_after(retry->first_ms, attempt->awaits_ms), now_ms);
}
