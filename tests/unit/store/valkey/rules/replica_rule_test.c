/* replica_rule_test.c - when a write counts, for every order of a primary's and the Sentinels'
 * answers. */
#include "store/valkey/rules/replica_rule.h"

#include "base/clock.h"
#include "check.h"

enum { START_MS = 100000, REPLICAS = 2, DEPTH = 9, LEASE_MS = 33000 };

static void test_replicas_in_sync_are_counted(void) {
    static const struct {
        const char *info;
        unsigned count;
        const char *title;
    } cases[] = {{"role:master\r\nconnected_slaves:0\r\n", 0, "a primary alone has none"},
                 {"\nslave0:ip=a,port=1,state=online,offset=7,lag=0\r\n"
                  "slave1:ip=b,port=1,state=online,offset=9,lag=34,type=replica\r\n",
                  2, "replicas that are online count, also one that has just stalled"},
                 {"\nslave0:ip=a,port=1,state=online,offset=7,lag=35\r\n", 0,
                  "one that has long stalled does not"},
                 {"\nslave0:ip=a,port=1,state=wait_bgsave,offset=0,lag=0\r\n", 0,
                  "nor one in a full sync"},
                 {"\nslave0:ip=a,port=1,state=online,offset=0,lag=0\r\n", 0,
                  "nor one that still loads"},
                 {"\nslave0:ip=a,port=1,state=send_bulk,offset=7,lag=0\r\n", 0,
                  "even if that has an offset"},
                 {"\nslave0:ip=a,port=1,offset=7,lag=900\r\n", 1,
                  "one of Kvrocks counts, however many writes it lacks"},
                 {"\nslave0:ip=a,port=1,state=online,lag=0\r\nslave1:x,offset=7", 0,
                  "one without an offset or a lag does not"},
                 {"role:slave\r\nslave0:ip=a,port=1,state=online,offset=7,lag=0\r\n", 0,
                  "nor the replica of a replica"}};
    struct replication info = replica_parse_info("\nslave0:a,state=online,offset=8,lag=0\r\n"
                                                 "slave1:b,state=online,offset=3,lag=35\r\n"
                                                 "slave2:c,state=online,offset=7,lag=0\r\n"
                                                 "master_repl_offset:9\r\n");

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        check(replica_parse_info(cases[i].info).in_sync == cases[i].count, "%s", cases[i].title);
    check(info.primary_offset == 9 && info.fastest_offset == 8 && info.slowest_offset == 7,
          "the offsets are those of the primary and of the replicas in sync");
}

static int64_t patience_ms(int64_t deadline_ms, int64_t expires_ms) {
    const struct replica_write write = {.writes_once = true,
                                        .deadline_ms = clock_after(START_MS, deadline_ms),
                                        .expires_ms = clock_after(START_MS, expires_ms),
                                        .stalled_since_ms = START_MS,
                                        .written_ms = START_MS + 1};

    return replica_patience_ends_ms(&write) - START_MS;
}

static void test_patience(void) {
    check(patience_ms(CLOCK_NEVER, CLOCK_NEVER) == 35000, "a reacquire waits 35 s");
    check(patience_ms(3600000, CLOCK_NEVER) == 35000, "and the renewal of a long lease");
    check(patience_ms(33000, CLOCK_NEVER) == 22000, "a renewal keeps a third of its time");
    check(patience_ms(CLOCK_NEVER, 9000) == 3000, "an extend leaves two thirds of the lease");
}

/* ---- every order of events ---- */

/* A request, and what has really happened to it. The test plays the server and the Sentinels. */
struct world {
    struct replica_write write;
    struct replica_view view;
    int64_t now_ms;
    int64_t lack_ms;  /* when a missing replica last came to light; 0: none has */
    unsigned depth;   /* the moves of all attempts */
    unsigned moves;   /* those of this attempt */
    unsigned watched; /* how many replicas were in sync when this attempt began to watch them */
    bool was_asked, waits; /* in this attempt: the Sentinels were asked; WAIT was sent */
};

static struct {
    unsigned long accepted, without_replica, watched, vouched_for, outdated;
    unsigned long early, unconfirmed, disputed, too_few, needless, endless, stuck, lingers;
} seen;

