/* retry_test.c - however its attempts fail, a request ends by its deadline, and reports correctly
 * whether the server may have executed it. */
#include <stdint.h>

#include "base/clock.h"
#include "check.h"
#include "store/valkey/rules/retry.h"

enum { START_MS = 1000, BUDGET_MS = 10000, REPLY_MS = 5000 };

static uint64_t seed;

static int64_t random_below(int64_t limit) {
    seed = seed * 6364136223846793005U + 1442695040888963407U;
    return (int64_t)((seed >> 33) % (uint64_t)limit);
}

/* ---- random sequences of failed attempts ---- */

enum rule {
    NO_FALSE_FAILURE,
    NO_FALSE_UNSURE,
    ANSWER_ENDS_REQUEST,
    MEETS_DEADLINE,
    HOPS_ARE_LIMITED,
    BACKOFF_GROWS,
    RETRIES_UNTIL_DEADLINE,
    ASKING_FOLLOWS_ASK,
    FEWER_KEYS_AFTER_TRYAGAIN,
    RULE_COUNT
};

static const char *const rules[RULE_COUNT] = {
    [NO_FALSE_FAILURE] = "a request that the server may have carried out never ends as FAILED",
    [NO_FALSE_UNSURE] = "a request that the server has surely not carried out never ends as UNSURE",
    [ANSWER_ENDS_REQUEST] = "an answer ends the request, and nothing else passes for one",
    [MEETS_DEADLINE] = "a request ends by its deadline; a withdrawal has time for a last word",
    [HOPS_ARE_LIMITED] = "no more than RETRY_HOPS attempts follow each other without a pause",
    [BACKOFF_GROWS] = "each pause takes time, and the pauses grow",
    [RETRIES_UNTIL_DEADLINE] =
        "a patient request outlasts every fault that passes, until its deadline",
    [ASKING_FOLLOWS_ASK] = "ASKING is sent once, right after ASK",
    [FEWER_KEYS_AFTER_TRYAGAIN] =
        "keys are left out only after TRYAGAIN, and only when the request allows it"};

/* One request, and what the test itself knows about it. */
struct trial {
    struct retry retry;
    int64_t now_ms;
    enum attempt_end common_ends[2];
    bool may_have_run, saw_tryagain;
    unsigned hops, backoffs;
};

static uint64_t failing_seed[RULE_COUNT], current_seed; /* the first seed that breaks each rule */
static unsigned action_counts[RETRY_KEEP_WAITING + 1];

static void expect(enum rule rule, bool holds) {
    if (!holds && !failing_seed[rule])
        failing_seed[rule] = current_seed;
}

static bool is_one_of(enum attempt_end end, enum attempt_end a, enum attempt_end b) {
    return end == a || end == b;
}

/* Most attempts of a request end in one of two ways, so that long series occur. */
static struct attempt random_attempt(struct trial *trial) {
    enum attempt_end end = random_below(16) ? trial->common_ends[random_below(2)]
                                            : (enum attempt_end)random_below(ATTEMPT_ENDS);
    int64_t takes_ms = end == ATTEMPT_TIMED_OUT ? REPLY_MS : random_below(4) ? 0 : random_below(50);
    bool no_reply =
        is_one_of(end, ATTEMPT_NOT_SENT, ATTEMPT_DISCONNECTED) || end == ATTEMPT_TIMED_OUT;
    bool half_done = !random_below(50);

