/* group_test.c - shares of a lock on this machine: order, leases, life, and what a lost
 * table, a full disk or a fork does to them. */
#include "store/local/group.h"

#include <sched.h>
#include <sys/mount.h>
#include <sys/resource.h>

#include "base/file.h"
#include "base/text.h"

enum { CLIENTS = 6 };

static struct local all[CLIENTS];
static struct local *const one = &all[0];

static void test_time_to_fit(void) {
    static const unsigned limits[] = {LIMIT_NONE, 4, LIMIT_NONE, LIMIT_NONE};
    const int64_t hour_ms = 3600000;
    bool well = true;

    for (int i = 0; i < 4; i++)
        well = well && send_as(one, i,
                               (struct request){.kind = REQ_ACQUIRE,
                                                .limit = limits[i],
                                                .ttl_ms = (i + 1) * hour_ms + hour_ms / 2}) == DONE;
    for (unsigned limit = 4; limit > 0; limit--)
        well = well && share(one, 9, limit) == HELD && one->answer.ttl_ms / hour_ms == 5 - limit &&
               strcmp(one->answer.holder, token_of(0)) == 0;
    check(well, "a client is told when it fits by time alone, and whose share ends first");
    check(holding(one) == 4 && one->answer.ttl_ms / hour_ms == 4,
          "a peek is told when the last lease ends");
}

static void test_order(void) {
    check(share(one, 0, LIMIT_NONE) == DONE && queue_for(&all[1], 1, 1) == HELD &&
              queue_for(&all[2], 2, LIMIT_NONE) == HELD && queue_for(&all[3], 3, 3) == HELD &&
              queue_for(&all[4], 4, 3) == HELD && queue_for(&all[5], 5, 9) == HELD &&
              share(one, 6, LIMIT_NONE) == HELD,
          "a writer that waits keeps later readers out");
    check(release(one, "k", 0) == DONE && queue_for(&all[1], 1, 1) == DONE &&
              release(one, "k", 1) == DONE && local_is_held(one, "k", token_of(2)),
          "it gets the lock alone, and hands it to the first reader");
    check(queue_for(&all[2], 2, LIMIT_NONE) == DONE && holding(one) == 3 && holds(one, 3) &&
              holds(one, 4) && is_woken(&all[4], "k", 4),
          "that reader lets in those behind it that fit");
    drop_dead(&all[3]);
    open_all(&all[3], 1);
    check(!holds(one, 3) && queue_for(&all[4], 4, 3) == DONE && holds(one, 5),
          "the claim of a waiter that has died goes to the next");
    check(local_ask(&all[5], REQ_WITHDRAW, "k", token_of(5), 5, 0) == DONE && holding(one) == 2 &&
              count_bells(directory) == 0,
          "a waiter that withdraws gives its claim back, and no bell is left");
}

static void test_stopped_waiter(void) {
    check(share(one, 0, 2) == DONE && share(one, 1, 2) == DONE &&
              send_as(&all[2], 2,
                      (struct request){
                          .kind = REQ_ACQUIRE, .limit = 2, .waits = true, .ttl_ms = 1}) == HELD &&
              queue_for(&all[3], 3, 2) == HELD && queue_for(&all[4], 4, 2) == HELD &&
              release(one, "k", 1) == DONE,
          "a slot is handed to a waiter that does not answer");
    while (queue_for(&all[3], 3, 2) == HELD && is_woken(&all[3], "k", 3))
        ;
    check(holds(one, 3) && holds(one, 0) && !holds(one, 2), "that costs the next one a claim");
    check(queue_for(&all[2], 2, 2) == HELD && all[2].answer.queue.place == 0,
          "the waiter comes back to the front");
}

static void test_life(void) {
    const struct request alive = {.kind = REQ_ACQUIRE, .limit = 2, .alive = true};
    uint64_t fence;

    check(send_as(&all[1], 1, alive) == DONE && all[1].answer.while_alive &&
              share(one, 2, 2) == DONE,
          "one sharer shows that it lives, another does not");
    fence = one->answer.fence;
    run_out(one, 1);
    run_out(one, 2);
    check(holds(one, 1) && !holds(one, 2), "only the first keeps its share past its lease");
    check(queue_for(&all[3], 3, 1) == HELD && queue_for(&all[3], 3, 1) == HELD, "a writer waits");
    local_close(&all[1]);
    open_all(&all[1], 1);
    check(is_woken(&all[3], "k", 3) && holding(one) == 0 && one->answer.fence == fence,
          "it is woken when that process ends");
    check(send_as(one, 2, (struct request){.kind = REQ_RECOVER, .fence = fence}) == LOST,
          "a share that has expired is not recovered");
    check(queue_for(&all[3], 3, 1) == DONE && all[3].answer.fence > fence, "the writer gets in");
}

