/* replicas_test.c - what a connection learns about its server's replicas, and how often it asks. */
#include "check.h"
#include "store/valkey/fake_servers.h"

static const struct request acquire = {.kind = REQ_ACQUIRE, .ttl_ms = HOUR_MS};
static struct store_event event;

static void test_requests_in_a_row(void) {
    static const struct {
        const char *title;
        int pause_ms, lag_ms[2];
        const char *sent, *count; /* `count` is logged; NULL: none is */
    } steps[] = {
        {"the first request counts the replicas",
         0,
         {0, 0},
         "ask, INFO, acquire, TOUCH, WAIT 2 1000",
         "2"},
        {"the next one relies on that", 0, {0, 0}, "acquire, TOUCH, WAIT 2 1000", NULL},
        {"but not after a second", 1000, {0, 0}, "INFO, acquire, TOUCH, WAIT 2 1000", NULL},
        {"the Sentinels are asked if a replica goes, even if they do not know it",
         1000,
         {0, GONE},
         "INFO, acquire, TOUCH, WAIT 1 1000, ask",
         "1"},
        {"after their answer, only the replicas that they know are missed",
         1500,
         {0, GONE},
         "INFO, acquire, TOUCH, WAIT 1 1000",
         NULL},
        {"as long as such a one is missing, they are asked",
         1000,
         {GONE, GONE},
         "INFO, acquire, ask",
         "0"},
        {"their answer serves the next request", 0, {GONE, GONE}, "acquire", NULL},
        {"but not after a second", 1100, {GONE, GONE}, "INFO, acquire, ask", NULL},
        {"replicas that are back are waited for",
         1000,
         {0, 0},
         "INFO, acquire, TOUCH, WAIT 2 1000",
         "2"}};
    struct store_lock *lock = open_lock(SENTINELS, NULL);

    for (int i = 0; i < 3; i++)
        servers.sentinels[i].replicas = "0";
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++, forget_seen()) {
        char line[64];

        snprintf(line, sizeof line, "< INFO: %s replicas are in sync",
                 steps[i].count ? steps[i].count : "");
        memcpy(servers.lag_ms, steps[i].lag_ms, sizeof servers.lag_ms);
        run_store(steps[i].pause_ms, &event);
        if (!check(succeeds(lock, acquire) && strcmp(seen.sent, steps[i].sent) == 0 &&
                       (steps[i].count ? strstr(seen.log, line) != NULL
                                       : !strstr(seen.log, "< INFO")),
                   "%s", steps[i].title))
            printf("# %s\n", seen.sent);
    }
}

/* Has the lock's connection ask for INFO a little later, and returns what it then knows. */
static struct replica_view count_again(struct store_lock *base, int first_ms, int second_ms) {
    const struct valkey_lock *lock = (const struct valkey_lock *)base;

    servers.lag_ms[0] = first_ms;
    servers.lag_ms[1] = second_ms;
    tick();
    start_ms = clock_now_ms();
    valkey_count_replicas(lock, 0);
    run_store(50, &event);
    return route_replica_view(&lock->to);
}

static void test_when_a_replica_was_missed(void) {
    struct store_lock *lock = open_lock(CLUSTER, &(struct servers){.lag_ms = {GONE, GONE}});
    struct replica_view view;

    check(succeeds(lock, acquire) && strstr(seen.log, "< INFO: 0 replicas"),
          "even no replica is logged");
    view = count_again(lock, 0, 0);
    check(view.missed_ms && view.missed_ms < start_ms && view.counted_ms == start_ms,
          "a replica may have been missing at the first count, but is not missed when it comes");
    check(count_again(lock, 0, 0).missed_ms == view.missed_ms, "nor while it stays");
    view = count_again(lock, 0, GONE);
    check(view.missed_ms > start_ms && view.known == 2, "only when it goes");
    servers.info = "-LOADING now";
    check(!count_again(lock, 0, 0).counted_ms, "a temporary error voids the count");
    forget_seen();
    valkey_count_replicas((const struct valkey_lock *)lock, REPLICA_FRESH_MS);
    valkey_count_replicas((const struct valkey_lock *)lock, 0);
    check(strcmp(seen.sent, "INFO") == 0, "INFO is then due at once, but only one at a time");
}

