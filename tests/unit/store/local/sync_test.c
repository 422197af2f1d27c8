/* sync_test.c - which requests wait for the disk, and what they answer if it fails. */
#include "store/local/local.h"

#include <errno.h>

#include "store/local/internal.h"

#define PAUSE_TOKEN "vl1:0:0:2147483647:host:"
#define SERIAL(n) \
    { .latest = true, .has_serial = true, .serial = (n) }

enum { HOUR_MS = 3600000 };

static const struct armed_pause armed = {.ms = HOUR_MS, .token = PAUSE_TOKEN};
static struct underlying_pause during;
static struct local local;
static const struct directory *dir;
static const char *key;

/* What has been synced: 'l' is the lock's file, 's' the file of its serial, 'd' the directory. */
static char synced[16];
static char failing;            /* the sync of this file fails */
static int creation_error;      /* no file can be created, for this reason */
static void (*meanwhile)(void); /* is called during each sync */

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's are reserved */
int fsync(int fd) {
    struct stat file, lock;
    char letter;

    if (fstat(fd, &file) != 0 || fstatat(dir->fd, key, &lock, 0) != 0)
        exit(2);
    letter = S_ISDIR(file.st_mode) ? 'd' : file.st_ino == lock.st_ino ? 'l' : 's';
    snprintf(synced + strlen(synced), sizeof synced - strlen(synced), "%c", letter);
    if (meanwhile)
        meanwhile();
    errno = EIO;
    return letter == failing ? -1 : 0;
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int fdatasync(int fd) {
    errno = creation_error;
    return fd < 0 || creation_error ? -1 : 0;
}

static enum outcome send_as(const char *token, struct request request) {
    request.token = token;
    request.ttl_ms = request.ttl_ms ? request.ttl_ms : HOUR_MS;
    *synced = '\0';
    return local_send(&local, key, request, request.tell ? NOBODYS : *token);
}

static enum outcome acquire(struct job job) {
    return send_as("alice", (struct request){.kind = REQ_ACQUIRE, .job = job});
}

static void withdraw(void) {
    send_as("alice", (struct request){.kind = REQ_WITHDRAW});
}

/* Returns the lock's stored serial, or -1. */
static int stored_serial(void) {
    struct once_file file;

    return once_file_read(dir, key, &file, NULL) == DONE && file.has_serial ? (int)file.serial : -1;
}

static void test_what_is_synced(void) {
    static const struct {
        const char *what, *token, *synced;
        struct request request;
    } steps[] = {
        {"an acquire", "alice", "", {.kind = REQ_ACQUIRE}},
        {"a renewal", "alice", "", {.kind = REQ_RENEW, .ttl_ms = 2 * HOUR_MS}},
        {"a pause", "alice", "ld", {.kind = REQ_PAUSE, .job.pause = PAUSE_TOKEN}},
        {"a refused acquire", "bob", "", {.kind = REQ_ACQUIRE}},
        {"a longer pause", PAUSE_TOKEN, "ld", {.kind = REQ_EXTEND}},
        {"a run during the pause", "bob", "", {.kind = REQ_ACQUIRE, .job.during = &during}},
        {"its release", "bob", "", {.kind = REQ_RELEASE}},
        {"the end of the pause", PAUSE_TOKEN, "ld", {.kind = REQ_BREAK}},
        {"an armed grant", "alice", "ld", {.kind = REQ_ACQUIRE, .job.unless = &armed}},
        {"the same request again", "alice", "", {.kind = REQ_ACQUIRE, .job.unless = &armed}},
        {"its renewal", "alice", "", {.kind = REQ_RENEW, .ttl_ms = 2 * HOUR_MS}},
        {"its release", "alice", "ld", {.kind = REQ_RELEASE}},
        {"a first serial of 0", "alice", "sd", {.kind = REQ_ACQUIRE, .job = SERIAL(0)}},
        {"its release", "alice", "", {.kind = REQ_RELEASE}},
        {"the same serial", "alice", "", {.kind = REQ_ACQUIRE, .job = SERIAL(0)}},
        {"its release", "alice", "", {.kind = REQ_RELEASE}},
        {"a higher serial", "alice", "sd", {.kind = REQ_ACQUIRE, .job = SERIAL(1)}},
    };

    key = "steps";
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        enum outcome outcome = send_as(steps[i].token, steps[i].request);

        check((outcome == DONE || outcome == HELD) && strcmp(synced, steps[i].synced) == 0,
              "%s syncs '%s'", steps[i].what, steps[i].synced);
    }
    check(once_file_sync(dir, "forgotten") == 0, "a serial that is gone needs no sync");
}