    retry_ensure_withdrawal_time(&trial->retry, trial->now_ms);
    if (trial->now_ms < trial->retry.give_up_ms)
        trial->now_ms = clock_earlier(trial->now_ms + takes_ms, trial->retry.give_up_ms);
    trial->may_have_run = trial->may_have_run || half_done ||
                          is_one_of(end, ATTEMPT_DISCONNECTED, ATTEMPT_TIMED_OUT) ||
                          is_one_of(end, ATTEMPT_UNACKED, ATTEMPT_GARBLED);
    trial->saw_tryagain = trial->saw_tryagain || end == ATTEMPT_SPLIT;
    return (struct attempt){.end = end,
                            .other_way = no_reply && random_below(2),
                            .owed = !random_below(3),
                            .half_done = half_done,
                            .served = random_below(2),
                            .mute = !random_below(4),
                            .heard = random_below(2),
                            .awaits_ms = random_below(2) ? 0 : 3000,
                            .elects_ms = random_below(2) ? 0 : 20000,
                            .spread = 501 + random_below(500)};
}

static void check_final_action(const struct trial *trial, enum attempt_end end,
                               enum retry_action action) {
    const struct retry *retry = &trial->retry;
    bool withdraws = retry->kind == RETRY_WITHDRAWAL;
    bool is_permanent =
        is_one_of(end, ATTEMPT_REJECTED, ATTEMPT_GARBLED) || end == ATTEMPT_MISCONFIGURED;

    expect(NO_FALSE_FAILURE, action != RETRY_FAIL || !trial->may_have_run);
    expect(NO_FALSE_UNSURE, action != RETRY_UNSURE || trial->may_have_run);
    expect(MEETS_DEADLINE,
           trial->now_ms <=
               retry->deadline_ms + (withdraws ? (RETRY_HOPS + 1) * RETRY_LAST_WORD_MS : 0));
    expect(RETRIES_UNTIL_DEADLINE,
           action == RETRY_ANSWER || !retry->patient || withdraws || is_permanent ||
               trial->now_ms >= (retry->outlasts ? retry->give_up_ms : retry->deadline_ms) - 10);
}

/* Returns false once the request has ended. */
static bool run_attempt(struct trial *trial) {
    struct retry *retry = &trial->retry;
    struct attempt attempt = random_attempt(trial);
    enum retry_action action = retry_next(retry, &attempt, trial->now_ms);

    action_counts[action]++;
    expect(ANSWER_ENDS_REQUEST, (action == RETRY_ANSWER) == (attempt.end == ATTEMPT_ANSWERED));
    if (action == RETRY_ANSWER || action == RETRY_FAIL || action == RETRY_UNSURE) {
        check_final_action(trial, attempt.end, action);
        return false;
    }
    expect(ASKING_FOLLOWS_ASK,
           retry->asking == (attempt.end == ATTEMPT_ASK && action != RETRY_BACKOFF));
    expect(FEWER_KEYS_AFTER_TRYAGAIN,
           !retry->fewer_keys ||
               (trial->saw_tryagain && trial->now_ms - START_MS >= retry->fewer_after_ms));
    trial->hops = action == RETRY_BACKOFF ? 0 : trial->hops + (action != RETRY_KEEP_WAITING);
    expect(HOPS_ARE_LIMITED, trial->hops <= RETRY_HOPS);
    if (action == RETRY_BACKOFF) {
        expect(BACKOFF_GROWS, retry->resume_ms > trial->now_ms);
        trial->now_ms = retry->resume_ms;
        expect(BACKOFF_GROWS, ++trial->backoffs <= 10 + (trial->now_ms - START_MS) / 125);
        expect(MEETS_DEADLINE, trial->now_ms < retry->deadline_ms);
    }
    return !failing_seed[HOPS_ARE_LIMITED] && !failing_seed[BACKOFF_GROWS] &&
           !failing_seed[MEETS_DEADLINE];
}

