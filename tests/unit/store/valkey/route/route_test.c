/* route_test.c - requests while a cluster or the Sentinels change the node that has the lock. */
#include "check.h"
#include "store/valkey/fake_servers.h"

#define TWO_NODES "valkey+cluster://127.0.0.1:7000,127.0.0.1:7001"
#define NAMELESS  "-MOVED 1 ?:7001"

static const struct request acquire = {.kind = REQ_ACQUIRE, .ttl_ms = HOUR_MS},
                            waiter = {.kind = REQ_ACQUIRE,
                                      .ttl_ms = HOUR_MS,
                                      .retry.patient = true};
static struct store_event event;

static struct node *node_of(const struct store_lock *lock) {
    return ((const struct valkey_lock *)lock)->to.node;
}

static bool has_grace(const struct node *node) {
    return node_outage_grace_left_ms(node) > 0;
}

static void test_redirection_without_a_host(void) {
    static const struct {
        const char *title, *url;
        bool was_answered;
        int ms;
    } cases[] = {{"a redirection to no host is retried for 2 s", CLUSTER, false, 2000},
                 {"for 30 s if the lock was reached before", CLUSTER, true, 30000},
                 {"not at all outside a cluster", SERVER, false, 0},
                 {"even if the lock was reached before", SERVER, true, 0}};

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct store_lock *lock =
            open_lock(cases[i].url, &(struct servers){.lag_ms = {GONE, GONE}});

        if (cases[i].was_answered)
            succeeds(lock, acquire);
        servers.script = NAMELESS;
        begin(lock, waiter, HOUR_MS);
        check(run_store(cases[i].ms + 1000, &event) && elapsed_ms() >= cases[i].ms &&
                  event.outcome == FAILED && event.why.status == EXIT_CONFIG,
              "%s", cases[i].title);
    }
}

static void test_which_failures_are_an_outage(void) {
    static const struct {
        const char *title;
        enum attempt_end first, second;
        bool is_outage;
    } cases[] = {{"no connection is an outage", ATTEMPT_NOT_SENT, ATTEMPT_UNACKED, true},
                 {"so are two lost replies", ATTEMPT_DISCONNECTED, ATTEMPT_TIMED_OUT, true},
                 {"one is not", ATTEMPT_UNAVAILABLE, ATTEMPT_DISCONNECTED, false},
                 {"nor are missing replicas after it", ATTEMPT_TIMED_OUT, ATTEMPT_UNACKED, false}};

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct node *node = node_of(open_lock(SERVER, NULL));

        node_record_outage(node, cases[i].first);
        node_record_outage(node, cases[i].second);
        check(has_grace(node) == cases[i].is_outage, "%s", cases[i].title);
    }
}

static void test_grace_in_a_cluster(void) {
    struct store_lock *lock = open_lock(TWO_NODES, &(struct servers){.down = 7000});
    struct node *first = node_of(lock);

    check(succeeds(lock, acquire) && node_of(lock) != first && !has_grace(node_of(lock)),
          "a host of the URL that is down causes no grace at the next");
    lock = open_lock(TWO_NODES, &(struct servers){.down = 7000});
    first = node_of(lock);
    node_record_outage(first, ATTEMPT_NOT_SENT);
    check(succeeds(lock, acquire) && has_grace(node_of(lock)) && !has_grace(first),
          "the grace after an outage goes to the node that takes the lock over");
    lock = open_lock(CLUSTER, &(struct servers){.script = "-CLUSTERDOWN now", .until_ms = 100});
    check(succeeds(lock, waiter) && has_grace(node_of(lock)),
          "a cluster that was down gets the grace");
    lock = open_lock(SERVER, NULL);
    succeeds(lock, acquire);
    servers = (struct servers){.script = "-CLUSTERDOWN now", .until_ms = 100};
    check(succeeds(lock, waiter) && !has_grace(node_of(lock)), "one server that says so does not");
}

static void test_grace_behind_sentinels(void) {
    struct store_lock *lock = open_lock(SENTINELS, NULL);
    struct node *node = node_of(lock);

    check(succeeds(lock, acquire) && !has_grace(node), "the first primary gets no grace");
    for (int i = 0; i < 3; i++)
        servers.sentinels[i].epoch = 1;
    route_confirm_primary(&((struct valkey_lock *)lock)->to);
    run_store(100, &event);
    check(has_grace(node), "its successor does");
    run_store(GRACE_MS, &event);
    check(!has_grace(node), "until the restart grace is over");
    node_record_outage(node, ATTEMPT_NOT_SENT);
    node_record_failover(node);
    run_store(2 * GRACE_MS, &event);
    check(has_grace(node), "after an outage, that begins only with the first answer");
}

static void test_refused_slot_map(void) {
    static const struct {
        const char *title, *slots, *script;
        bool stays;
    } cases[] = {{"a node that is loading is left for one that can name the others", "-LOADING now",
                  "-NOPERM no", false},
                 {"not one that has run a script", "-LOADING now", NULL, true},
                 {"nor one that always refuses CLUSTER SLOTS", "-NOPERM no", "-NOPERM no", true},
                 {"nor one that answers it", "*0", "-NOPERM no", true}};

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct store_lock *lock = open_lock(CLUSTER, &(struct servers){.slots = cases[i].slots,
                                                                       .script = cases[i].script});
        const struct node *node = node_of(lock);

        succeeds(lock, acquire);
        run_store(100, &event);
        check(cases[i].stays ? wire_is_open(node->wire)
                             : strstr(node->ended.why.text, "LOADING") != NULL,
              "%s", cases[i].title);
    }
}

int main(void) {
    test_redirection_without_a_host();
    test_which_failures_are_an_outage();
    test_grace_in_a_cluster();
    test_grace_behind_sentinels();
    test_refused_slot_map();
    store_close(store);
    return check_done();
}
