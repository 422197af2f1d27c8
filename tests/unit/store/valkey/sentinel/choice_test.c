/* choice_test.c - which primary is chosen from what the Sentinels say. */
#include "store/valkey/sentinel/choice.h"

#include <string.h>

#include "check.h"

enum { NOW_MS = 100000 };

/* Chooses among reports that are written as words: the primary's letter and the epoch, then '!' if
 * the Sentinel is failing over, or 'v' if it marks the primary as down. An answer to an earlier
 * question ends in '?', or in '~' if it is older than SENTINEL_MEMORY_MS. "-" is a Sentinel that
 * has never answered. Returns the letter of the chosen primary, or the verdict. */
static const char *choose_primary(const char *words, int *newest) {
    static const char *const verdicts[] = {[SENTINELS_TOO_FEW] = "too few",
                                           [SENTINELS_FAIL_OVER] = "failover",
                                           [SENTINELS_DISAGREE] = "disagreement"};
    static struct sentinel_report reports[ADDRESS_HOSTS];
    struct sentinel_choice choice;
    unsigned count = 0;

    for (const char *at = words; *at; at += strspn(at, " ")) {
        struct sentinel_report *report = &reports[count++];
        size_t length = strcspn(at, " ");
        char last = at[length - 1];

        *report = (struct sentinel_report){.state = SENTINEL_FAILED};
        if (*at != '-')
            *report =
                (struct sentinel_report){.state = last == '?' || last == '~' ? SENTINEL_ASKED
                                                                             : SENTINEL_ANSWERED,
                                         .heard_ms =
                                             NOW_MS - (last == '?' ? 1 : SENTINEL_MEMORY_MS),
                                         .failing_over = at[2] == '!',
                                         .down = at[2] == 'v',
                                         .primary = {.host = {at[0]}, .port = "6379"},
                                         .epoch = (uint64_t)(at[1] - '0')};
        at += length;
    }
    choice = sentinel_choose(reports, count, NOW_MS);
    *newest = choice.newest;
    return choice.verdict == SENTINELS_AGREE ? reports[choice.newest].primary.host
                                             : verdicts[choice.verdict];
}

static void test_reports_give_expected_choice(void) {
    static const struct {
        const char *words, *result, *title;
    } cases[] = {
        {"a0", "a", "a single Sentinel decides"},
        {"- a0", "a", "one of two is enough"},
        {"a0 - a0", "a", "two of three are enough"},
        {"a0 - -", "too few", "one of three is too few"},
        {"a0 a0 - -", "too few", "two of four are too few"},
        {"a0 a0 - a0 -", "a", "three of five are enough"},
        {"- - -", "too few", "no answer names nothing"},
        {"a0 a0 b1", "b", "the highest epoch wins over the number"},
        {"a0! a0! a0!", "failover", "a primary that is down is not chosen"},
        {"a0! a0 -", "failover", "a Sentinel that replaces the primary does not support it"},
        {"a0! a0 a0", "a", "one Sentinel that is failing over does not outvote a majority"},
        {"a1! a0 a0", "failover", "after the promotion the old primary is never chosen"},
        {"a1! b1 -", "b", "the leader supports the primary that it has promoted"},
        {"a0! b1 -", "b", "a failing-over Sentinel in the old epoch supports the new primary"},
        {"a0 b0 -", "disagreement", "two primaries in one epoch need a third answer"},
        {"a0 b0 b0", "b", "a third answer decides between two primaries in one epoch"},
        {"a0? a0? a0", "too few", "earlier answers make no majority"},
        {"b1? a0 a0", "b", "an earlier answer with a higher epoch rules out the old primary"},
        {"a1!? a0 a0", "failover", "an earlier answer of the leader rules out the old primary"},
        {"b1v a0 a0", "a", "a higher epoch yields to a majority if its own primary is down"},
        {"b1v? a0 a0", "a", "an earlier answer whose primary is down yields to a majority"},
        {"b1v a0 -", "disagreement",
         "a primary that is down is not chosen while a majority may outvote it"},
        {"b1v a0", "b", "one of two Sentinels does not outvote a higher epoch"},
        {"b1v a0v a0", "disagreement",
         "a majority that doubts its own primary does not outvote a higher epoch"},
        {"b1v b1 a0 a0 a0", "b", "a higher epoch wins while one Sentinel reaches its primary"},
        {"a1v a0 a0", "a", "one Sentinel that cannot reach the primary changes nothing"},
        {"b1~ a0 a0", "a", "an earlier answer is ignored once it is too old"},
    };
    int newest;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        check(strcmp(choose_primary(cases[i].words, &newest), cases[i].result) == 0, "%s (%s: %s)",
              cases[i].title, cases[i].words, cases[i].result);
    choose_primary("- b1 -", &newest);
    check(newest == 1, "the newest primary is known without a majority");
    choose_primary("a1! a0 a0", &newest);
    check(newest == -1, "a deposed primary is not the newest");
}

/* Every combination of what three Sentinels can say during a failover from a to b. */
static void test_failover_never_leads_back_to_old_primary(void) {
    static const char *const answers[] = {"-", "a0", "a0?", "a0!", "a1!", "a1!?", "b1", "b1?"};
    enum { ANSWER_COUNT = sizeof answers / sizeof *answers };
    unsigned chose_old = 0, missed_new = 0, order_dependent = 0;

    for (unsigned i = 0; i < ANSWER_COUNT * ANSWER_COUNT * ANSWER_COUNT; i++) {
        const char *x = answers[i % ANSWER_COUNT], *y = answers[i / ANSWER_COUNT % ANSWER_COUNT],
                   *z = answers[i / ANSWER_COUNT / ANSWER_COUNT];
        char words[32], result[16];
        unsigned missing = 0;
        int newest;

        snprintf(words, sizeof words, "%s %s %s", x, y, z);
        snprintf(result, sizeof result, "%s", choose_primary(words, &newest));
        for (const char *at = words; *at; at++)
            missing += *at == '-' || *at == '?';
        chose_old += strchr(words, '1') && strcmp(result, "a") == 0;
        missed_new += strchr(words, 'b') && missing <= 1 && strcmp(result, "b") != 0;
        snprintf(words, sizeof words, "%s %s %s", z, x, y);
        order_dependent += strcmp(result, choose_primary(words, &newest)) != 0;
    }
    check(chose_old == 0, "once a Sentinel has shown the new epoch, the old primary is not chosen");
    check(missed_new == 0, "once one has named the new primary, any two answers choose it");
    check(order_dependent == 0, "the order of the Sentinels does not matter");
}

int main(void) {
    test_reports_give_expected_choice();
    test_failover_never_leads_back_to_old_primary();
    return check_done();
}
