/* group_kill_test.c - a process that changes a group, killed before, within and after each of its
 * writes: every other share stays as it was. */
#include "still_clock.h"
#include "store/local/group.h"

#include "base/file.h"

enum { OTHERS = 3, ACTOR = 9, WAITER = 7, LIMIT = OTHERS + 1, STOPS_MAX = 2000, UNTRACED = 9 };

typedef bool action(struct local *local);

static struct local all[2];
static struct holding before[OTHERS];

static unsigned list(struct holding holders[LIMIT + 1]) {
    const struct request peek = {.kind = REQ_PEEK, .holders = holders, .holders_room = LIMIT + 1};

    return local_send(all, "k", peek, NOBODYS) == DONE ? all->answer.holding : 0;
}

/* Three others share the lock. If the actor does, too, a further client waits. */
static void begin(bool actor_holds) {
    struct holding holders[LIMIT + 1];

    open_all(all, 2);
    for (int i = 0; i < OTHERS; i++)
        share(all, i, LIMIT);
    if (list(holders) != OTHERS || (actor_holds && (share(all, ACTOR, LIMIT) != DONE ||
                                                    queue_for(&all[1], WAITER, LIMIT) != HELD)))
        exit(2);
    memcpy(before, holders, sizeof before);
}

/* The others have what they had, and the last slot has one holder at most. */
static bool is_well(void) {
    struct holding now[LIMIT + 1];
    unsigned count = list(now);
    bool well = count == OTHERS || count == LIMIT;

    for (int i = 0; well && i < OTHERS; i++)
        well = now[i].fence == before[i].fence && now[i].slot == before[i].slot &&
               now[i].since_ms == before[i].since_ms && now[i].ttl_ms <= before[i].ttl_ms &&
               strcmp(now[i].token, before[i].token) == 0;
    return well;
}

/* The waiter gets the last slot. */
static bool goes_on(void) {
    release(all, "k", ACTOR);
    return queue_for(&all[1], WAITER, LIMIT) == DONE && all[1].answer.slot == LIMIT &&
           share(all, ACTOR, LIMIT) == HELD && renew(all, 0) == DONE;
}

static void act(action *body) {
    struct local local;

    open_all(&local, 1);
    if (ptrace(PTRACE_TRACEME, 0, NULL, NULL) != 0)
        _exit(UNTRACED);
    raise(SIGSTOP);
    _exit(body(&local) ? 0 : 1);
}

static void test_kills(const char *what, action *body, bool actor_holds) {
    bool killed = true, well = true;
    int status = 0;

    for (int stops = 1; killed && well && stops < STOPS_MAX; stops++) {
        pid_t child;

        begin(actor_holds);
        child = fork();
        if (child == 0)
            act(body);
        killed = local_kill_at(child, stops, &status);
        well = is_well() && goes_on();
        close_all(all, 2);
    }
    if (WIFEXITED(status) && WEXITSTATUS(status) == UNTRACED)
        check_skip(what, "nothing can be traced here");
    else
        check(well && !killed && WIFEXITED(status) && WEXITSTATUS(status) == 0,
              "killed at any system call while it %s, a process harms no other share", what);
}

/* The parts of the file that a change of the group writes, in the order of the writes. */
enum { PARTS = 4 };
static const off_t places[PARTS] = {SHARES_FIRST_AT, SHARES_SECOND_AT, 0, SLOT_BYTES};

static void read_parts(int fd, char parts[PARTS][SLOT_BYTES]) {
    memset(parts, 0, (size_t)PARTS * SLOT_BYTES);
    for (int i = 0; i < PARTS; i++)
        if (pread(fd, parts[i], SLOT_BYTES, places[i]) < 0)
            exit(2);
}

/* Undoes the change, and does it again byte by byte. */
static void test_tears(const char *what, action *body, bool actor_holds) {
    static char old[PARTS][SLOT_BYTES], new[PARTS][SLOT_BYTES];
    unsigned torn = 0;
    bool well;
    int fd;

    begin(actor_holds);
    fd = open_lock_file();
    read_parts(fd, old);
    well = body(all);
    read_parts(fd, new);
    for (int i = 0; i < PARTS; i++)
        well = well && file_write_at(fd, old[i], SLOT_BYTES, places[i]);
    for (int i = 0; i < PARTS; i++)
        for (int at = 0; well && at < SLOT_BYTES; at++)
            if (old[i][at] != new[i][at]) {
                well = file_write_at(fd, &new[i][at], 1, places[i] + at) && is_well();
                torn++;
            }
    check(well && torn > 0 && goes_on(), "nor killed within a write while it %s", what);
    close(fd);
    close_all(all, 2);
}

static bool joins(struct local *local) {
    return share(local, ACTOR, LIMIT) == DONE;
}

static bool renews(struct local *local) {
    return renew(local, ACTOR) == DONE;
}

static bool hands_off(struct local *local) {
    return send_as(local, ACTOR,
                   (struct request){.kind = REQ_RELEASE,
                                    .job.result = {.outcome = "done", .ending = RUN_SUCCEEDED}}) ==
           DONE;
}

int main(void) {
    static const struct {
        const char *what;
        action *body;
        bool actor_holds;
    } cases[] = {{"joins", joins, false}, {"renews", renews, true}, {"hands off", hands_off, true}};

    signal(SIGPIPE, SIG_IGN);
    stop_the_clock(); /* no claim runs out by itself */
    local_make(directory);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        test_kills(cases[i].what, cases[i].body, cases[i].actor_holds);
        test_tears(cases[i].what, cases[i].body, cases[i].actor_holds);
    }
    local_remove(directory);
    return check_done();
}