static unsigned count_copies(const struct world *w) {
    if (w->write.offset && w->view.info.slowest_offset)
        return w->view.info.in_sync;
    return w->write.offset && w->view.info.fastest_offset ? 1 : w->write.acknowledged;
}

static void judge_acceptance(const struct world *w) {
    const struct replica_write *write = &w->write;
    unsigned have = count_copies(w);
    bool is_stalled = have < w->view.info.in_sync;
    bool is_patient = w->now_ms < replica_patience_ends_ms(write);
    bool is_vouched_for = w->view.has_sentinels && have && write->stalled_since_ms &&
                          w->view.check.asked_ms >= write->stalled_since_ms + SENTINEL_NOTICE_MS;

    seen.accepted++;
    if (write->min_replicas) {
        seen.too_few += write->acknowledged < write->min_replicas;
        return;
    }
    seen.without_replica += is_stalled;
    seen.early += !w->view.counted_ms || (w->view.info.in_sync && !w->waits) ||
                  (is_stalled && is_patient && !is_vouched_for);
    seen.vouched_for += is_stalled && is_patient;
    seen.watched += write->watched_ms && !is_stalled;
    seen.outdated += write->watched_ms &&
                     ((is_stalled && !w->view.has_sentinels) || w->view.info.in_sync < w->watched);
    if (!w->view.has_sentinels || have == REPLICAS)
        return;
    seen.unconfirmed += w->view.check.result == CHECK_FAILED || w->view.check.asked_ms < w->lack_ms;
    seen.unconfirmed += w->view.check.asked_ms < write->written_ms - REPLICA_FRESH_MS;
    seen.disputed += w->view.check.result == CHECK_DISPUTED && is_patient;
}

static void judge_refusal(const struct world *w, enum replica_move move) {
    bool has_all = w->write.acknowledged >= w->view.info.in_sync;
    bool is_patient = w->now_ms < replica_patience_ends_ms(&w->write);
    bool is_named = !w->view.has_sentinels || w->view.check.result == CHECK_CONFIRMED;

    if (w->write.min_replicas || w->write.watched_ms)
        return;
    seen.stuck += is_named && (has_all || !is_patient);
    seen.lingers += w->write.is_ending != (move == REPLICA_GIVE_UP);
}

/* The worlds that have yet to make their next move. */
static struct world pending[DEPTH * 32];
static size_t pending_count;

static void add_world(struct world w) {
    pending[pending_count++] = w;
}