/* Returns true if the holder is told to ask within `ms`. */
static bool is_alarmed(int number, int64_t ms) {
    const struct request request = {.kind = REQ_RENEW, .token = token_of(number)};
    bool notified;

    return local_listen(&all[number], "k", &request, clock_now_ms() + ms, &notified) == DONE &&
           notified;
}

static void test_watch(void) {
    check(share(&all[1], 1, 9) == DONE && share(&all[2], 2, 9) == DONE && !is_alarmed(1, 20) &&
              renew(&all[2], 2) == DONE && share(one, 3, 9) == DONE &&
              send_as(one, 3, (struct request){.kind = REQ_RELEASE}) == DONE && !is_alarmed(1, 50),
          "a sharer is not disturbed if others come, renew and go");
    check(local_ask(one, REQ_RESET, "k", token_of(1), NOBODYS, 30000) == DONE &&
              is_alarmed(1, 20000) && renew(&all[1], 1) == DONE && !is_alarmed(1, 20),
          "it asks once if its lease is shortened");
    check(local_ask(one, REQ_BREAK, "k", token_of(1), 9, 0) == DONE && is_alarmed(1, 20000) &&
              renew(&all[1], 1) == LOST && renew(&all[2], 2) == DONE,
          "it learns that its share was broken, and the other goes on");
}

/* Returns true if the marker keeps all out, and its sharers have lost the lock. */
static bool is_closed(void) {
    return share(one, 9, LIMIT_NONE) == HELD && share(one, 9, 1) == HELD &&
           text_begins(one->answer.holder, STORE_GROUP_MARKER) && renew(one, 2) == LOST &&
           release(one, "k", 2) == LOST;
}

static void test_damage(void) {
    char table[2 * (SHARES_ROW_BYTES + 8)];
    const off_t at = SHARES_SECOND_AT; /* after two writes */
    bool well = send_as(&all[1], 1,
                        (struct request){.kind = REQ_ACQUIRE, .limit = 9, .alive = true}) == DONE &&
                share(one, 2, 9) == DONE;
    uint64_t fence = one->answer.fence;
    int fd = open_lock_file();

    well = well && pread(fd, table, sizeof table, at) == (ssize_t)sizeof table;
    for (size_t i = 0; well && i < sizeof table; i++) {
        char other = (char)(table[i] ^ 1);

        well = file_write_at(fd, &other, 1, at + (off_t)i) && is_closed() &&
               file_write_at(fd, table, sizeof table, at) && holding(one) == 2;
    }
    check(well, "no client gets in if any byte of the table is damaged");
    check(pread(fd, table, sizeof table, SHARES_FIRST_AT) > 0 &&
              file_write_at(fd, table, sizeof table, at) && is_closed(),
          "nor if an earlier table stands in its place");
    check(ftruncate(fd, RECORD_BYTES) == 0 && is_closed(), "nor if it is gone");
    lapse(directory, "k");
    check(renew(&all[1], 1) == LOST && is_closed(), "nor past the lease, while a sharer lives");
    local_close(&all[1]);
    open_all(&all[1], 1);
    check(holding(one) == 0 && one->answer.fence == fence && share(one, 9, 2) == DONE,
          "then the marker ends, and the last fence is not lost");
    close(fd);
}

/* Changes the record as another boot of this machine, or another machine, would have left it. */
static void move_record(bool to_machine) {
    struct record record = record_of(directory, "k");
    int fd = open_lock_file();

    if (to_machine)
        snprintf(record.host.machine, sizeof record.host.machine, "host:elsewhere");
    else
        memset(record.host.boot, '0', RECORD_BOOT_BYTES);
    if (!record_write(fd, &record))
        exit(2);
    close(fd);
}

static void test_places(void) {
    struct request living = {.kind = REQ_ACQUIRE, .limit = 2, .alive = true};
    uint64_t fence;

    send_as(&all[1], 1, living);
    share(one, 2, 2);
    move_record(false);
    check(holds(one, 1) && !holds(one, 2) && share(one, 9, 1) == HELD,
          "under another boot id, only a sharer that lives keeps its share");
    check(share(one, 3, 2) == DONE && one->answer.slot == 2 && holds(one, 3) &&
              share(one, 4, 2) == HELD,
          "its limit counts, and a new share lasts");
    fence = record_of(directory, "k").fence;
    local_close(&all[1]);
    open_all(&all[1], 1);
    move_record(false);
    check(holding(one) == 0 && share(one, 5, 2) == DONE && one->answer.fence > fence,
          "a reboot ends the group");
    move_record(true);
    check(share(one, 6, 2) == FAILED && one->why.status == EXIT_SYSTEM,
          "no client joins the group of another machine");
}

