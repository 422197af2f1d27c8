/* group_kill_test.c - kills a process before, during and after each of its writes to a shared lock.
 * The shares of all other holders must stay intact. */
#include "still_clock.h"
#include "store/local/group.h"

#include "base/file.h"

enum {
    OTHER_HOLDERS = 3,
    VICTIM = 9,
    WAITER = 7,
    LIMIT = OTHER_HOLDERS + 1,
    STOPS_MAX = 2000,
    EXIT_NO_PTRACE = 9
};

typedef bool action(struct local *local);

static struct local clients[2];
static struct holding holders_before[OTHER_HOLDERS];

static unsigned list_holders(struct holding holders[LIMIT + 1]) {
    const struct request peek = {.kind = REQ_PEEK,
                                 .peek = {.holders = holders, .holders_room = LIMIT + 1}};

    return local_send(clients, "k", peek, NOBODYS) == DONE ? clients->answer.holding : 0;
}

/* Lets three clients share the lock. With `victim_holds`, the client to be killed takes the last
 * slot, and another one waits. */
static void set_up_holders(bool victim_holds) {
    struct holding holders[LIMIT + 1];

    open_clients(clients, 2);
    for (int i = 0; i < OTHER_HOLDERS; i++)
        acquire_share(clients, i, LIMIT);
    if (list_holders(holders) != OTHER_HOLDERS ||
        (victim_holds && (acquire_share(clients, VICTIM, LIMIT) != DONE ||
                          acquire_or_queue(&clients[1], WAITER, LIMIT) != HELD)))
        exit(2);
    memcpy(holders_before, holders, sizeof holders_before);
}

/* Returns true if the other holders' shares are unchanged, and the last slot has at most one
 * holder. */
static bool other_shares_are_intact(void) {
    struct holding now[LIMIT + 1];
    unsigned count = list_holders(now);
    bool ok = count == OTHER_HOLDERS || count == LIMIT;

    for (int i = 0; ok && i < OTHER_HOLDERS; i++)
        ok = now[i].fence == holders_before[i].fence && now[i].slot == holders_before[i].slot &&
             now[i].since_ms == holders_before[i].since_ms &&
             now[i].ttl_ms <= holders_before[i].ttl_ms &&
             strcmp(now[i].token, holders_before[i].token) == 0;
    return ok;
}

/* Releases the killed client's share. Returns true if the waiter then gets that slot. */
static bool waiter_gets_last_slot(void) {
    release(clients, "k", VICTIM);
    return acquire_or_queue(&clients[1], WAITER, LIMIT) == DONE &&
           clients[1].answer.grant.slot == LIMIT && acquire_share(clients, VICTIM, LIMIT) == HELD &&
           renew(clients, 0) == DONE;
}

static void run_traced(action *body) {
    struct local local;

    open_clients(&local, 1);
    if (ptrace(PTRACE_TRACEME, 0, NULL, NULL) != 0)
        _exit(EXIT_NO_PTRACE);
    raise(SIGSTOP);
    _exit(body(&local) ? 0 : 1);
}

static void test_kill_at_any_syscall_keeps_other_shares(const char *what, action *body,
                                                        bool victim_holds) {
    bool killed = true, ok = true;
    int status = 0;

    for (int stops = 1; killed && ok && stops < STOPS_MAX; stops++) {
        pid_t child;

        set_up_holders(victim_holds);
        child = fork();
        if (child == 0)
            run_traced(body);
        killed = local_kill_at(child, stops, &status);
        ok = other_shares_are_intact() && waiter_gets_last_slot();
        close_clients(clients, 2);
    }
    if (WIFEXITED(status) && WEXITSTATUS(status) == EXIT_NO_PTRACE)
        check_skip(what, "nothing can be traced here");
    else
        check(ok && !killed && WIFEXITED(status) && WEXITSTATUS(status) == 0,
              "killed at any system call while it %s, a process harms no other share", what);
}

/* The parts of the file that a change of the group writes, in the order of the writes. */
enum { PARTS = 4 };
static const off_t part_offsets[PARTS] = {SHARES_FIRST_AT, SHARES_SECOND_AT, 0, SLOT_BYTES};

static void read_parts(int fd, char parts[PARTS][SLOT_BYTES]) {
    memset(parts, 0, (size_t)PARTS * SLOT_BYTES);
    for (int i = 0; i < PARTS; i++)
        if (pread(fd, parts[i], SLOT_BYTES, part_offsets[i]) < 0)
            exit(2);
}

/* Undoes the writes of `body`, and replays them byte by byte. Checks the other shares after each
 * byte. */
static void test_torn_write_keeps_other_shares(const char *what, action *body, bool victim_holds) {
    static char old[PARTS][SLOT_BYTES], new[PARTS][SLOT_BYTES];
    unsigned torn = 0;
    bool ok;
    int fd;

    set_up_holders(victim_holds);
    fd = open_lock_file();
    read_parts(fd, old);
    ok = body(clients);
    read_parts(fd, new);
    for (int i = 0; i < PARTS; i++)
        ok = ok && file_write_at(fd, old[i], SLOT_BYTES, part_offsets[i]);
    for (int i = 0; i < PARTS; i++)
        for (int at = 0; ok && at < SLOT_BYTES; at++)
            if (old[i][at] != new[i][at]) {
                ok = file_write_at(fd, &new[i][at], 1, part_offsets[i] + at) &&
                     other_shares_are_intact();
                torn++;
            }
    check(ok && torn > 0 && waiter_gets_last_slot(),
          "killed within a write while it %s, a process harms no other share", what);
    close(fd);
    close_clients(clients, 2);
}

static bool victim_acquires(struct local *local) {
    return acquire_share(local, VICTIM, LIMIT) == DONE;
}

static bool victim_renews(struct local *local) {
    return renew(local, VICTIM) == DONE;
}

static bool victim_releases(struct local *local) {
    return send_as(local, VICTIM,
                   (struct request){.kind = REQ_RELEASE,
                                    .job.result = {.outcome = "done", .ending = RUN_SUCCEEDED}}) ==
           DONE;
}

int main(void) {
    static const struct {
        const char *what;
        action *body;
        bool victim_holds;
    } cases[] = {{"joins", victim_acquires, false},
                 {"renews", victim_renews, true},
                 {"hands off", victim_releases, true}};

    signal(SIGPIPE, SIG_IGN);
    stop_the_clock(); /* so that no hand-off expires on a slow machine */
    local_make(directory);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        test_kill_at_any_syscall_keeps_other_shares(cases[i].what, cases[i].body,
                                                    cases[i].victim_holds);
        test_torn_write_keeps_other_shares(cases[i].what, cases[i].body, cases[i].victim_holds);
    }
    local_remove(directory);
    return check_done();
}