static void add_counts(struct world w) {
    for (unsigned count = 0; count <= REPLICAS; count++) {
        struct world next = w;

        if (!w.view.counted_ms || count < w.view.info.in_sync)
            next.view.missed_ms = next.lack_ms = w.now_ms;
        next.view.counted_ms = w.now_ms;
        next.view.info.in_sync = count;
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
    seen.needless += !w.view.has_sentinels || count_copies(&w) == REPLICAS || w.was_asked;
    w.was_asked = true;
    w.view.check.asked_ms = w.now_ms;
    for (w.view.check.result = CHECK_FAILED; w.view.check.result <= CHECK_CONFIRMED;
         w.view.check.result++)
        add_world(w);
}

/* The next INFO shows that none, one or all of the replicas have caught up. One may be gone. */
static void add_offsets(struct world w) {
    static const int64_t delays_ms[] = {10, SENTINEL_NOTICE_MS, REPLICA_STALL_MS};

    if (!w.write.stalled_since_ms)
        w.write.stalled_since_ms = w.write.written_ms;
    if (!w.write.watched_ms)
        w.watched = w.view.info.in_sync;
    w.write.watched_ms = w.now_ms;
    w.write.offset = 1;
    w.moves--;
    for (unsigned i = 0; i < 3 * 3 * 2; i++) {
        struct world next = w;

        next.view.counted_ms = next.now_ms += delays_ms[i % 3];
        next.view.info.fastest_offset = i / 3 % 3 > 0;
        next.view.info.slowest_offset = i / 3 % 3 > 1;
        if (i / 9) {
            next.view.info.in_sync--;
            next.view.missed_ms = next.lack_ms = next.now_ms;
        }
        add_world(next);
    }
}

/* The next attempt comes soon, or just before or after a patience ends, with or without an INFO. */
static void add_attempts(struct world w) {
    static const int64_t delays_ms[] = {5, LEASE_MS / 3 * 2 - 100, REPLICA_STALL_MS};

    if (!w.write.stalled_since_ms)
        w.write.stalled_since_ms = w.write.written_ms;
    w.write.waited_ms = w.write.acknowledged = w.moves = 0;
    w.was_asked = w.waits = false;
    w.write.offset = w.write.watched_ms = 0;
    w.view.info.fastest_offset = w.view.info.slowest_offset = 0;
    w.lack_ms = w.view.missed_ms; /* a stalled replica may have caught up */
    for (size_t i = 0; i < sizeof delays_ms / sizeof *delays_ms; i++) {
        struct world next = w;

        next.write.written_ms = next.now_ms = w.now_ms + delays_ms[i];
        add_world(next);
        if (!i && !w.write.min_replicas)
            add_counts(next);
    }
}

static void make_move(struct world w) {
    enum replica_move move = replica_next_move(&w.write, &w.view, w.now_ms);

    if (move == REPLICA_ACCEPT)
        judge_acceptance(&w);
    if (move == REPLICA_REPEAT || move == REPLICA_GIVE_UP)
        judge_refusal(&w, move);
    seen.endless += ++w.moves > 4;
    w.now_ms += 10;
    if (w.depth++ == DEPTH)
        return;
    if (move == REPLICA_COUNT)
        add_counts(w);
    else if (move == REPLICA_WAIT)
        add_acknowledgements(w);
    else if (move == REPLICA_WATCH)
        add_offsets(w);
    else if (move == REPLICA_CONFIRM)
        add_checks(w);
    else if (move == REPLICA_REPEAT)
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
            make_move(pending[--pending_count]);
    }
    check(seen.without_replica && seen.accepted > seen.without_replica,
          "some writes count with all replicas, and some without a stalled one");
    check(!seen.early, "none counts without a replica that is in sync before its patience ends");
    check(seen.watched && !seen.outdated,
          "an old write counts if all replicas have caught up, and never because one is gone");
    check(seen.vouched_for, "behind Sentinels, one replica and their word are enough after 2 s");
    check(!seen.unconfirmed,
          "none lacks a replica unless the Sentinels have named the primary since");
    check(!seen.disputed, "while a Sentinel is failing over, such a write waits");
    check(!seen.too_few, "with min-replicas, none ever counts with fewer");
    check(!seen.needless, "there is no WAIT for no replica, and no query without a need");
    check(!seen.endless, "each attempt is decided within four moves");
    check(!seen.stuck, "a replica that is down delays nothing, and a stalled one not for ever");
    check(!seen.lingers, "only a process that is ending gives up, and it never repeats a request");
}

static void test_slow_attempt_is_not_repeated(void) {
    const struct replica_view view = {.counted_ms = START_MS, .info.in_sync = 1};
    const struct replica_write write = {.deadline_ms = START_MS + 5000,
                                        .expires_ms = CLOCK_NEVER,
                                        .written_ms = START_MS,
                                        .waited_ms = START_MS + 900};

    check(replica_next_move(&write, &view, START_MS + 900) == REPLICA_WATCH &&
              replica_next_move(&write, &view, START_MS + 1800) == REPLICA_ACCEPT,
          "a renewal is not repeated if two more attempts like this one would miss its deadline");
}

/* Of two replicas, one has stalled. */
static void test_copies_behind_sentinels(void) {
    const int64_t now_ms = START_MS + SENTINEL_NOTICE_MS;
    struct replica_view view = {.has_sentinels = true,
                                .counted_ms = START_MS,
                                .info = {.in_sync = 2, .fastest_offset = 8, .slowest_offset = 1}};
    struct replica_write write = {.is_grant = true,
                                  .deadline_ms = CLOCK_NEVER,
                                  .expires_ms = CLOCK_NEVER,
                                  .written_ms = START_MS,
                                  .waited_ms = START_MS,
                                  .offset = 9};

    check(replica_next_move(&write, &view, now_ms) == REPLICA_WATCH,
          "the Sentinels cannot confirm a grant that no replica has");
    view.info.fastest_offset = 9;
    check(replica_next_move(&write, &view, now_ms) == REPLICA_CONFIRM,
          "they are asked once the other replica has its offset");
    view.info.fastest_offset = 8;
    write.acknowledged = 1;
    check(replica_next_move(&write, &view, now_ms) == REPLICA_CONFIRM, "or has acknowledged it");
}

