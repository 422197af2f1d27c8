/* retry_test.c - whatever becomes of its attempts, a request ends in time and tells the truth. */
#include <stdint.h>

#include "base/clock.h"
#include "check.h"
#include "store/valkey/retry.h"

enum { START_MS = 1000, BUDGET_MS = 10000, REPLY_MS = 5000 };

static uint64_t seed;

static int64_t below(int64_t limit) {
    seed = seed * 6364136223846793005U + 1442695040888963407U;
    return (int64_t)((seed >> 33) % (uint64_t)limit);
}

/* ---- random orders ---- */

enum rule { TRUTH, NO_DOUBT, ANSWER, IN_TIME, HOPS, PAUSES, PATIENCE, ASKING, FEWER, RULES };

static const char *const rules[RULES] = {
    [TRUTH] = "a request that the server may have carried out never ends as FAILED",
    [NO_DOUBT] = "a request that the server has surely not carried out never ends as UNSURE",
    [ANSWER] = "an answer ends the request, and nothing else passes for one",
    [IN_TIME] = "a request ends by its deadline; a withdrawal has time for a last word",
    [HOPS] = "no more than RETRY_HOPS attempts follow each other without a pause",
    [PAUSES] = "each pause takes time, and the pauses grow",
    [PATIENCE] = "a patient request outlasts every fault that passes, until its deadline",
    [ASKING] = "ASKING is sent once, right after ASK",
    [FEWER] = "keys are left out only after TRYAGAIN, and only when the request allows it"};

/* One request, and what the test itself knows about it. */
struct play {
    struct retry retry;
    int64_t now_ms;
    enum attempt_end usual[2];
    bool may_have_run, split;
    unsigned in_a_row, pauses;
};

static uint64_t broken_by[RULES], played; /* the first seed that breaks each rule */
static unsigned actions[RETRY_KEEP_WAITING + 1];

static void expect(enum rule rule, bool holds) {
    if (!holds && !broken_by[rule])
        broken_by[rule] = played;
}

static bool is_one_of(enum attempt_end end, enum attempt_end a, enum attempt_end b) {
    return end == a || end == b;
}

/* Most attempts of a request end in one of two ways, so that long series occur. */
static struct attempt make_attempt(struct play *play) {
    enum attempt_end end =
        below(16) ? play->usual[below(2)] : (enum attempt_end)below(ATTEMPT_ENDS);
    int64_t takes_ms = end == ATTEMPT_TIMED_OUT ? REPLY_MS : below(4) ? 0 : below(50);
    bool no_reply =
        is_one_of(end, ATTEMPT_NOT_SENT, ATTEMPT_DISCONNECTED) || end == ATTEMPT_TIMED_OUT;
    bool half_done = !below(50);

    retry_ensure_withdrawal_time(&play->retry, play->now_ms);
    if (play->now_ms < play->retry.give_up_ms)
        play->now_ms = clock_earlier(play->now_ms + takes_ms, play->retry.give_up_ms);
    play->may_have_run = play->may_have_run || half_done ||
                         is_one_of(end, ATTEMPT_DISCONNECTED, ATTEMPT_TIMED_OUT) ||
                         is_one_of(end, ATTEMPT_UNACKED, ATTEMPT_GARBLED);
    play->split = play->split || end == ATTEMPT_SPLIT;
    return (struct attempt){.end = end,
                            .other_way = no_reply && below(2),
                            .owed = !below(3),
                            .half_done = half_done,
                            .served = below(2),
                            .mute = !below(4),
                            .heard = below(2),
                            .awaits_ms = below(2) ? 0 : 3000,
                            .elects_ms = below(2) ? 0 : 20000,
                            .spread = 501 + below(500)};
}

static void check_end(const struct play *play, enum attempt_end end, enum retry_action action) {
    const struct retry *retry = &play->retry;
    bool withdraws = retry->kind == RETRY_WITHDRAWAL;
    bool lasts = is_one_of(end, ATTEMPT_REJECTED, ATTEMPT_GARBLED) || end == ATTEMPT_LOGIN;

    expect(TRUTH, action != RETRY_FAIL || !play->may_have_run);
    expect(NO_DOUBT, action != RETRY_UNSURE || play->may_have_run);
    expect(IN_TIME, play->now_ms <= retry->deadline_ms +
                                        (withdraws ? (RETRY_HOPS + 1) * RETRY_LAST_WORD_MS : 0));
    expect(PATIENCE,
           action == RETRY_ANSWER || !retry->patient || withdraws || lasts ||
               play->now_ms >= (retry->outlasts ? retry->give_up_ms : retry->deadline_ms) - 10);
}

