/* reboot_test.c - which grants outlast a reboot, and with how much time. The test sets both clocks
 * and the store's boot id. */
#include "store/local/local.h"

#include <time.h>

#include "store/local/grant.h"

#define HOUR        ((int64_t)3600000)
#define PAUSE_TOKEN "vl1:0:0:2147483647:host:"

static int64_t boot_clock_ms = 100 * HOUR, wall_clock_ms = 500000 * HOUR;
static struct local local;
static struct local_store *store;
static char directory[256];

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's are reserved */
int clock_gettime(clockid_t id, struct timespec *now) {
    int64_t ms = id == CLOCK_REALTIME ? wall_clock_ms : boot_clock_ms;

    *now = (struct timespec){.tv_sec = (time_t)(ms / 1000), .tv_nsec = (long)(ms % 1000 * 1000000)};
    return 0;
}

/* The test does not wait for the disk. */
/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int fsync(int fd) {
    return fd < 0 ? -1 : 0;
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int fdatasync(int fd) {
    return fsync(fd);
}

static void pass_hours(int hours) {
    boot_clock_ms += hours * HOUR;
    wall_clock_ms += hours * HOUR;
}

/* Ends all holders, and begins a new boot. It is then `hours` later, and the uptime is `up_ms`. */
static void reboot(int hours, int64_t up_ms) {
    static unsigned boots;

    if (local.store)
        local_close(&local);
    if (local_open(&local, directory) != DONE)
        exit(2);
    store = (struct local_store *)(void *)local.store;
    store->clock.offset_ns = 0;
    store->here = (struct record_host){.machine = "ours"};
    snprintf(store->here.boot, sizeof store->here.boot, "%036u", ++boots);
    boot_clock_ms = up_ms;
    wall_clock_ms += hours * HOUR;
}

/* Acquires the lock, by default for 5 hours. */
static enum outcome acquire(const char *key, const char *token, struct request request) {
    request.kind = REQ_ACQUIRE;
    request.token = token;
    request.ttl_ms = request.ttl_ms ? request.ttl_ms : 5 * HOUR;
    return local_send(&local, key, request, *token);
}

static enum outcome take(const char *key, const char *token, unsigned limit) {
    return acquire(key, token, (struct request){.limit = limit});
}

static bool has_hours(const char *key, int hours) {
    return local_ask(&local, REQ_PEEK, key, NULL, 0, 0) == DONE &&
           local.answer.ttl_ms == hours * HOUR;
}

static bool is_of_earlier_boot(const char *key) {
    return take(key, "stranger", 1) == HELD && local.answer.grant.is_of_earlier_boot;
}

/* Returns how often the lock's record has been written. */
static uint64_t count_writes(const char *key) {
    int fd = openat(store->dir.fd, key, O_RDONLY | O_CLOEXEC);
    struct record record;

    if (record_read(fd, &record) != RECORD_GOOD)
        exit(2);
    close(fd);
    return record.sequence;
}

static void test_carried_time(void) {
    static const int64_t rows[][3] = {/* a stored time, the shift, the result */
                                      {500, -200, 300}, {500, 200, 700},
                                      {500, -500, 1},   {500, -900, 1},
                                      {0, 200, 0},      {INT64_MAX - 1, 200, INT64_MAX - 1}};

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check(local_carried_time(&(struct local_carry){.shift_ms = rows[i][1]}, rows[i][0]) ==
                  rows[i][2],
              "the time %lld, shifted by %lld, is %lld", (long long)rows[i][0],
              (long long)rows[i][1], (long long)rows[i][2]);
}

/* Each record was stamped 3 hours ago, at an uptime of 50 hours. The uptime is now 2 hours. */
static void test_carried_record(void) {
    static const struct {
        const char *what, *token, *machine, *our_machine;
        int expires, carried_expires; /* in hours; -1: the record stays as it is */
    } rows[] = {
        {"a lease with time left", "alice", "ours", "ours", 55, 4},
        {"a lease without expiry", "alice", "ours", "ours", 0, 0},
        {"a lease that ends just now", "alice", "ours", "ours", 53, -1},
        {"a released lease", "", "ours", "ours", 55, -1},
        {"the lease of another machine", "alice", "theirs", "ours", 55, -1},
        {"a lease without a machine id", "alice", "host:a", "ours", 55, 4},
        {"a lease that is read without a machine id", "alice", "theirs", "host:a", 55, 4},
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct record record = {.expires_ms = rows[i].expires * HOUR, .host.boot = "earlier"};
        bool is_carried = rows[i].carried_expires >= 0;
        struct local_carry carry;

        reboot(0, 2 * HOUR);
        stpcpy(store->here.machine, rows[i].our_machine);
        stpcpy(record.host.machine, rows[i].machine);
        stpcpy(record.token, rows[i].token);
        stamp_add(&record,
                  &(struct stamp){.wall_ms = wall_clock_ms - 3 * HOUR, .host_ms = 50 * HOUR});
        carry = local_carry_record(store, &record);
        check(carry.has_stamp == is_carried && carry.has_rebooted == is_carried &&
                  carry.shift_ms == (is_carried ? -51 * HOUR : 0) &&
                  record.expires_ms ==
                      (is_carried ? rows[i].carried_expires : rows[i].expires) * HOUR &&
                  strcmp(record.host.boot, is_carried ? store->here.boot : "earlier") == 0,
              "%s is %s", rows[i].what, is_carried ? "carried over" : "left as it is");
    }
}

static void test_need_of_stamp(void) {
    static struct shares runs = {.count = 2, .rows = {{.alive = true}, {.bell = "1"}}};
    static const struct {
        const char *what;
        bool needs_stamp;
        struct local_txn txn;
    } rows[] = {
        {"a lease", true, {.held = true}},
        {"a free lock", false, {.held = false}},
        {"a run", false, {.held = true, .record.alive = true}},
        {"an unconfirmed hand-off", false, {.held = true, .record.claims = 1}},
        {"a lease with a step",
         true,
         {.held = true, .record.alive = true, .outlives_process = true}},
        {"a run during a pause", true, {.held = true, .record.alive = true, .under.ends_ms = 1}},
        {"a lease of another boot", false, {.held = true, .record.host.boot = "other"}},
        {"a group of a run and a hand-off", false, {.held = true, .group = &runs}},
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct local_txn txn = rows[i].txn;

        txn.store = store;
        if (!*txn.record.host.boot)
            txn.record.host = store->here;
        check(local_outlasts_reboot(&txn) == rows[i].needs_stamp &&
                  local_stamp_is_outdated(&txn) == rows[i].needs_stamp,
              "%s needs %s stamp", rows[i].what, rows[i].needs_stamp ? "a" : "no");
    }
}

static void test_kinds_of_grant(void) {
    static const struct armed_pause armed = {.ms = 10 * HOUR, .token = PAUSE_TOKEN};
    static const struct {
        const char *key;
        struct request request;
        int hours; /* what is left an hour later, after a reboot */
    } rows[] = {
        {"lease", {.limit = 1}, 4},
        {"run", {.alive = true}, 0},
        {"run-with-hold-for", {.alive = true, .job.keeps_lease = true}, 4},
        {"share", {.limit = 2}, 4},
        {"shared-run", {.limit = 2, .alive = true}, 0},
        {"shared-run-with-hold-for", {.limit = 2, .alive = true, .job.keeps_lease = true}, 4},
        {"armed-lease", {.job.unless = &armed}, 4},
        {"armed-run", {.alive = true, .job.unless = &armed}, 14},
        {"armed-lease-that-expires", {.ttl_ms = HOUR, .job.unless = &armed}, 10},
    };

    reboot(0, 100 * HOUR);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        acquire(rows[i].key, "earlier", (struct request){.ttl_ms = HOUR});
        pass_hours(1);
    }
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        acquire(rows[i].key, "alice", rows[i].request);
    reboot(1, 60000);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check(has_hours(rows[i].key, rows[i].hours), "after a reboot, '%s' has %d hours left",
              rows[i].key, rows[i].hours);
}