static void test_objection_is_remembered(void) {
    struct store_lock *lock = open_lock(SENTINELS, NULL);
    const struct destination *to = &((struct valkey_lock *)lock)->to;

    for (int i = 0; i < 3; i++)
        servers.sentinels[i] = (struct fake_sentinel){.replicas = "0", .silent_ms = 3000};
    succeeds(lock, acquire);
    count_again(lock, 0, GONE);
    route_confirm_primary(to);
    run_store(50, &event);
    check(route_replica_view(to).known == 2,
          "a replica that the Sentinels do not know is missed until they confirm the primary");
}

static void test_refused_wait(void) {
    struct store_lock *lock = open_lock(CLUSTER, &(struct servers){.wait = "-NOPERM no"});
    struct node *node = ((struct valkey_lock *)lock)->to.node;

    stpcpy(store->unchecked.text, "another warning");
    check(succeeds(lock, acquire) && matches(store->unchecked.text, "another warning"),
          "a refused WAIT replaces no warning that has yet to be printed");
    run_store(2000, &event);
    forget_seen();
    check(succeeds(lock, acquire) && matches(seen.sent, "acquire"),
          "after it, neither INFO nor WAIT is sent");
    for (int i = 0; i < 2; i++) {
        *store->unchecked.text = '\0';
        valkey_warn_of_refusal((struct valkey *)store, node, "WAIT");
        check(matches(store->unchecked.text, i ? "" : "* refuses WAIT, *"),
              i ? "but only once" : "the user is warned");
    }
}

static void test_one_server(void) {
    struct store_lock *lock = open_lock(SERVER, NULL);

    options.counts_replicas = false;
    check(succeeds(lock, acquire) && !strstr(seen.log, "< INFO"),
          "with min-replicas, a script's report of replicas is ignored");
    options.counts_replicas = true;
    succeeds(lock, acquire);
    run_store(1000, &event);
    servers.info = "-NOPERM no";
    forget_seen();
    check(succeeds(lock, acquire) && matches(seen.sent, "INFO, acquire"),
          "once one server has reported a replica, only INFO counts them");
}

/* During a slot migration, WAIT may have no write to cover but that of prolong.lua. */
static void test_which_renewals_always_write(void) {
    static const struct {
        const char *title, *url, *id;
        enum request_kind kind;
        bool writes;
    } cases[] = {{"a renewal that waits for replicas writes even to a key that lasts long enough",
                  CLUSTER, "1", REQ_RENEW, true},
                 {"another does not", SERVER, "1", REQ_RENEW, false},
                 {"unless it comes from another process than the holder", SERVER, NULL, REQ_RENEW,
                  true},
                 {"or is a reset", SERVER, "1", REQ_RESET, true}};

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct store_lock *lock =
            open_lock(cases[i].url, &(struct servers){.script = "-TRYAGAIN now"});
        struct request request = {.kind = cases[i].kind,
                                  .token = "ours",
                                  .id = cases[i].id,
                                  .ttl_ms = HOUR_MS,
                                  .retry.patient = true};

        store_begin(lock, &request, clock_now_ms() + TIMEOUT_MS);
        run_store(TIMEOUT_MS, &event);
        check(seen.was_touched == cases[i].writes && strstr(seen.log, "> EVALSHA prolong"), "%s",
              cases[i].title);
    }
}

int main(void) {
    test_requests_in_a_row();
    test_when_a_replica_was_missed();
    test_objection_is_remembered();
    test_refused_wait();
    test_one_server();
    test_which_renewals_always_write();
    store_close(store);
    return check_done();
}