/* Returns false once the request has ended. */
static bool step(struct play *play) {
    struct retry *retry = &play->retry;
    struct attempt attempt = make_attempt(play);
    enum retry_action action = retry_next(retry, &attempt, play->now_ms);

    actions[action]++;
    expect(ANSWER, (action == RETRY_ANSWER) == (attempt.end == ATTEMPT_ANSWERED));
    if (action == RETRY_ANSWER || action == RETRY_FAIL || action == RETRY_UNSURE) {
        check_end(play, attempt.end, action);
        return false;
    }
    expect(ASKING, retry->asking == (attempt.end == ATTEMPT_ASK && action != RETRY_BACKOFF));
    expect(FEWER,
           !retry->fewer_keys || (play->split && play->now_ms - START_MS >= retry->fewer_after_ms));
    play->in_a_row = action == RETRY_BACKOFF ? 0 : play->in_a_row + (action != RETRY_KEEP_WAITING);
    expect(HOPS, play->in_a_row <= RETRY_HOPS);
    if (action == RETRY_BACKOFF) {
        expect(PAUSES, retry->resume_ms > play->now_ms);
        play->now_ms = retry->resume_ms;
        expect(PAUSES, ++play->pauses <= 10 + (play->now_ms - START_MS) / 125);
        expect(IN_TIME, play->now_ms < retry->deadline_ms);
    }
    return !broken_by[HOPS] && !broken_by[PAUSES] && !broken_by[IN_TIME];
}

static void test_orders(void) {
    static const int64_t spans_ms[] = {0, 25, 500, 4000, 60000};
    static const int64_t fewer_ms[] = {0, 300, CLOCK_NEVER};
    bool all_actions = true;

    for (played = 1; played <= rounds(50000, 2000000); played++) {
        struct play play = {.now_ms = START_MS};

        seed = played;
        play.retry.kind = (enum retry_kind)below(RETRY_WITHDRAWAL + 1);
        play.retry.patient = below(2);
        play.retry.outlasts = !play.retry.patient && below(2);
        play.retry.last_try = below(2);
        play.retry.deadline_ms = START_MS + spans_ms[below(5)];
        play.retry.fewer_after_ms = fewer_ms[below(3)];
        play.usual[0] = (enum attempt_end)below(ATTEMPT_ENDS);
        play.usual[1] = (enum attempt_end)below(ATTEMPT_ENDS);
        retry_begin(&play.retry, BUDGET_MS, START_MS);
        while (step(&play))
            continue;
    }
    for (unsigned rule = 0; rule < RULES; rule++)
        if (!check(!broken_by[rule], "%s", rules[rule]))
            printf("# seed %llu\n", (unsigned long long)broken_by[rule]);
    for (unsigned action = 0; action <= RETRY_KEEP_WAITING; action++)
        all_actions = all_actions && actions[action];
    check(all_actions, "these orders have led to every action");
}

/* ---- for how long ---- */

struct lasted {
    int64_t ms;
    unsigned attempts;
};

/* Has every attempt of a request end in the same way, at once. */
static struct lasted repeat_for(struct retry retry, enum attempt_end end, int64_t elects_ms) {
    const struct attempt attempt = {.end = end,
                                    .served = true,
                                    .elects_ms = elects_ms,
                                    .spread = 1000};
    struct lasted lasted = {0, 0};
    enum retry_action action;

    retry.deadline_ms = retry.fewer_after_ms = CLOCK_NEVER;
    retry_begin(&retry, BUDGET_MS, START_MS);
    do {
        action = retry_next(&retry, &attempt, START_MS + lasted.ms);
        if (action == RETRY_BACKOFF)
            lasted.ms = retry.resume_ms - START_MS;
    } while (++lasted.attempts < 1000 && action != RETRY_FAIL && action != RETRY_UNSURE);
    return lasted;
}

static struct lasted repeat(enum retry_kind kind, bool patient, enum attempt_end end) {
    return repeat_for((struct retry){.kind = kind, .patient = patient}, end, 0);
}

static bool lasts_about(struct lasted lasted, int64_t ms) {
    return lasted.ms >= ms - 10 && lasted.ms <= ms + 250;
}

