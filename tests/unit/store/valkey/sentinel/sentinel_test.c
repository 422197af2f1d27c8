/* sentinel_test.c - whether the Sentinels vouch for a primary, and what else they tell about it. */
#include "store/valkey/sentinel/sentinel.h"

#include "check.h"
#include "store/valkey/fake_servers.h"

#define ONE_SENTINEL "valkey+sentinel://127.0.0.1:26000/locks"

static struct sentinel *sentinel;

/* Makes a query, and returns how long it takes until *out has the result of the check. */
static int ask(struct sentinel_check *out) {
    struct endpoint primary;
    enum outcome outcome;
    struct error why;

    tick();
    start_ms = clock_now_ms();
    for (sentinel_query(sentinel); elapsed_ms() < 3 * TIMEOUT_MS; tick())
        if (!sentinel_next(sentinel, &outcome, &primary, &why) &&
            sentinel_finish_check(sentinel, out))
            break;
    return elapsed_ms();
}

/* Makes a first query while the primary and the Sentinels are healthy, and then sets `state`. */
static void connect_to(const char *url, const struct fake_sentinel state[3]) {
    struct sentinel_check first;

    sentinel_free(sentinel);
    set_up(url, NULL);
    for (int i = 0; i < 3; i++)
        servers.sentinels[i] =
            (struct fake_sentinel){.others = state[i].others, .replicas = state[i].replicas};
    if (!(sentinel = sentinel_new(&address, &options)))
        abort();
    ask(&first);
    memcpy(servers.sentinels, state, sizeof servers.sentinels);
}

static const struct {
    const char *title, *url;
    struct fake_sentinel state[3];
    struct {
        unsigned result;
        int ms;
        const char *why; /* a pattern for sentinel_explain_failure(), or NULL */
    } check;
} checks[] = {
    {"three healthy Sentinels confirm a primary",
     SENTINELS,
     {{.epoch = 0}},
     {.result = CHECK_CONFIRMED}},
    {"so do two", SENTINELS, {{.delay_ms = GONE}}, {.result = CHECK_CONFIRMED}},
    {"one does not",
     SENTINELS,
     {{.delay_ms = GONE}, {.delay_ms = GONE}},
     {.result = CHECK_FAILED, .why = "only 1 of 3 Sentinels answers, *"}},
    {"a slow one is awaited, and may be failing over",
     SENTINELS,
     {{.delay_ms = 300, .flags = "failover_in_progress"}},
     {.result = CHECK_DISPUTED, .ms = 300, .why = "* have not named a new primary yet: *"}},
    {"a frozen one only for 500 ms",
     SENTINELS,
     {{.delay_ms = FROZEN}},
     {.result = CHECK_CONFIRMED, .ms = 500}},
    {"and it has no vote",
     SENTINELS,
     {{.delay_ms = FROZEN}, {.silent_ms = 3000}},
     {.result = CHECK_FAILED, .ms = 500}},
    {"a slow majority is awaited",
     SENTINELS,
     {{.delay_ms = 2000}, {.delay_ms = 2000}},
     {.result = CHECK_CONFIRMED, .ms = 2000}},
    {"one may have lost the primary",
     SENTINELS,
     {{.flags = "s_down"}},
     {.result = CHECK_CONFIRMED}},
    {"but not two",
     SENTINELS,
     {{.flags = "s_down"}, {.flags = "disconnected"}},
     {.result = CHECK_FAILED,
      .why = "too few Sentinels reach the primary and each other: *'vlock doctor'"}},
    {"a primary is not lost after 2 s of silence",
     SENTINELS,
     {{.silent_ms = 2000}, {.silent_ms = 2000}},
     {.result = CHECK_CONFIRMED}},
    {"but just after that",
     SENTINELS,
     {{.silent_ms = 2001}, {.silent_ms = 2001}},
     {.result = CHECK_FAILED}},
    {"doubts about a replaced primary do not count",
     SENTINELS,
     {{.flags = "o_down"}, {.flags = "s_down"}, {.epoch = 1}},
     {.result = CHECK_CONFIRMED}},
    {"Sentinels that are all listed need not hear each other",
     SENTINELS,
     {{.others = "3000 3000"}, {.others = "3000 3000"}},
     {.result = CHECK_CONFIRMED}},
    {"the only listed one must hear a majority",
     ONE_SENTINEL,
     {{.others = "2000 3000"}},
     {.result = CHECK_CONFIRMED}},
    {"not none", ONE_SENTINEL, {{.others = "2001 3000"}}, {.result = CHECK_FAILED}},
    {"nor one of four",
     ONE_SENTINEL,
     {{.others = "0 3000 3000 3000"}},
     {.result = CHECK_FAILED,
      .why = "*'vlock doctor'; replaced Sentinels count until SENTINEL RESET"}},
    {"half of them are enough, as the others are no majority",
     ONE_SENTINEL,
     {{.others = "0 3000 3000"}},
     {.result = CHECK_CONFIRMED}},
    {"Sentinels that have long been silent count as removed",
     ONE_SENTINEL,
     {{.others = "0 600000 600000 600000"}},
     {.result = CHECK_CONFIRMED}},
    {"unless it hears no other",
     ONE_SENTINEL,
     {{.others = "600000 600000"}},
     {.result = CHECK_FAILED}},
    {"the permission to list them is optional",
     ONE_SENTINEL,
     {{.others = "3000 3000", .refuses_lists = true}},
     {.result = CHECK_CONFIRMED}},
};