static void test_random_failures_break_no_retry_rule(void) {
    static const int64_t spans_ms[] = {0, 25, 500, 4000, 60000};
    static const int64_t fewer_ms[] = {0, 300, CLOCK_NEVER};
    bool all_actions = true;

    for (current_seed = 1; current_seed <= rounds(50000, 2000000); current_seed++) {
        struct trial trial = {.now_ms = START_MS};

        seed = current_seed;
        trial.retry.kind = (enum retry_kind)random_below(RETRY_WITHDRAWAL + 1);
        trial.retry.patient = random_below(2);
        trial.retry.outlasts = !trial.retry.patient && random_below(2);
        trial.retry.last_try = random_below(2);
        trial.retry.deadline_ms = START_MS + spans_ms[random_below(5)];
        trial.retry.fewer_after_ms = fewer_ms[random_below(3)];
        trial.common_ends[0] = (enum attempt_end)random_below(ATTEMPT_ENDS);
        trial.common_ends[1] = (enum attempt_end)random_below(ATTEMPT_ENDS);
        retry_begin(&trial.retry, BUDGET_MS, START_MS);
        while (run_attempt(&trial))
            continue;
    }
    for (unsigned rule = 0; rule < RULE_COUNT; rule++)
        if (!check(!failing_seed[rule], "%s", rules[rule]))
            printf("# seed %llu\n", (unsigned long long)failing_seed[rule]);
    for (unsigned action = 0; action <= RETRY_KEEP_WAITING; action++)
        all_actions = all_actions && action_counts[action];
    check(all_actions, "these orders have led to every action");
}

/* ---- how long each kind of failure is retried ---- */

struct retry_totals {
    int64_t ms;
    unsigned attempts;
};

/* Fails every attempt immediately with `end`. Returns how long and how often the request was
 * tried. */
static struct retry_totals retry_until_given_up(struct retry retry, enum attempt_end end,
                                                int64_t elects_ms) {
    const struct attempt attempt = {.end = end,
                                    .served = true,
                                    .elects_ms = elects_ms,
                                    .spread = 1000};
    struct retry_totals retry_totals = {0, 0};
    enum retry_action action;

    retry.deadline_ms = retry.fewer_after_ms = CLOCK_NEVER;
    retry_begin(&retry, BUDGET_MS, START_MS);
    do {
        action = retry_next(&retry, &attempt, START_MS + retry_totals.ms);
        if (action == RETRY_BACKOFF)
            retry_totals.ms = retry.resume_ms - START_MS;
    } while (++retry_totals.attempts < 1000 && action != RETRY_FAIL && action != RETRY_UNSURE);
    return retry_totals;
}

static struct retry_totals retry_request(enum retry_kind kind, bool patient, enum attempt_end end) {
    return retry_until_given_up((struct retry){.kind = kind, .patient = patient}, end, 0);
}

static bool lasts_about(struct retry_totals retry_totals, int64_t ms) {
    return retry_totals.ms >= ms - 10 && retry_totals.ms <= ms + 250;
}

static void test_each_failure_is_retried_for_its_time(void) {
    struct retry_totals waiter = retry_request(RETRY_REQUEST, true, ATTEMPT_MISCONFIGURED);

    check(retry_request(RETRY_REQUEST, false, ATTEMPT_NOT_SENT).attempts == 1,
          "without patience, a server that is away fails the request at once");
    check(lasts_about(retry_request(RETRY_REQUEST, false, ATTEMPT_DISCONNECTED), BUDGET_MS),
          "a lost reply is asked for again for the time of a connection and a reply");
    check(lasts_about(retry_request(RETRY_REQUEST, false, ATTEMPT_MOVED), BUDGET_MS),
          "a loop of redirections is followed for the whole time budget");
    check(lasts_about(retry_request(RETRY_REQUEST, false, ATTEMPT_DEMOTED), BUDGET_MS),
          "a demoted primary is retried for the whole time budget");
    check(lasts_about(retry_request(RETRY_RELEASE, false, ATTEMPT_UNAVAILABLE), 2000),
          "a release that is put off has 2 s");
    check(lasts_about(retry_request(RETRY_REQUEST, false, ATTEMPT_SPLIT), 500),
          "a request waits 0.5 s for a slot that moves");
    check(retry_request(RETRY_REQUEST, false, ATTEMPT_UNACKED).attempts == 2,
          "the replicas are asked twice");
    check(retry_request(RETRY_WITHDRAWAL, false, ATTEMPT_DISCONNECTED).attempts == 2,
          "a withdrawal tries a second connection");
    check(waiter.ms == 30000 && waiter.attempts == 31,
          "a waiter retries a wrong setting each second for 30 s");
    check(lasts_about(retry_request(RETRY_RELEASE, false, ATTEMPT_MISCONFIGURED), 3000),
          "a release retries a wrong setting for 3 s");
    check(retry_request(RETRY_REQUEST, false, ATTEMPT_MISCONFIGURED).attempts == 1,
          "other requests do not retry a wrong setting");
}

