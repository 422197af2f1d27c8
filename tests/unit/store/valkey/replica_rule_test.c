/* replica_rule_test.c - when a write counts, for every order of a primary's and the Sentinels'
 * answers. */
#include "store/valkey/replica_rule.h"

#include "base/clock.h"
#include "check.h"

enum { START_MS = 100000, REPLICAS = 2, DEPTH = 9, LEASE_MS = 33000 };

static void test_replicas_in_sync_are_counted(void) {
    static const struct {
        const char *info;
        unsigned count;
        const char *title;
    } cases[] = {{"role:master\r\nconnected_slaves:0\r\n", 0, "a primary alone has none"},
                 {"slave0:ip=a,port=1,state=online,offset=7,lag=0\r\n"
                  "slave1:ip=b,port=1,state=online,offset=9,lag=34,type=replica\r\n",
                  2, "replicas that are online count, also one that has just stalled"},
                 {"slave0:ip=a,port=1,state=online,offset=7,lag=35\r\n", 0,
                  "one that has long stalled does not"},
                 {"slave0:ip=a,port=1,state=wait_bgsave,offset=0,lag=0\r\n", 0,
                  "nor one in a full sync"},
                 {"slave0:ip=a,port=1,state=online,offset=0,lag=0\r\n", 0,
                  "nor one that still loads"},
                 {",state=online,offset=,state=online,offset=5", 0, "nor a damaged line"}};

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        check(replica_count_in_sync(cases[i].info) == cases[i].count, "%s", cases[i].title);
}

static int64_t patience_ms(bool is_grant, int64_t deadline_ms, int64_t expires_ms) {
    const struct replica_write write = {.is_grant = is_grant,
                                        .deadline_ms = clock_after(START_MS, deadline_ms),
                                        .expires_ms = clock_after(START_MS, expires_ms),
                                        .first_ms = START_MS,
                                        .written_ms = START_MS + 1};

    return replica_patience_ends_ms(&write) - START_MS;
}

static void test_patience(void) {
    check(patience_ms(true, 1000, CLOCK_NEVER) == 35000,
          "a grant waits 35 s, whatever its deadline");
    check(patience_ms(false, CLOCK_NEVER, CLOCK_NEVER) == 35000, "so does a reacquire");
    check(patience_ms(false, 3600000, CLOCK_NEVER) == 35000, "and the renewal of a long lease");
    check(patience_ms(false, 33000, CLOCK_NEVER) == 22000, "a renewal keeps a third of its time");
    check(patience_ms(false, CLOCK_NEVER, 9000) == 3000,
          "an extend leaves two thirds of the lease");
}

/* ---- every order of events ---- */

/* A request, and what has really happened to it. The test plays the server and the Sentinels. */
struct world {
    struct replica_write write;
    struct replica_view view;
    int64_t now_ms;
    int64_t lack_ms;       /* when a missing replica last came to light; 0: none has */
    unsigned depth;        /* the steps of all attempts */
    unsigned steps;        /* those of this attempt */
    bool was_asked, waits; /* in this attempt: the Sentinels were asked; WAIT was sent */
};

static struct {
    unsigned long accepted, without_replica;
    unsigned long early, unconfirmed, disputed, too_few, needless, endless, stuck, lingers;
} seen;

static void judge_acceptance(const struct world *w) {
    const struct replica_write *write = &w->write;
    bool is_stalled = write->acknowledged < w->view.in_sync;
    bool is_patient = w->now_ms < replica_patience_ends_ms(write);

    seen.accepted++;
    if (write->min_replicas) {
        seen.too_few += write->acknowledged < write->min_replicas;
        return;
    }
    seen.without_replica += is_stalled;
    seen.early +=
        !w->view.counted_ms || (w->view.in_sync && !w->waits) || (is_stalled && is_patient);
    if (!w->view.has_sentinels || write->acknowledged == REPLICAS)
        return;
    seen.unconfirmed += w->view.check.result == CHECK_FAILED || w->view.check.asked_ms < w->lack_ms;
    seen.unconfirmed += w->view.check.asked_ms < write->written_ms - REPLICA_FRESH_MS;
    seen.disputed += w->view.check.result == CHECK_DISPUTED && is_patient;
}