static void test_rewriting(void) {
    uint64_t writes;

    reboot(0, 100 * HOUR);
    take("w", "alice", 1);
    writes = count_writes("w");
    pass_hours(1);
    wall_clock_ms += 999;
    check(!is_of_earlier_boot("w") && count_writes("w") == writes,
          "a stamp is not rewritten while the clocks agree to a second");
    wall_clock_ms -= 2 * HOUR;
    check(has_hours("w", 4) && count_writes("w") == writes,
          "after the wall clock is set, a peek changes nothing");
    check(!is_of_earlier_boot("w") && count_writes("w") == writes + 1,
          "but a refused acquire rewrites the stamp");
    reboot(1, 102 * HOUR);
    check(is_of_earlier_boot("w") && count_writes("w") == writes + 2 && has_hours("w", 3),
          "and so it does after a reboot, even if the boot clock seems to have gone on");
    pass_hours(1);
    check(is_of_earlier_boot("w") && count_writes("w") == writes + 2 && has_hours("w", 2),
          "a carried lease is written only once");
    wall_clock_ms += HOUR;
    check(is_of_earlier_boot("w") && count_writes("w") == writes + 3 && has_hours("w", 1),
          "it follows a wall clock that is set forward, and is then written again");
    check(local_ask(&local, REQ_PEEK, "w", "alice", NOBODYS, 0) == DONE &&
              !local.answer.grant.is_of_earlier_boot,
          "only a refusal says that the lease is of an earlier boot");
    local_ask(&local, REQ_RENEW, "w", "alice", NOBODYS, 1000);
    wall_clock_ms += 9 * HOUR;
    check(!is_of_earlier_boot("w") && has_hours("w", 1),
          "once its holder has relied on it, even without a change, the wall clock cannot end it");
}