static void test_waiting_caller_outlasts_election_and_migration(void) {
    static const enum attempt_end election_failures[] = {ATTEMPT_NOT_SENT, ATTEMPT_UNAVAILABLE,
                                                         ATTEMPT_DEMOTED, ATTEMPT_DISCONNECTED,
                                                         ATTEMPT_TIMED_OUT};
    const struct retry waits = {.outlasts = true}, does_not_wait = {.outlasts = false};
    bool all = true;

    check(retry_until_given_up(waits, ATTEMPT_SPLIT, 0).attempts == 1000,
          "a caller that waits does so for as long as its slot moves");
    for (size_t i = 0; i < sizeof election_failures / sizeof *election_failures; i++)
        all = all && lasts_about(retry_until_given_up(waits, election_failures[i], 40000), 40000);
    check(all, "a caller that waits outlasts an election, however the primary fails");
    check(retry_until_given_up(waits, ATTEMPT_NOT_SENT, 0).attempts == 1,
          "a caller does not wait for a server that nobody will replace");
    check(retry_until_given_up(waits, ATTEMPT_UNACKED, 40000).attempts == 2,
          "a caller does not wait for a missing replica");
    check(retry_until_given_up(does_not_wait, ATTEMPT_NOT_SENT, 40000).attempts == 1,
          "a caller that does not wait is not held up by an election");
}

static void test_withdrawal_follows_moved_past_deadline(void) {
    const struct attempt silent = {.end = ATTEMPT_TIMED_OUT}, moved = {.end = ATTEMPT_MOVED};
    struct retry retry = {.kind = RETRY_WITHDRAWAL, .deadline_ms = START_MS + 25};

    retry_begin(&retry, BUDGET_MS, START_MS);
    check(retry_next(&retry, &silent, START_MS + 20) == RETRY_RECONNECT &&
              retry_next(&retry, &moved, START_MS + 30) == RETRY_NOW,
          "a withdrawal follows MOVED even past its deadline");
}

/* Returns the action after an attempt that was sent at `sent_ms`, and that ended after the
 * deadline. */
static enum retry_action action_after_deadline(int64_t sent_ms, enum attempt_end end) {
    struct retry retry = {.patient = true, .deadline_ms = START_MS + 100};

    retry_begin(&retry, BUDGET_MS, START_MS);
    retry_extend_deadline_for_reply(&retry, 1000, START_MS + sent_ms);
    return retry_next(&retry, &(struct attempt){.end = end}, START_MS + 200);
}

static void test_lost_reply_is_retried_past_deadline(void) {
    check(action_after_deadline(99, ATTEMPT_DISCONNECTED) == RETRY_BACKOFF,
          "a request whose effect must be known is sent again after its deadline");
    check(action_after_deadline(99, ATTEMPT_UNAVAILABLE) == RETRY_FAIL,
          "a request that had no effect fails at its deadline");
    check(action_after_deadline(100, ATTEMPT_DISCONNECTED) == RETRY_UNSURE,
          "an attempt sent at the deadline does not extend it");
}

int main(void) {
    test_lost_reply_is_retried_past_deadline();
    test_withdrawal_follows_moved_past_deadline();
    test_random_failures_break_no_retry_rule();
    test_each_failure_is_retried_for_its_time();
    test_waiting_caller_outlasts_election_and_migration();
    return check_done();
}
