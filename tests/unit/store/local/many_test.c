/* many_test.c - one store object with many locks: it holds some and waits for others, with a few
 * descriptors, and none of them keeps another from its turn. */
#include "store/local/members.h"

#include <dirent.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/resource.h>

enum { MANY = 300, DESCRIPTORS = 4 };

static char directory[256];

/* From now on the member does not look now and then: something must happen. */
static void listen_only(struct member *member) {
    struct local_wait *wait = &((struct local_lock *)member->lock)->wait;

    store_cancel(member->lock);
    wait->answered_ms = wait->retry_at_ms = CLOCK_NEVER;
    store_listen(member->lock, &member->request);
}

static int count_descriptors(void) {
    DIR *list = opendir("/proc/self/fd");
    int count = 0;

    while (list && readdir(list))
        count++;
    if (list)
        closedir(list);
    return count;
}

static void begin_many(struct local *local, struct member *members, const char *name, int from,
                       bool waits) {
    for (int i = 0; i < MANY; i++) {
        char key[24];

        snprintf(key, sizeof key, "%s %d", name, i);
        member_init(&members[i], local, key, from + i, waits);
        begin(&members[i]);
    }
}

/* Another process: it holds MANY locks, and releases them when it is told to. */
static void hold_and_release(const int pipes[2]) {
    static struct member members[MANY];
    struct local local;
    char byte;

    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (local_open(&local, directory) != DONE)
        _exit(2);
    begin_many(&local, members, "theirs", 1000, false);
    if (!all_are(&local, members, MANY, DONE) || write(pipes[1], "", 1) != 1 ||
        read(pipes[0], &byte, 1) != 1)
        _exit(3);
    for (int i = 0; i < MANY; i++)
        ask_for(&members[i], REQ_RELEASE);
    _exit(all_are(&local, members, MANY, DONE) ? 0 : 4);
}

/* Once there are that many, all of them are released and freed. */
static bool end_many(struct local *local, struct member *members) {
    bool released;

    for (int i = 0; i < MANY; i++)
        ask_for(&members[i], REQ_RELEASE);
    released = all_are(local, members, MANY, DONE);
    for (int i = 0; i < MANY; i++)
        store_lock_free(members[i].lock);
    return released;
}

static void test_many(void) {
    static struct member held[MANY], waiting[MANY];
    struct local local;
    int told[2], tells[2], before, used, most = 0;
    pid_t child;
    char byte;

    if (pipe2(told, O_CLOEXEC) != 0 || pipe2(tells, O_CLOEXEC) != 0 || (child = fork()) < 0)
        exit(2);
    if (child == 0)
        hold_and_release((const int[2]){tells[0], told[1]});
    if (read(told[0], &byte, 1) != 1 || local_open(&local, directory) != DONE)
        exit(2);
    before = count_descriptors();
    begin_many(&local, held, "ours", 2000, false);
    begin_many(&local, waiting, "theirs", 3000, true);
    check(all_are(&local, held, MANY, DONE) && all_are(&local, waiting, MANY, HELD),
          "one store object holds %d locks and waits for %d others", MANY, MANY);
    used = count_descriptors() - before;
    check(used <= DESCRIPTORS && count_bells(directory) == 1, "with %d descriptors and one bell",
          used);
    if (write(tells[1], "", 1) != 1)
        exit(2);
    check(all_are(&local, waiting, MANY, DONE) && local_reap(child) == 0,
          "all of them are handed to it");
    for (int i = 0; i < MANY; i++)
        most = waiting[i].answers > most ? waiting[i].answers : most;
    check(count_descriptors() - before <= DESCRIPTORS && count_bells(directory) == 0,
          "and the bell is gone");
    printf("# after %d requests at most\n", most);
    check(end_many(&local, held) && end_many(&local, waiting), "until then it held all its own");
    local_close(&local);
}

/* Several locks of one store object for one key. */
static void test_same_key(void) {
    struct member all[5];
    struct local local;
    int wrong = 0;

    if (local_open(&local, directory) != DONE)
        exit(2);
    for (int i = 0; i < 5; i++)
        member_init(&all[i], &local, "same", 10 + i, i > 0);
    for (int i = 0; i < 5; i++)
        begin(&all[i]);
    check(all_are(&local, &all[0], 1, DONE) && all_are(&local, &all[1], 4, HELD),
          "of several locks for one key one is held, the others wait");
    for (int i = 1; i < 5; i++)
        wrong += all[i].place != i - 1;
    check(wrong == 0, "in the order in which they were begun");
    for (int i = 0; i < 4; i++) {
        ask_for(&all[i], REQ_RELEASE);
        wrong += !all_are(&local, &all[i], 2, DONE);
        for (int behind = i + 2; behind < 5; behind++)
            wrong += all[behind].outcome != HELD;
    }
    check(wrong == 0, "and are served in it, one at a time");
    ask_for(&all[4], REQ_RELEASE);
    check(all_are(&local, &all[4], 1, DONE) && local_is_free(&local, "same") &&
              record_of(directory, "same").queue.next == 0 && count_bells(directory) == 0,
          "nothing is left of it");
    for (int i = 0; i < 5; i++)
        store_lock_free(all[i].lock);
    local_close(&local);
}