static void test_lagging_replica(void) {
    struct replica_view view = {
        .counted_ms = START_MS,
        .info = {.in_sync = 1, .primary_offset = 9, .slowest_offset = 8, .fastest_offset = 8}};
    struct replica_write write = {.is_grant = true,
                                  .deadline_ms = CLOCK_NEVER,
                                  .expires_ms = START_MS + 9000,
                                  .written_ms = START_MS,
                                  .stalled_since_ms = START_MS,
                                  .waited_ms = START_MS + 1000,
                                  .watched_ms = START_MS + 1000,
                                  .offset = 9};

    check(replica_next_move(&write, &view, START_MS + 2999) == REPLICA_WATCH,
          "a replica that lacks one byte of the write is watched");
    check(replica_next_move(&write, &view, START_MS + 3000) == REPLICA_REPEAT,
          "but a lease that is due for its renewal is written again");
    write.is_ending = true;
    write.watched_ms = 0;
    check(replica_next_move(&write, &view, START_MS + 1000) == REPLICA_GIVE_UP,
          "a process that is ending neither waits, nor takes the grant without the replica");
    view.info.slowest_offset = 9;
    check(replica_next_move(&write, &view, START_MS + 1500) == REPLICA_ACCEPT,
          "the write counts as soon as the replica has its offset");
}

static void test_refused_wait(void) {
    const struct replica_view view = {.refuses_wait = true, .has_sentinels = true, .known = 1};
    const struct replica_write write = {.written_ms = START_MS};

    check(replica_next_move(&write, &view, START_MS) == REPLICA_ACCEPT,
          "if WAIT is refused, a write counts at once");
}

static void test_new_replica_hides_no_failover(void) {
    const struct replica_view view = {.counted_ms = START_MS,
                                      .info.in_sync = 2,
                                      .has_sentinels = true,
                                      .is_failing_over = true,
                                      .known = 2};
    const struct replica_write write = {.written_ms = START_MS,
                                        .waited_ms = START_MS,
                                        .acknowledged = 2};

    check(replica_next_move(&write, &view, START_MS) == REPLICA_CONFIRM,
          "the Sentinels are asked during a failover, even if enough replicas have the write");
}

static void test_late_answer_without_replicas(void) {
    const struct replica_view view = {.counted_ms = START_MS};
    struct replica_write write = {.deadline_ms = CLOCK_NEVER, .written_ms = START_MS};

    check(replica_next_move(&write, &view, START_MS + 100) == REPLICA_ACCEPT,
          "a prompt answer of a cluster's primary without replicas counts");
    check(replica_next_move(&write, &view, START_MS + 1000) == REPLICA_REPEAT,
          "a late one does not, because the primary may have been replaced meanwhile");
    write.is_grant = write.is_ending = true;
    check(replica_next_move(&write, &view, START_MS + 1000) == REPLICA_REPEAT,
          "a process that is ending asks again too, instead of giving up its acquire");
    write.stalled_since_ms = START_MS - 1000;
    check(replica_next_move(&write, &view, START_MS + 1000) == REPLICA_ACCEPT,
          "but a slow server is asked only once more");
}

#define AT(ms)        (START_MS + (ms))
#define WAITED        .waited_ms = AT(100)
#define STALLED       .waited_ms = AT(1000), .stalled_since_ms = AT(0), .watched_ms = AT(1000)
#define COUNTED(n)    .counted_ms = AT(0), .info.in_sync = (n)
#define CONFIRMED(ms) .has_sentinels = true, .known = 2, .check = {CHECK_CONFIRMED, AT(ms)}

