/* group_test.c - shared locks on the local store: queue order, leases, and the effects of a damaged
 * share table, a full disk or a fork. */
#include "store/local/group.h"

#include <sched.h>
#include <sys/mount.h>
#include <sys/resource.h>

#include "base/file.h"
#include "base/text.h"

enum { CLIENTS = 6 };

static struct local clients[CLIENTS];
static struct local *const client = &clients[0];

static void test_refusal_reports_time_until_free_slot(void) {
    static const unsigned limits[] = {LIMIT_NONE, 4, LIMIT_NONE, LIMIT_NONE};
    const int64_t hour_ms = 3600000;
    bool ok = true;

    for (int i = 0; i < 4; i++)
        ok = ok && send_as(client, i,
                           (struct request){.kind = REQ_ACQUIRE,
                                            .limit = limits[i],
                                            .ttl_ms = (i + 1) * hour_ms + hour_ms / 2}) == DONE;
    for (unsigned limit = 4; limit > 0; limit--)
        ok = ok && acquire_share(client, 9, limit) == HELD &&
             client->answer.ttl_ms / hour_ms == 5 - limit &&
             strcmp(client->answer.holder, token_of(0)) == 0;
    check(ok, "a refused client learns when enough leases expire, and whose expires first");
    check(count_holders(client) == 4 && client->answer.ttl_ms / hour_ms == 4,
          "a peek is told when the last lease ends");
}

static void test_readers_and_writers_are_served_in_order(void) {
    check(acquire_share(client, 0, LIMIT_NONE) == DONE &&
              acquire_or_queue(&clients[1], 1, 1) == HELD &&
              acquire_or_queue(&clients[2], 2, LIMIT_NONE) == HELD &&
              acquire_or_queue(&clients[3], 3, 3) == HELD &&
              acquire_or_queue(&clients[4], 4, 3) == HELD &&
              acquire_or_queue(&clients[5], 5, 9) == HELD &&
              acquire_share(client, 6, LIMIT_NONE) == HELD,
          "a writer that waits keeps later readers out");
    check(release(client, "k", 0) == DONE && acquire_or_queue(&clients[1], 1, 1) == DONE &&
              release(client, "k", 1) == DONE && local_is_held(client, "k", token_of(2)),
          "the writer gets the lock alone, and hands it to the first reader");
    check(acquire_or_queue(&clients[2], 2, LIMIT_NONE) == DONE && count_holders(client) == 3 &&
              is_holder(client, 3) && is_holder(client, 4) && is_woken(&clients[4], "k", 4),
          "the first reader admits the readers behind it, up to their limits");
    drop_dead(&clients[3]);
    open_clients(&clients[3], 1);
    check(!is_holder(client, 3) && acquire_or_queue(&clients[4], 4, 3) == DONE &&
              is_holder(client, 5),
          "the claim of a waiter that has died goes to the next");
    check(local_ask(&clients[5], REQ_WITHDRAW, "k", token_of(5), 5, 0) == DONE &&
              count_holders(client) == 2 && count_bells(directory) == 0,
          "a waiter that withdraws gives its claim back, and no bell is left");
}

static void test_unresponsive_waiter_is_skipped(void) {
    check(acquire_share(client, 0, 2) == DONE && acquire_share(client, 1, 2) == DONE &&
              send_as(&clients[2], 2,
                      (struct request){
                          .kind = REQ_ACQUIRE, .limit = 2, .waits = true, .ttl_ms = 1}) == HELD &&
              acquire_or_queue(&clients[3], 3, 2) == HELD &&
              acquire_or_queue(&clients[4], 4, 2) == HELD && release(client, "k", 1) == DONE,
          "a slot is handed to a waiter that does not answer");
    while (acquire_or_queue(&clients[3], 3, 2) == HELD && is_woken(&clients[3], "k", 3))
        ;
    check(is_holder(client, 3) && is_holder(client, 0) && !is_holder(client, 2),
          "the next waiter gets the slot when the unconfirmed hand-off expires");
    check(acquire_or_queue(&clients[2], 2, 2) == HELD && clients[2].answer.queue.place == 0,
          "the waiter comes back to the front");
}

static void test_live_process_keeps_share_past_lease(void) {
    const struct request alive = {.kind = REQ_ACQUIRE, .limit = 2, .alive = true};
    uint64_t fence;

    check(send_as(&clients[1], 1, alive) == DONE && clients[1].answer.grant.while_alive &&
              acquire_share(client, 2, 2) == DONE,
          "one sharer shows that it lives, another does not");
    fence = client->answer.fence;
    expire_lease(client, 1);
    expire_lease(client, 2);
    check(is_holder(client, 1) && !is_holder(client, 2),
          "only a holder that is known to be alive keeps its share past its lease");
    check(acquire_or_queue(&clients[3], 3, 1) == HELD &&
              acquire_or_queue(&clients[3], 3, 1) == HELD,
          "a writer waits");
    local_close(&clients[1]);
    open_clients(&clients[1], 1);
    check(is_woken(&clients[3], "k", 3) && count_holders(client) == 0 &&
              client->answer.fence == fence,
          "the writer is woken when the holder's process ends");
    check(send_as(client, 2, (struct request){.kind = REQ_RECOVER, .fence = fence}) == LOST,
          "a share that has expired is not recovered");
    check(acquire_or_queue(&clients[3], 3, 1) == DONE && clients[3].answer.fence > fence,
          "the writer gets in");
}