static void judge_refusal(const struct world *w, enum replica_step step) {
    bool has_all = w->write.acknowledged >= w->view.in_sync;
    bool is_patient = w->now_ms < replica_patience_ends_ms(&w->write);
    bool is_named = !w->view.has_sentinels || w->view.check.result == CHECK_CONFIRMED;

    if (w->write.min_replicas)
        return;
    seen.stuck += is_named && (has_all || !is_patient);
    seen.lingers += w->write.is_ending != (step == REPLICA_GIVE_UP);
}

/* The worlds that have yet to take their next step. */
static struct world pending[DEPTH * 8];
static size_t pending_count;

static void add_world(struct world w) {
    pending[pending_count++] = w;
}

static void add_counts(struct world w) {
    for (unsigned count = 0; count <= REPLICAS; count++) {
        struct world next = w;

        if (!w.view.counted_ms || count < w.view.in_sync)
            next.view.missed_ms = next.lack_ms = w.now_ms;
        next.view.counted_ms = w.now_ms;
        next.view.in_sync = count;
        add_world(next);
    }
}

static void add_acknowledgements(struct world w) {
    unsigned needed = replica_count_needed(&w.write, &w.view);

    seen.needless += !needed;
    w.waits = true;
    w.write.waited_ms = w.now_ms;
    for (unsigned count = 0; count <= needed; count++) {
        struct world next = w;

        next.write.acknowledged = count;
        if (count < needed)
            next.lack_ms = w.now_ms;
        add_world(next);
    }
}

static void add_checks(struct world w) {
    seen.needless += !w.view.has_sentinels || w.write.acknowledged == REPLICAS || w.was_asked;
    w.was_asked = true;
    w.view.check.asked_ms = w.now_ms;
    for (w.view.check.result = CHECK_FAILED; w.view.check.result <= CHECK_CONFIRMED;
         w.view.check.result++)
        add_world(w);
}

/* The next attempt comes soon, or just before or after a patience ends, with or without an INFO. */
static void add_attempts(struct world w) {
    static const int64_t delays_ms[] = {5, LEASE_MS / 3 * 2 - 100, REPLICA_STALL_MS};

    if (!w.write.first_ms)
        w.write.first_ms = w.write.written_ms;
    w.write.waited_ms = w.write.acknowledged = w.steps = 0;
    w.was_asked = w.waits = false;
    w.lack_ms = w.view.missed_ms; /* a stalled replica may have caught up */
    for (size_t i = 0; i < sizeof delays_ms / sizeof *delays_ms; i++) {
        struct world next = w;

        next.write.written_ms = next.now_ms = w.now_ms + delays_ms[i];
        add_world(next);
        if (!i && !w.write.min_replicas)
            add_counts(next);
    }
}

static void take_step(struct world w) {
    enum replica_step step = replica_next_step(&w.write, &w.view, w.now_ms);

    if (step == REPLICA_ACCEPT)
        judge_acceptance(&w);
    if (step == REPLICA_REPEAT || step == REPLICA_GIVE_UP)
        judge_refusal(&w, step);
    seen.endless += ++w.steps > 4;
    w.now_ms += 10;
    if (w.depth++ == DEPTH)
        return;
    if (step == REPLICA_COUNT)
        add_counts(w);
    else if (step == REPLICA_WAIT)
        add_acknowledgements(w);
    else if (step == REPLICA_CONFIRM)
        add_checks(w);
    else if (step == REPLICA_REPEAT)
        add_attempts(w);
}