/* Each write was made at AT(0). */
static const struct {
    const char *title;
    struct replica_write write;
    struct replica_view view;
    struct {
        int ms;
        enum replica_move move;
    } at;
} decisions[] = {
    {"a count from 2 s before the write is used",
     {.is_grant = true},
     {.counted_ms = AT(-2000)},
     {10, REPLICA_ACCEPT}},
    {"an older one is not", {.is_grant = true}, {.counted_ms = AT(-2001)}, {10, REPLICA_COUNT}},
    {"an acknowledgement counts although a replica lacks later writes",
     {WAITED, .acknowledged = 2, .offset = 9},
     {.counted_ms = AT(0),
      .info = {.in_sync = 2, .primary_offset = 9, .slowest_offset = 8, .fastest_offset = 9}},
     {100, REPLICA_ACCEPT}},
    {"a process that is ending renews without a stalled replica",
     {WAITED, .is_ending = true},
     {COUNTED(1)},
     {100, REPLICA_ACCEPT}},
    {"a renewal that has begun to watch goes on until its patience ends",
     {STALLED, .deadline_ms = AT(9000)},
     {COUNTED(1)},
     {5999, REPLICA_WATCH}},
    {"and then makes a last attempt",
     {STALLED, .deadline_ms = AT(9000)},
     {COUNTED(1)},
     {6000, REPLICA_REPEAT}},
    {"a late answer counts if a replica has it",
     {WAITED, .acknowledged = 1},
     {COUNTED(1)},
     {1000, REPLICA_ACCEPT}},
    {"or if there are Sentinels",
     {.is_grant = true},
     {COUNTED(0), .has_sentinels = true},
     {1000, REPLICA_ACCEPT}},
    {"or if no time is left for another attempt",
     {.deadline_ms = AT(2000)},
     {COUNTED(0)},
     {1000, REPLICA_ACCEPT}},
    {"for a replica that is down, the Sentinels' word of a second before counts",
     {WAITED, .acknowledged = 1},
     {COUNTED(1), CONFIRMED(-1000)},
     {100, REPLICA_ACCEPT}},
    {"no older one",
     {WAITED, .acknowledged = 1},
     {COUNTED(1), CONFIRMED(-1001)},
     {100, REPLICA_CONFIRM}},
    {"nor one from before the replica was missed",
     {WAITED, .acknowledged = 1},
     {COUNTED(1), CONFIRMED(5), .missed_ms = AT(10)},
     {100, REPLICA_CONFIRM}},
    {"for a stalled one, they must have had 2 s to notice a partition",
     {STALLED, .acknowledged = 1},
     {COUNTED(2), CONFIRMED(1999)},
     {2100, REPLICA_CONFIRM}},
    {"then their word counts",
     {STALLED, .acknowledged = 1},
     {COUNTED(2), CONFIRMED(2000)},
     {2100, REPLICA_ACCEPT}},
    {"a request without that time needs their word from after its WAIT",
     {WAITED, .is_ending = true},
     {COUNTED(2), CONFIRMED(99)},
     {200, REPLICA_CONFIRM}},
    {"and no more",
     {WAITED, .is_ending = true},
     {COUNTED(2), CONFIRMED(100)},
     {200, REPLICA_ACCEPT}}};

static void test_decisions(void) {
    for (size_t i = 0; i < sizeof decisions / sizeof *decisions; i++) {
        struct replica_write write = decisions[i].write;

        write.written_ms = AT(0);
        write.expires_ms = CLOCK_NEVER;
        write.deadline_ms = write.deadline_ms ? write.deadline_ms : CLOCK_NEVER;
        check(replica_next_move(&write, &decisions[i].view, AT(decisions[i].at.ms)) ==
                  decisions[i].at.move,
              "%s", decisions[i].title);
    }
}

int main(void) {
    test_replicas_in_sync_are_counted();
    test_patience();
    test_every_order();
    test_slow_attempt_is_not_repeated();
    test_lagging_replica();
    test_copies_behind_sentinels();
    test_refused_wait();
    test_new_replica_hides_no_failover();
    test_late_answer_without_replicas();
    test_decisions();
    return check_done();
}