/* The file of a lock is flocked, as by a vlock that was stopped. */
static void test_busy_flock(void) {
    struct member busy, late, free_one;
    struct local local, other;
    char path[300];
    int fd, asked = 0;

    if (local_open(&local, directory) != DONE || local_open(&other, directory) != DONE ||
        local_ask(&other, REQ_ACQUIRE, "busy", "other", 1, 1) != DONE)
        exit(2);
    snprintf(path, sizeof path, "%s/busy", directory);
    fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd < 0 || flock(fd, LOCK_EX) != 0)
        exit(2);
    member_init(&busy, &local, "busy", 20, true);
    member_init(&late, &local, "busy", 21, false);
    member_init(&free_one, &local, "free", 22, false);
    begin(&busy);
    store_begin(late.lock, &late.request, clock_now_ms() + 50);
    for (int i = 0; i < 20; i++, asked++) {
        ask_for(&free_one, i % 2 ? REQ_RELEASE : REQ_ACQUIRE);
        if (!all_are(&local, &free_one, 1, DONE))
            break;
    }
    check(asked == 20 && busy.answers == 0, "a file that is flocked delays no other lock");
    check(all_are(&local, &late, 1, FAILED) && busy.answers == 0,
          "a request for it fails when its own time is over");
    close(fd);
    check(all_are(&local, &busy, 1, DONE), "and is carried out once the flock is gone");
    local_close(&local);
    local_close(&other);
}

/* The bell of the store object is full, so a ring is lost. */
static void test_full_bell(void) {
    struct member all[2];
    struct local holder, local;
    char path[300], junk[34] = "n9999999999999999999999999999999";
    int fd;

    junk[32] = '9';
    junk[33] = '\n';
    hold(directory, &holder, "full 0");
    if (local_ask(&holder, REQ_ACQUIRE, "full 1", token_of(0), 0, WAIT_TTL_MS) != DONE ||
        local_open(&local, directory) != DONE)
        exit(2);
    for (int i = 0; i < 2; i++) {
        member_init(&all[i], &local, i ? "full 1" : "full 0", 30 + i, true);
        begin(&all[i]);
    }
    if (!all_are(&local, all, 2, HELD))
        exit(2);
    snprintf(path, sizeof path, "%s/.bell-%s", directory, own_bell(&local)->name);
    fd = open(path, O_WRONLY | O_NONBLOCK | O_CLOEXEC);
    while (write(fd, junk, sizeof junk) > 0)
        ;
    close(fd);
    for (int i = 0; i < 2; i++)
        listen_only(&all[i]);
    check(release(&holder, "full 0", 0) == DONE && release(&holder, "full 1", 0) == DONE &&
              all_are(&local, all, 2, DONE) && all[0].answers == 2 && all[1].answers == 2,
          "if the bell was full, all who wait look");
    local_close(&local);
    local_close(&holder);
}

/* The process lives on, and so does its bell, but one of its locks is not waited for any more. */
static void test_leaving(void) {
    struct member all[4];
    struct local holder, local, next;

    hold(directory, &holder, "leave");
    hold(directory, &next, "other");
    if (local_open(&local, directory) != DONE)
        exit(2);
    for (int i = 0; i < 4; i++) {
        member_init(&all[i], &local, i < 3 ? "leave" : "other", 40 + i, true);
        begin(&all[i]);
    }
    if (!all_are(&local, all, 4, HELD) || ask_waiting(&next, "leave", 50) != HELD)
        exit(2);
    ask_for(&all[1], REQ_WITHDRAW);
    check(all_are(&local, &all[1], 1, DONE) && ask_waiting(&next, "leave", 50) == HELD &&
              next.answer.queue.place == 2,
          "a waiter that withdraws leaves the queue, although its process waits for others");
    store_lock_free(all[0].lock);
    check(release(&holder, "leave", 0) == DONE && !was_rung(&next) &&
              record_of(directory, "leave").expires_ms <= clock_now_ms() + 2000,
          "one that is forgotten is handed the lock, for 2 s at most");
    check(all_are(&local, &all[2], 1, DONE), "then it is the next one's turn");
    ask_for(&all[2], REQ_RELEASE);
    check(all_are(&local, &all[2], 1, DONE) && ask_waiting(&next, "leave", 50) == DONE,
          "the one that has withdrawn is passed over");
    local_close(&local);
    local_close(&next);
    local_close(&holder);
}