static bool cannot_write(const char *text) {
    return local.why.status == EXIT_CANNOT_WRITE && strstr(local.why.text, text);
}

static void test_failed_acquires(void) {
    static const struct {
        const char *key, *text;
        char failing;
        struct job job;
    } rows[] = {
        {"serial", "cannot write the serial to", 's', SERIAL(5)},
        {"name-of-serial", "cannot write the serial to", 'd', SERIAL(5)},
        {"pause", "cannot write the pause to", 'l', {.unless = &armed}},
        {"name-of-pause", "cannot write the pause to", 'd', {.unless = &armed}},
        {"both",
         "cannot write the serial to",
         's',
         {.latest = true, .has_serial = true, .serial = 5, .unless = &armed}},
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        key = rows[i].key;
        failing = rows[i].failing;
        check(acquire(rows[i].job) == UNSURE && cannot_write(rows[i].text) && stored_serial() == -1,
              "if the %s cannot be synced, the acquire must be withdrawn, and leaves no serial",
              key);
        withdraw();
    }
}

static void test_failed_pauses(void) {
    const struct request pause = {.kind = REQ_PAUSE, .job.pause = PAUSE_TOKEN};

    key = "paused";
    failing = 'l';
    acquire((struct job){.is_run = false});
    check(send_as("alice", pause) == FAILED && cannot_write("cannot write the pause to"),
          "a pause that cannot be synced fails");
    check(send_as(PAUSE_TOKEN, (struct request){.kind = REQ_BREAK}) == DONE && *synced &&
              local_is_free(&local, key),
          "the end of a pause succeeds all the same");
}

static void store_higher_serial(void) {
    struct once_file file = {.has_serial = true, .serial = 30, .used_ms = clock_wall_ms()};
    struct record record = {.fence = 0};

    stpcpy(record.key, key);
    if (!once_file_write(dir, &record, &file))
        exit(2);
}

static void forget_serial(void) {
    if (!once_file_remove_by_key(dir, key))
        exit(2);
}

static void test_restored_serial(void) {
    static const struct {
        const char *key;
        void (*meanwhile)(void);
        struct job job;
        int left;
    } rows[] = {
        {"raised", NULL, SERIAL(20), 10},
        {"raised-further-meanwhile", store_higher_serial, SERIAL(20), 30},
        {"forgotten-meanwhile", forget_serial, SERIAL(20), -1},
        {"repeated",
         NULL,
         {.latest = true, .has_serial = true, .serial = 10, .unless = &armed},
         10},
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        key = rows[i].key;
        failing = '\0';
        acquire((struct job)SERIAL(10));
        withdraw();
        failing = 'd';
        meanwhile = rows[i].meanwhile;
        check(acquire(rows[i].job) == UNSURE && stored_serial() == rows[i].left,
              "after a failed sync, the serial 10 that was %s is %d", key, rows[i].left);
        meanwhile = NULL;
        withdraw();
    }
}

static void test_unsaved_serial(void) {
    static const struct {
        int error;
        const char *advice;
    } rows[] = {{ENOSPC, "free some space"}, {EDQUOT, "free some space"}, {EIO, "with ls -l"}};

    key = "unsaved";
    failing = '\0';
    acquire((struct job){.is_run = false});
    withdraw();
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        creation_error = rows[i].error;
        check(acquire((struct job)SERIAL(1)) == FAILED && cannot_write(rows[i].advice) &&
                  local_is_free(&local, key),
              "a serial that cannot be saved (%s) leaves the lock free", strerror(rows[i].error));
    }
    creation_error = 0;
}

static void test_unwritten_grant(void) {
    struct rlimit limit;
    enum outcome outcome;

    signal(SIGXFSZ, SIG_IGN);
    getrlimit(RLIMIT_FSIZE, &limit);
    setrlimit(RLIMIT_FSIZE, &(struct rlimit){.rlim_cur = 0, .rlim_max = limit.rlim_max});
    outcome = acquire((struct job){.unless = &armed});
    setrlimit(RLIMIT_FSIZE, &limit);
    check(outcome == FAILED && local.why.status == EXIT_CANNOT_WRITE && !*synced,
          "an armed grant that cannot be written fails for that reason, without a sync");
}

int main(void) {
    char directory[256];

    local_make(directory);
    if (local_open(&local, directory) != DONE)
        return 2;
    dir = &((struct local_store *)(void *)local.store)->dir;
    test_what_is_synced();
    test_failed_acquires();
    test_failed_pauses();
    test_restored_serial();
    test_unsaved_serial();
    test_unwritten_grant();
    local_close(&local);
    local_remove(directory);
    return check_done();
}