static void test_every_order(void) {
    for (unsigned bits = 0; bits < 32; bits++) {
        const struct world start = {
            .write = {.is_grant = bits & 1,
                      .is_ending = bits & 2,
                      .min_replicas = bits & 4 ? REPLICAS : 0,
                      .deadline_ms = bits & 1 ? CLOCK_NEVER : START_MS + LEASE_MS,
                      .expires_ms = CLOCK_NEVER,
                      .written_ms = START_MS},
            /* the Sentinels may have confirmed the primary just before the request */
            .view = {.has_sentinels = bits & 8,
                     .known = REPLICAS,
                     .check = {CHECK_CONFIRMED, bits & 16 ? START_MS - 1 : 0}},
            .now_ms = START_MS};

        add_world(start);
        while (pending_count)
            take_step(pending[--pending_count]);
    }
    check(seen.without_replica && seen.accepted > seen.without_replica,
          "some writes count with all replicas, and some without a stalled one");
    check(!seen.early, "none counts without a replica that is in sync before its patience ends");
    check(!seen.unconfirmed,
          "none lacks a replica unless the Sentinels have named the primary since");
    check(!seen.disputed, "while a Sentinel is failing over, such a write waits");
    check(!seen.too_few, "with min-replicas, none ever counts with fewer");
    check(!seen.needless, "there is no WAIT for no replica, and no query without a need");
    check(!seen.endless, "each attempt is decided within four steps");
    check(!seen.stuck, "a replica that is down delays nothing, and a stalled one not for ever");
    check(!seen.lingers, "only a process that is ending gives up, and it never repeats a request");
}

static void test_slow_attempt_is_not_repeated(void) {
    const struct replica_view view = {.counted_ms = START_MS, .in_sync = 1};
    const struct replica_write write = {.deadline_ms = START_MS + 5000,
                                        .expires_ms = CLOCK_NEVER,
                                        .written_ms = START_MS,
                                        .waited_ms = START_MS + 900};

    check(replica_next_step(&write, &view, START_MS + 900) == REPLICA_REPEAT &&
              replica_next_step(&write, &view, START_MS + 1800) == REPLICA_ACCEPT,
          "a renewal is not repeated if two more attempts like this one would miss its deadline");
}

static void test_refused_wait(void) {
    const struct replica_view view = {.refuses_wait = true, .has_sentinels = true, .known = 1};
    const struct replica_write write = {.is_grant = true, .written_ms = START_MS};

    check(replica_next_step(&write, &view, START_MS) == REPLICA_ACCEPT,
          "if WAIT is refused, a write counts at once");
}

static void test_result_outlasts_a_failover(void) {
    struct replica_write write = {.is_result = true,
                                  .deadline_ms = START_MS + 40000,
                                  .expires_ms = CLOCK_NEVER,
                                  .written_ms = START_MS};

    check(replica_patience_ends_ms(&write) == START_MS + REPLICA_STALL_MS,
          "with the default TTL, a result waits as long as a grant");
    write.deadline_ms = START_MS + 6000;
    check(replica_patience_ends_ms(&write) == START_MS + 4000, "and never less than a renewal");
}

static void test_new_replica_hides_no_failover(void) {
    const struct replica_view view = {.counted_ms = START_MS,
                                      .in_sync = 2,
                                      .has_sentinels = true,
                                      .is_failing_over = true,
                                      .known = 2};
    const struct replica_write write = {.is_grant = true,
                                        .written_ms = START_MS,
                                        .waited_ms = START_MS,
                                        .acknowledged = 2};

    check(replica_next_step(&write, &view, START_MS) == REPLICA_CONFIRM,
          "the Sentinels are asked during a failover, even if enough replicas have the write");
}

static void test_late_answer_without_replicas(void) {
    const struct replica_view view = {.counted_ms = START_MS};
    struct replica_write write = {.is_grant = true,
                                  .deadline_ms = CLOCK_NEVER,
                                  .written_ms = START_MS};

    check(replica_next_step(&write, &view, START_MS + 100) == REPLICA_ACCEPT,
          "a prompt answer of a cluster's primary without replicas counts");
    check(replica_next_step(&write, &view, START_MS + 1000) == REPLICA_REPEAT,
          "a late one does not, because the primary may have been replaced meanwhile");
    write.first_ms = START_MS - 1000;
    check(replica_next_step(&write, &view, START_MS + 1000) == REPLICA_ACCEPT,
          "but a slow server is asked only once more");
}

int main(void) {
    test_replicas_in_sync_are_counted();
    test_patience();
    test_every_order();
    test_slow_attempt_is_not_repeated();
    test_refused_wait();
    test_result_outlasts_a_failover();
    test_new_replica_hides_no_failover();
    test_late_answer_without_replicas();
    return check_done();
}