static void test_most(void) {
    int count = 0;

    while (count <= SHARES_MAX && share(one, count, SLOTS_MAX) == DONE)
        count++;
    check(count == SHARES_MAX && queue_for(&all[1], count, LIMIT_NONE) == HELD &&
              release(one, "k", 7) == DONE && queue_for(&all[1], count, LIMIT_NONE) == DONE,
          "a group has 1,024 shares, and a further client waits for one");
}

static void test_size_limit(void) {
    struct rlimit found, small;

    getrlimit(RLIMIT_FSIZE, &found);
    small = (struct rlimit){.rlim_cur = 1 << 20, .rlim_max = found.rlim_max};
    setrlimit(RLIMIT_FSIZE, &small);
    check(share(one, 1, 2) == FAILED && one->why.status == EXIT_CANNOT_WRITE &&
              strstr(one->why.text, "ulimit -f") && local_is_free(one, "k"),
          "a share that ulimit -f forbids is refused, and the lock stays free");
    setrlimit(RLIMIT_FSIZE, &found);
    share(one, 1, 2);
    share(one, 2, 2);
    run_out(one, 2);
    setrlimit(RLIMIT_FSIZE, &small);
    check(queue_for(&all[3], 3, 1) == HELD && release(one, "k", 1) == DONE && holds(one, 3),
          "under that limit a writer still waits for a group, and gets the lock");
    setrlimit(RLIMIT_FSIZE, &found);
}

static void test_fork(void) {
    enum { LOCKS = STORE_MAX_KEPT_FDS + 2 };
    struct request request = {.kind = REQ_ACQUIRE, .token = "t", .ttl_ms = 1, .alive = true};
    struct store_event event;
    int kept[STORE_MAX_KEPT_FDS], held = 0, told = 0, count;
    char key[16];

    for (int i = 0; i < LOCKS; i++) {
        snprintf(key, sizeof key, "%d", i);
        local_send(one, key, request, i);
    }
    local_sleep_until(clock_now_ms() + 3);
    count = (int)store_after_fork(one->store, kept);
    for (int i = 0; i < LOCKS; i++) {
        snprintf(key, sizeof key, "%d", i);
        held += local_is_held(&all[1], key, "t");
    }
    while (store_next(one->store, &event))
        told += event.news == STORE_NOTIFIED;
    check(held >= 32 && held == count - 1, "after a fork the 32 locks of a run still live");
    check(told == LOCKS - held, "the holder of each further one is told to renew");
}

static void fill_disk(void) {
    static const char block[4096];
    char path[300];
    int fd;

    snprintf(path, sizeof path, "%s/.filler", directory);
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    while (write(fd, block, sizeof block) > 0)
        ;
    close(fd);
}

/* For each size of the table: it may end anywhere in a block. */
static void test_full_disk(void) {
    bool well = true;

    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) {
        check_skip("on a full disk sharers renew and release", "nothing can be mounted here");
        return;
    }
    for (int before = 1; well && before < 32; before++) {
        int count = 0;

        if (mount("tmpfs", directory, "tmpfs", 0, "size=128k,mode=700") != 0)
            exit(2);
        open_all(all, 1);
        while (count < before && share(one, count, LIMIT_NONE) == DONE)
            count++;
        fill_disk();
        while (share(one, count, LIMIT_NONE) == DONE)
            count++;
        well = one->why.status == EXIT_CANNOT_WRITE && holding(one) == (unsigned)count &&
               count >= before && renew(one, 0) == DONE;
        while (well && count-- > 0)
            well = renew(one, count) == DONE && release(one, "k", count) == DONE;
        well = well && local_is_free(one, "k");
        local_close(one);
        umount2(directory, MNT_DETACH);
    }
    check(well, "on a full disk a new share is refused, and the sharers renew and release");
}

int main(void) {
    static void (*const tests[])(
        void) = {test_time_to_fit, test_order,  test_stopped_waiter, test_life,       test_watch,
                 test_damage,      test_places, test_most,           test_size_limit, test_fork};

    signal(SIGPIPE, SIG_IGN);
    local_make(directory);
    for (size_t i = 0; i < sizeof tests / sizeof *tests; i++) {
        open_all(all, CLIENTS);
        tests[i]();
        close_all(all, CLIENTS);
    }
    test_full_disk();
    local_remove(directory);
    return check_done();
}