static void test_clock_that_is_behind(void) {
    const struct request skipped = {.job.skips = true};

    reboot(0, 100 * HOUR);
    take("behind", "alice", 1);
    reboot(-1000, HOUR);
    acquire("behind", "bob", skipped);
    pass_hours(1);
    acquire("behind", "carol", skipped);
    check(has_hours("behind", 3), "with an unset clock, a lease loses only the uptime");
    wall_clock_ms += 1003 * HOUR;
    check(has_hours("behind", 1), "once the clock is set, the lease has its true end again");
}

static void test_groups(void) {
    reboot(0, 100 * HOUR);
    acquire("g", "alice", (struct request){.limit = 9, .ttl_ms = 9 * HOUR});
    acquire("g", "bob", (struct request){.limit = 9, .alive = true});
    take("g", "carol", 9);
    reboot(1, 101 * HOUR);
    check(is_of_earlier_boot("g") && has_hours("g", 8) && local.answer.holding == 2,
          "a reboot ends only the share of a run, even if the boot clock seems to have gone on");
    wall_clock_ms += HOUR;
    check(is_of_earlier_boot("g") && has_hours("g", 7),
          "carried shares follow a wall clock that is set forward");
    take("g", "dave", 9);
    wall_clock_ms += 99 * HOUR;
    check(!is_of_earlier_boot("g") && has_hours("g", 7) && local.answer.holding == 3,
          "but not once the group has a share of this boot");
}

/* Tokens of the greatest length fill all the room that the stamp leaves. */
static void test_pauses(void) {
    static struct underlying_pause during;
    static struct armed_pause armed = {.ms = 2 * HOUR};

    memset(armed.token, 'n', TOKEN_MAX_BYTES);
    memcpy(armed.token, PAUSE_TOKEN, strlen(PAUSE_TOKEN));
    reboot(0, 100 * HOUR);
    acquire("both", armed.token, (struct request){.ttl_ms = 9 * HOUR});
    acquire("both", "alice", (struct request){.job = {.during = &during, .unless = &armed}});
    acquire("long", armed.token, (struct request){.ttl_ms = 9 * HOUR});
    acquire("long", "alice", (struct request){.job.during = &during});
    acquire("short", armed.token, (struct request){.ttl_ms = HOUR});
    acquire("short", "alice", (struct request){.job.during = &during});
    acquire("armed", "alice", (struct request){.job.unless = &armed});
    reboot(2, HOUR);
    check(has_hours("long", 3) && local.answer.pause.left_ms == 7 * HOUR,
          "a lease during a pause, and that pause, both keep their time");
    check(has_hours("short", 3) && local.answer.pause.left_ms == 0,
          "a pause that is over leaves the lease alone");
    check(has_hours("both", 3) && local.answer.pause.left_ms == 7 * HOUR &&
              local.answer.pause.armed_ms == 2 * HOUR,
          "a lease keeps both of its pauses");
    reboot(4, 60000);
    check(has_hours("long", 3) && store_is_pause(local.answer.holder),
          "the pause is back when the lease is over");
    check(has_hours("armed", 1) && store_is_pause(local.answer.holder),
          "a pause that began before the boot has used up a part of its time");
}

static void test_released_holders(void) {
    const struct request release = {.kind = REQ_RELEASE, .token = "alice", .tell = true};
    int known = 0;

    for (int id = 1; id < RECORD_FREED_IDS; id++) {
        local_ask(&local, REQ_ACQUIRE, "freed", "alice", id, HOUR);
        local_send(&local, "freed", release, NOBODYS);
    }
    take("freed", "bob", 1);
    local_ask(&local, REQ_RENEW, "freed", "bob", NOBODYS, 9 * HOUR);
    for (int id = 1; id < RECORD_FREED_IDS; id++)
        known += local_ask(&local, REQ_RENEW, "freed", "alice", id, HOUR) == LOST &&
                 local.answer.loss_reason == LOSS_REASON_RELEASED;
    check(known == RECORD_FREED_IDS - 1,
          "stamps take the place of only one of the holders whose lock was released for them");
}

int main(void) {
    local_make(directory);
    test_carried_time();
    test_carried_record();
    test_need_of_stamp();
    test_kinds_of_grant();
    test_rewriting();
    test_clock_that_is_behind();
    test_groups();
    test_pauses();
    test_released_holders();
    local_close(&local);
    local_remove(directory);
    return check_done();
}