static void test_spans(void) {
    struct lasted waiter = repeat(RETRY_REQUEST, true, ATTEMPT_LOGIN);

    check(repeat(RETRY_REQUEST, false, ATTEMPT_NOT_SENT).attempts == 1,
          "without patience, a server that is away fails the request at once");
    check(lasts_about(repeat(RETRY_REQUEST, false, ATTEMPT_DISCONNECTED), BUDGET_MS),
          "a lost reply is asked for again for the time of a connection and a reply");
    check(lasts_about(repeat(RETRY_REQUEST, false, ATTEMPT_MOVED), BUDGET_MS),
          "so are nodes that name each other");
    check(lasts_about(repeat(RETRY_REQUEST, false, ATTEMPT_DEMOTED), BUDGET_MS),
          "so is a primary that was demoted");
    check(lasts_about(repeat(RETRY_RELEASE, false, ATTEMPT_UNAVAILABLE), 2000),
          "a release that is put off has 2 s");
    check(lasts_about(repeat(RETRY_REQUEST, false, ATTEMPT_SPLIT), 500),
          "a request waits 0.5 s for a slot that moves");
    check(repeat(RETRY_REQUEST, false, ATTEMPT_UNACKED).attempts == 2,
          "the replicas are asked twice");
    check(repeat(RETRY_WITHDRAWAL, false, ATTEMPT_DISCONNECTED).attempts == 2,
          "a withdrawal tries a second connection");
    check(waiter.ms == 30000 && waiter.attempts == 31,
          "a waiter tries an expired login each second for 30 s");
    check(lasts_about(repeat(RETRY_RELEASE, false, ATTEMPT_LOGIN), 3000), "a release does for 3 s");
    check(repeat(RETRY_REQUEST, false, ATTEMPT_LOGIN).attempts == 1, "any other request does not");
}

static void test_outlasting(void) {
    static const enum attempt_end of_election[] = {ATTEMPT_NOT_SENT, ATTEMPT_UNAVAILABLE,
                                                   ATTEMPT_DEMOTED, ATTEMPT_DISCONNECTED,
                                                   ATTEMPT_TIMED_OUT};
    const struct retry waits = {.outlasts = true}, does_not = {.outlasts = false};
    bool all = true;

    check(repeat_for(waits, ATTEMPT_SPLIT, 0).attempts == 1000,
          "a caller that waits does so for as long as its slot moves");
    for (size_t i = 0; i < sizeof of_election / sizeof *of_election; i++)
        all = all && lasts_about(repeat_for(waits, of_election[i], 40000), 40000);
    check(all, "and for as long as an election may take, however the primary fails");
    check(repeat_for(waits, ATTEMPT_NOT_SENT, 0).attempts == 1,
          "but not for a server that nobody will replace");
    check(repeat_for(waits, ATTEMPT_UNACKED, 40000).attempts == 2, "nor for a replica");
    check(repeat_for(does_not, ATTEMPT_NOT_SENT, 40000).attempts == 1,
          "a caller that does not wait is not held up by an election");
}

static void test_late_withdrawal(void) {
    const struct attempt silent = {.end = ATTEMPT_TIMED_OUT}, moved = {.end = ATTEMPT_MOVED};
    struct retry retry = {.kind = RETRY_WITHDRAWAL, .deadline_ms = START_MS + 25};

    retry_begin(&retry, BUDGET_MS, START_MS);
    check(retry_next(&retry, &silent, START_MS + 20) == RETRY_RECONNECT &&
              retry_next(&retry, &moved, START_MS + 30) == RETRY_NOW,
          "a withdrawal follows MOVED even past its deadline");
}

/* Returns what follows an attempt that was sent at `sent_ms`, and has ended after the deadline. */
static enum retry_action heard_out(int64_t sent_ms, enum attempt_end end) {
    struct retry retry = {.patient = true, .deadline_ms = START_MS + 100};

    retry_begin(&retry, BUDGET_MS, START_MS);
    retry_extend_deadline_for_reply(&retry, 1000, START_MS + sent_ms);
    return retry_next(&retry, &(struct attempt){.end = end}, START_MS + 200);
}

static void test_hearing_out(void) {
    check(heard_out(99, ATTEMPT_DISCONNECTED) == RETRY_BACKOFF,
          "a request whose effect must be known is sent again after its deadline");
    check(heard_out(99, ATTEMPT_UNAVAILABLE) == RETRY_FAIL, "but not if it has had none");
    check(heard_out(100, ATTEMPT_DISCONNECTED) == RETRY_UNSURE, "and a late attempt adds no time");
}

int main(void) {
    test_hearing_out();
    test_late_withdrawal();
    test_orders();
    test_spans();
    test_outlasting();
    return check_done();
}