/* Returns true if the store notifies this holder of a change within `ms`. */
static bool is_notified_within(int number, int64_t ms) {
    const struct request request = {.kind = REQ_RENEW, .token = token_of(number)};
    bool notified;

    return local_listen(&clients[number], "k", &request, clock_now_ms() + ms, &notified) == DONE &&
           notified;
}

static void test_holder_is_notified_only_of_own_share(void) {
    check(acquire_share(&clients[1], 1, 9) == DONE && acquire_share(&clients[2], 2, 9) == DONE &&
              !is_notified_within(1, 20) && renew(&clients[2], 2) == DONE &&
              acquire_share(client, 3, 9) == DONE &&
              send_as(client, 3, (struct request){.kind = REQ_RELEASE}) == DONE &&
              !is_notified_within(1, 50),
          "a sharer is not disturbed if others come, renew and go");
    check(local_ask(client, REQ_RESET, "k", token_of(1), NOBODYS, 30000) == DONE &&
              is_notified_within(1, 20000) && renew(&clients[1], 1) == DONE &&
              !is_notified_within(1, 20),
          "a holder is notified once if its lease is shortened");
    check(local_ask(client, REQ_BREAK, "k", token_of(1), 9, 0) == DONE &&
              is_notified_within(1, 20000) && renew(&clients[1], 1) == LOST &&
              renew(&clients[2], 2) == DONE,
          "a holder learns that its share was broken, and the other holder keeps its own");
}

/* Returns true if nobody can acquire the lock, and its former holders have lost their shares. */
static bool is_blocked_for_all(void) {
    return acquire_share(client, 9, LIMIT_NONE) == HELD && acquire_share(client, 9, 1) == HELD &&
           text_begins(client->answer.holder, STORE_GROUP_MARKER) && renew(client, 2) == LOST &&
           release(client, "k", 2) == LOST;
}

static void test_damaged_share_table_blocks_lock(void) {
    char table[2 * (SHARES_ROW_BYTES + 8)];
    /* After two writes, the second copy of the table is the current one. */
    const off_t at = SHARES_SECOND_AT;
    bool ok = send_as(&clients[1], 1,
                      (struct request){.kind = REQ_ACQUIRE, .limit = 9, .alive = true}) == DONE &&
              acquire_share(client, 2, 9) == DONE;
    uint64_t fence = client->answer.fence;
    int fd = open_lock_file();

    ok = ok && pread(fd, table, sizeof table, at) == (ssize_t)sizeof table;
    for (size_t i = 0; ok && i < sizeof table; i++) {
        char other = (char)(table[i] ^ 1);

        ok = file_write_at(fd, &other, 1, at + (off_t)i) && is_blocked_for_all() &&
             file_write_at(fd, table, sizeof table, at) && count_holders(client) == 2;
    }
    check(ok, "no client gets in if any byte of the table is damaged");
    check(pread(fd, table, sizeof table, SHARES_FIRST_AT) > 0 &&
              file_write_at(fd, table, sizeof table, at) && is_blocked_for_all(),
          "no client gets in if the table is replaced by an older one");
    check(ftruncate(fd, RECORD_BYTES) == 0 && is_blocked_for_all(),
          "no client gets in if the table is missing");
    lapse(directory, "k");
    check(renew(&clients[1], 1) == LOST && is_blocked_for_all(),
          "without the table, the lock stays blocked past its lease while a holder lives");
    local_close(&clients[1]);
    open_clients(&clients[1], 1);
    check(count_holders(client) == 0 && client->answer.fence == fence &&
              acquire_share(client, 9, 2) == DONE,
          "the lock is free once that holder ends, and keeps its last fence");
    close(fd);
}