static void test_checks(void) {
    for (size_t i = 0; i < sizeof checks / sizeof *checks; i++) {
        struct sentinel_check got = {.asked_ms = 0};
        struct error why;
        int ms;

        connect_to(checks[i].url, checks[i].state);
        ms = ask(&got);
        sentinel_explain_failure(sentinel, &why);
        if (!check(got.result == checks[i].check.result && got.asked_ms == start_ms &&
                       ms >= checks[i].check.ms && ms < checks[i].check.ms + 50 &&
                       matches(why.text, checks[i].check.why ? checks[i].check.why : "*"),
                   "%s", checks[i].title))
            printf("# result %d after %d ms: %s\n", (int)got.result, ms, why.text);
    }
}

static void test_frozen_sentinel_delays_one_check(void) {
    struct sentinel_check got;

    connect_to(SENTINELS, (const struct fake_sentinel[3]){{.epoch = 0}});
    for (int i = 0; i < 100; i++)
        tick();
    servers.sentinels[2].delay_ms = FROZEN;
    check(ask(&got) >= 500 && ask(&got) < 50 && got.result == CHECK_CONFIRMED,
          "a Sentinel that has frozen delays one check, and not the next");
}

static void test_failed_query(void) {
    struct sentinel_check got;

    connect_to(SENTINELS, (const struct fake_sentinel[3]){{.flags = "o_down"}});
    ask(&got);
    servers.sentinels[0].delay_ms = GONE;
    ask(&got);
    check(got.result == CHECK_CONFIRMED, "the failover of a Sentinel that has died is forgotten");
    servers.sentinels[1] = (struct fake_sentinel){.epoch = 1, .flags = "o_down"};
    servers.sentinels[0].delay_ms = 0;
    servers.sentinels[0].flags = NULL;
    ask(&got);
    check(got.result == CHECK_FAILED, "a primary is not confirmed if one knows of a later epoch");
}

static void test_known_replicas(void) {
    static const struct {
        const char *title;
        struct fake_sentinel state;
        unsigned known, backups;
    } cases[] = {{"replicas that are down may be promoted", {.replicas = "0 599999"}, 2, 0},
                 {"not those that have long been silent", {.replicas = "0 600000 0"}, 2, 0},
                 {"nor backups", {.replicas = "-1 0 -1 600000"}, 1, 2},
                 {"to a Sentinel that is cut off, replicas only look removed",
                  {.others = "3000 3000", .replicas = "600000 600000 -1"},
                  2,
                  1},
                 {"without the permission to list them, all count",
                  {.replicas = "-1 600000", .refuses_lists = true},
                  2,
                  0},
                 {"there may be none", {.replicas = ""}, 0, 0}};

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct sentinel_check got;

        connect_to(ONE_SENTINEL, (const struct fake_sentinel[3]){cases[i].state});
        ask(&got);
        ask(&got);
        check(sentinel_known_replicas(sentinel) == cases[i].known &&
                  sentinel_count_backups(sentinel, 0) == cases[i].backups,
              "%s", cases[i].title);
    }
}

static void test_lists_are_asked_only_if_needed(void) {
    struct sentinel_check got;

    connect_to(ONE_SENTINEL, (const struct fake_sentinel[3]){{.others = "", .replicas = ""}});
    ask(&got);
    check(!strstr(seen.log, "SENTINEL SENTINELS") && !strstr(seen.log, "SENTINEL REPLICAS"),
          "a Sentinel that knows no other one and no replica is asked for neither");
}

static void test_failover_is_reported_once(void) {
    static const struct {
        const char *title;
        int epochs[3];
        bool is_new;
    } steps[] = {{"the same primary is no failover", {0, 0, 0}, false},
                 {"another one is", {1, 1, 0}, true},
                 {"but only once, even if a Sentinel still names the old one", {1, 1, 0}, false},
                 {"or when that one catches up", {1, 1, 1}, false},
                 {"the next failover is reported again", {2, 1, 1}, true}};

    connect_to(SENTINELS, (const struct fake_sentinel[3]){{.epoch = 0}});
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        struct sentinel_check got;

        for (int j = 0; j < 3; j++)
            servers.sentinels[j].epoch = steps[i].epochs[j];
        ask(&got);
        check(sentinel_take_failover(sentinel) == steps[i].is_new, "%s", steps[i].title);
    }
}

static void test_failover_time(void) {
    struct sentinel_check got;

    connect_to(SENTINELS, (const struct fake_sentinel[3]){{.flags = "s_down"}});
    check(sentinel_failover_time_ms(sentinel) == 4000, "Sentinels notice a failure within 4 s");
    ask(&got);
    check(sentinel_failover_time_ms(sentinel) == 90000,
          "and then need their down-after time and an election");
}

int main(void) {
    test_checks();
    test_frozen_sentinel_delays_one_check();
    test_failed_query();
    test_known_replicas();
    test_lists_are_asked_only_if_needed();
    test_failover_is_reported_once();
    test_failover_time();
    sentinel_free(sentinel);
    return check_done();
}