/* Several locks look on at one file, another one at another. */
static void test_looking_on(void) {
    struct member all[3];
    struct local holder, local;

    hold(directory, &holder, "seen");
    if (local_ask(&holder, REQ_ACQUIRE, "unseen", token_of(0), 0, WAIT_TTL_MS) != DONE ||
        local_open(&local, directory) != DONE)
        exit(2);
    for (int i = 0; i < 3; i++) {
        member_init(&all[i], &local, i < 2 ? "seen" : "unseen", 60 + i, true);
        ask_for(&all[i], REQ_PEEK);
    }
    if (!all_are(&local, all, 3, DONE))
        exit(2);
    for (int i = 0; i < 3; i++)
        listen_only(&all[i]);
    all[0].outcome = all[1].outcome = UNSURE;
    check(release(&holder, "seen", 0) == DONE && all_are(&local, all, 2, DONE) &&
              all[2].answers == 1,
          "a file that changes wakes all who look on at it, and nobody else");
    store_lock_free(all[0].lock);
    store_lock_free(all[1].lock);
    all[2].outcome = UNSURE;
    check(release(&holder, "unseen", 0) == DONE && all_are(&local, &all[2], 1, DONE),
          "the others go on watching");
    local_close(&local);
    local_close(&holder);
}

static void test_few_descriptors(void) {
    static struct member all[MANY];
    struct rlimit found, few;
    struct local local;
    int living = 0;

    if (local_open(&local, directory) != DONE || getrlimit(RLIMIT_NOFILE, &found) != 0)
        exit(2);
    few = (struct rlimit){.rlim_cur = MANY, .rlim_max = found.rlim_max};
    setrlimit(RLIMIT_NOFILE, &few);
    for (int i = 0; i < MANY; i++) {
        char key[24];

        snprintf(key, sizeof key, "alive %d", i);
        member_init(&all[i], &local, key, 100 + i, false);
        all[i].request.alive = true;
        begin(&all[i]);
    }
    check(all_are(&local, all, MANY, DONE),
          "a process holds more locks than it has descriptors to show its life with");
    for (int i = 0; i < MANY; i++)
        living += ((struct local_lock *)all[i].lock)->file.liveness_fd >= 0;
    check(living > MANY / 2 && living < MANY, "it shows it for %d of %d", living, MANY);
    setrlimit(RLIMIT_NOFILE, &found);
    local_close(&local);
}

/* More lives are shown than a forked process can be told to keep. */
static void test_fork(void) {
    enum { LIVES = STORE_MAX_KEPT_FDS + 2 };
    static struct member all[LIVES];
    struct local local;
    int kept[STORE_MAX_KEPT_FDS];
    unsigned count;

    if (local_open(&local, directory) != DONE)
        exit(2);
    for (int i = 0; i < LIVES; i++) {
        char key[24];

        snprintf(key, sizeof key, "life %d", i);
        member_init(&all[i], &local, key, 70 + i, false);
        all[i].request.alive = true;
        begin(&all[i]);
    }
    if (!all_are(&local, all, LIVES, DONE))
        exit(2);
    count = store_after_fork(local.store, kept);
    for (int fd = 3; fd < 100; fd++) {
        bool keep = false;

        for (unsigned i = 0; i < count; i++)
            keep = keep || kept[i] == fd;
        if (!keep)
            close(fd);
    }
    for (int i = 0; i < LIVES; i++)
        ask_for(&all[i], REQ_RENEW);
    check(count == STORE_MAX_KEPT_FDS && all_are(&local, all, LIVES, DONE),
          "a forked process that closed all but what it was told to keep renews all leases");
    local_close(&local);
}

int main(void) {
    signal(SIGPIPE, SIG_IGN);
    local_make(directory);
    test_many();
    test_same_key();
    test_busy_flock();
    test_full_bell();
    test_leaving();
    test_looking_on();
    test_few_descriptors();
    test_fork();
    check(count_bells(directory) == 0, "no bell is left");
    local_remove(directory);
    return check_done();
}