/* Changes the record as another boot of this machine, or another machine, would have left it. */
static void fake_other_boot_or_machine(bool to_machine) {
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

static void test_reboot_ends_shares_and_other_machine_is_refused(void) {
    struct request living = {.kind = REQ_ACQUIRE, .limit = 2, .alive = true};
    uint64_t fence;

    send_as(&clients[1], 1, living);
    acquire_share(client, 2, 2);
    fake_other_boot_or_machine(false);
    check(is_holder(client, 1) && !is_holder(client, 2) && acquire_share(client, 9, 1) == HELD,
          "under another boot id, only a sharer that lives keeps its share");
    check(acquire_share(client, 3, 2) == DONE && client->answer.grant.slot == 2 &&
              is_holder(client, 3) && acquire_share(client, 4, 2) == HELD,
          "its limit counts, and a new share lasts");
    fence = record_of(directory, "k").fence;
    local_close(&clients[1]);
    open_clients(&clients[1], 1);
    fake_other_boot_or_machine(false);
    check(count_holders(client) == 0 && acquire_share(client, 5, 2) == DONE &&
              client->answer.fence > fence,
          "a reboot ends the group");
    fake_other_boot_or_machine(true);
    check(acquire_share(client, 6, 2) == FAILED && client->why.status == EXIT_SYSTEM,
          "no client joins the group of another machine");
}

static void test_client_beyond_max_shares_waits(void) {
    int count = 0;

    while (count <= SHARES_MAX && acquire_share(client, count, SLOTS_MAX) == DONE)
        count++;
    check(count == SHARES_MAX && acquire_or_queue(&clients[1], count, LIMIT_NONE) == HELD &&
              release(client, "k", 7) == DONE &&
              acquire_or_queue(&clients[1], count, LIMIT_NONE) == DONE,
          "a group has 1,024 shares, and a further client waits for one");
}

static void test_file_size_limit_refuses_new_share(void) {
    struct rlimit original, small;

    getrlimit(RLIMIT_FSIZE, &original);
    small = (struct rlimit){.rlim_cur = 1 << 20, .rlim_max = original.rlim_max};
    setrlimit(RLIMIT_FSIZE, &small);
    check(acquire_share(client, 1, 2) == FAILED && client->why.status == EXIT_CANNOT_WRITE &&
              strstr(client->why.text, "ulimit -f") && local_is_free(client, "k"),
          "a share that ulimit -f forbids is refused, and the lock stays free");
    setrlimit(RLIMIT_FSIZE, &original);
    acquire_share(client, 1, 2);
    acquire_share(client, 2, 2);
    expire_lease(client, 2);
    setrlimit(RLIMIT_FSIZE, &small);
    check(acquire_or_queue(&clients[3], 3, 1) == HELD && release(client, "k", 1) == DONE &&
              is_holder(client, 3),
          "under that limit a writer still waits for a group, and gets the lock");
    setrlimit(RLIMIT_FSIZE, &original);
}

static void test_locks_stay_held_after_fork(void) {
    enum { LOCKS = STORE_MAX_KEPT_FDS + 2 };
    struct request request = {.kind = REQ_ACQUIRE, .token = "t", .ttl_ms = 1, .alive = true};
    struct store_event event;
    int kept[STORE_MAX_KEPT_FDS], held = 0, notified = 0, count;
    char key[16];

    for (int i = 0; i < LOCKS; i++) {
        snprintf(key, sizeof key, "%d", i);
        local_send(client, key, request, i);
    }
    local_sleep_until(clock_now_ms() + 3);
    count = (int)store_after_fork(client->store, kept);
    for (int i = 0; i < LOCKS; i++) {
        snprintf(key, sizeof key, "%d", i);
        held += local_is_held(&clients[1], key, "t");
    }
    while (store_next(client->store, &event))
        notified += event.type == STORE_NOTIFIED;
    check(held >= 32 && held == count - 1, "after a fork the 32 locks of a run still live");
    check(notified == LOCKS - held, "the holder of each further one is told to renew");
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

/* Fills the disk with 1 to 31 holders, because the share table may end anywhere in a disk block. */
static void test_full_disk_refuses_only_new_shares(void) {
    bool ok = true;

    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) {
        check_skip("on a full disk sharers renew and release", "nothing can be mounted here");
        return;
    }
    for (int before = 1; ok && before < 32; before++) {
        int count = 0;

        if (mount("tmpfs", directory, "tmpfs", 0, "size=128k,mode=700") != 0)
            exit(2);
        open_clients(clients, 1);
        while (count < before && acquire_share(client, count, LIMIT_NONE) == DONE)
            count++;
        fill_disk();
        while (acquire_share(client, count, LIMIT_NONE) == DONE)
            count++;
        ok = client->why.status == EXIT_CANNOT_WRITE && count_holders(client) == (unsigned)count &&
             count >= before && renew(client, 0) == DONE;
        while (ok && count-- > 0)
            ok = renew(client, count) == DONE && release(client, "k", count) == DONE;
        ok = ok && local_is_free(client, "k");
        local_close(client);
        umount2(directory, MNT_DETACH);
    }
    check(ok, "on a full disk a new share is refused, and the sharers renew and release");
}

int main(void) {
    static void (*const tests[])(void) = {test_refusal_reports_time_until_free_slot,
                                          test_readers_and_writers_are_served_in_order,
                                          test_unresponsive_waiter_is_skipped,
                                          test_live_process_keeps_share_past_lease,
                                          test_holder_is_notified_only_of_own_share,
                                          test_damaged_share_table_blocks_lock,
                                          test_reboot_ends_shares_and_other_machine_is_refused,
                                          test_client_beyond_max_shares_waits,
                                          test_file_size_limit_refuses_new_share,
                                          test_locks_stay_held_after_fork};

    signal(SIGPIPE, SIG_IGN);
    local_make(directory);
    for (size_t i = 0; i < sizeof tests / sizeof *tests; i++) {
        open_clients(clients, CLIENTS);
        tests[i]();
        close_clients(clients, CLIENTS);
    }
    test_full_disk_refuses_only_new_shares();
    local_remove(directory);
    return check_done();
}
