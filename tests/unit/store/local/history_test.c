/* history_test.c - for how long a directory keeps what it knows of runs, and which files it needs
 * for that. tools/oracle.py compares the facts themselves. */
#include "store/local/group.h"

#include <glob.h>
#include <sys/vfs.h>

#include "base/text.h"

#define SECRET "vl1:0123456789abcdef0123456789abcdef"
#define BLANK  "vl1:00000000000000000000000000000000"
#define OF_BOB ":1:2:host:bob"

enum { CLIENTS = 3, DAY_MS = 86400000 };

/* Two keys with one text_hash(). */
static const char *const twins[] = {"8yn0iYCKYHlIj4-BwPqk", "GReLUrM4wMqfg9yzV3KQ"};

static struct local all[CLIENTS];
static struct local *const one = &all[0];
static struct last_result history;
static int next_id = 100;

static const struct job once = {.result = {"done", 0, RUN_SUCCEEDED, false}, .once_ms = DAY_MS};

static const struct directory *dir_of(const struct local *local) {
    return &((struct local_store *)local->store)->dir;
}

static bool look(const char *key) {
    return local_send(one, key, (struct request){.kind = REQ_PEEK, .history = &history}, NOBODYS) ==
           DONE;
}

static enum outcome ask(const char *key, enum request_kind kind, int64_t ttl_ms, struct job job) {
    struct request request = {.kind = kind, .token = SECRET OF_BOB, .ttl_ms = ttl_ms, .job = job};

    return local_send(one, key, request, kind == REQ_ACQUIRE ? ++next_id : next_id);
}

static bool run(const char *key, struct job job) {
    return ask(key, REQ_ACQUIRE, DAY_MS, job) == DONE && !one->answer.result.unrecorded &&
           ask(key, REQ_RELEASE, 0, job) == DONE && !one->answer.result.unrecorded;
}

static bool is_declined(const char *key, struct job job, enum declined why) {
    return ask(key, REQ_ACQUIRE, DAY_MS, job) == HELD && one->answer.declined.why == why;
}

static struct job with_serial(uint64_t serial) {
    return (struct job){.latest = true, .has_serial = true, .serial = serial};
}

static size_t count_files(const char *pattern) {
    char path[400];
    glob_t found = {0};
    size_t count;

    snprintf(path, sizeof path, "%s/%s", directory, pattern);
    count = glob(path, 0, NULL, &found) == 0 ? found.gl_pathc : 0;
    globfree(&found);
    return count;
}

/* Does what a release does where room is scarce. Returns true if the lock's file is gone. */
static bool loses_file(const char *key) {
    local_gc_lock_file((struct local_lock *)local_lock(one, key));
    return count_files(key) == 0;
}

static bool is_tiny;

/* Stands in for the system's. A file system of one block has no reserve of unused files. */
int fstatfs(int fildes, struct statfs *buf) {
    int result = statfs(directory, buf);

    (void)fildes;
    buf->f_blocks = is_tiny ? 1 : buf->f_blocks;
    return result;
}

/* Makes the once file as old as if the lock was last used so many days ago. */
static bool age_once_file(const char *key, int64_t days) {
    struct record record = {0};
    struct once_file once_file;

    snprintf(record.key, sizeof record.key, "%s", key);
    if (once_file_read(dir_of(one), key, &once_file, NULL) != DONE || !once_file.exists)
        return false;
    once_file.used_ms = clock_wall_ms() - days * DAY_MS;
    once_file.success.until_ms = once_file.success.began_ms ? once_file.used_ms : 0;
    return once_file_write(dir_of(one), &record, &once_file);
}

static void note_key(void *count, const char *key) {
    *(int *)count += strcmp(key, "k") == 0;
}

static bool is_listed(void) {
    int count = 0;
    struct listing listing = {.begins = "", .found = note_key, .arg = &count};

    return local_send(one, "k", (struct request){.kind = REQ_LIST, .listing = &listing}, NOBODYS) ==
               DONE &&
           count == 1;
}

static void test_history_outlasts_file(void) {
    struct last_result before;

    check(run("k", once) && run("k", (struct job){.result = {"done", 3, RUN_FAILED, false}}) &&
              is_declined("k", once, DECLINED_DONE) &&
              ask("k", REQ_ACQUIRE, 1, (struct job){0}) == DONE,
          "a job succeeds, fails, is held back, and is acquired for a moment");
    local_sleep_until(clock_now_ms() + 3);
    check(look("k") && history.died && history.stale && history.held_back_ms, "that was a death");
    before = history;
    is_tiny = true;
    check(local_gc_directory((struct local_store *)one->store, true) == GC_DONE &&
              count_files("k") == 0 && look("k") && history.last.status == 3 &&
              history.last.started_ms == before.last.started_ms &&
              history.success_ms == before.success_ms && history.died && history.stale &&
              history.held_back_ms == before.held_back_ms &&
              history.once_until_ms == before.success_ms + DAY_MS && is_listed(),
          "without its file the lock has the same history, and is listed");
    is_tiny = false;
    check(ask("k", REQ_ACQUIRE, DAY_MS, (struct job){0}) == DONE && look("k") &&
              history.last.status == 3 && strcmp(history.dead, BLANK OF_BOB) == 0 && is_listed(),
          "a new file goes on with it");
    check(ask("k", REQ_RELEASE, 0, (struct job){0}) == DONE && loses_file("k") &&
              ask("k", REQ_FORGET, 0, (struct job){0}) == DONE && look("k") && !history.has_run &&
              !history.success_ms && count_files(ONCE_FILE_PREFIX "*") == 0 && !is_listed(),
          "forget needs no file of the lock, and leaves none");
}

static void test_kept_time(void) {
    check(run("k", once) && run("s", with_serial(7)) && age_once_file("k", 40) &&
              age_once_file("s", 40) && reclaim_by(one, CLOCK_NEVER) &&
              count_files(ONCE_FILE_PREFIX "*") == 2,
          "a success and a serial stay while their locks are in use");
    check(loses_file("k") && loses_file("s") && age_once_file("k", 35) && age_once_file("s", 35) &&
              reclaim_by(one, CLOCK_NEVER) && count_files(ONCE_FILE_PREFIX "*") == 2 &&
              is_declined("s", with_serial(6), DECLINED_SUPERSEDED) &&
              one->answer.declined.serial == 7,
          "and 35 days after that");
    check(loses_file("s") && age_once_file("k", 37) && age_once_file("s", 37) &&
              reclaim_by(one, CLOCK_NEVER) && count_files(ONCE_FILE_PREFIX "*") == 0,
          "but not 37");
}

static void test_kept_after_due(void) {
    int64_t now_ms = clock_wall_ms();
    struct job job = once;

    job.scheduled = true;
    job.period = (struct period){.begins_ms = now_ms - (int64_t)65 * DAY_MS, .is_hour = true};
    job.period.ends_ms = now_ms - (int64_t)35 * DAY_MS;
    check(run("k", job) && loses_file("k") && age_once_file("k", 65) &&
              reclaim_by(one, CLOCK_NEVER) && look("k") && history.due_ms == job.period.ends_ms &&
              is_listed(),
          "a job stays 35 days after it was due, however long its lock was not used");
    job.period.ends_ms = now_ms - (int64_t)37 * DAY_MS;
    check(run("gone", job) && loses_file("gone") && age_once_file("gone", 65) &&
              reclaim_by(one, CLOCK_NEVER) && look("gone") && !history.due_ms,
          "but not 37");
}

static void test_one_hash(void) {
    check(text_hash(twins[0], strlen(twins[0])) == text_hash(twins[1], strlen(twins[1])) &&
              run(twins[0], once) && ask(twins[1], REQ_FORGET, 0, once) == DONE &&
              is_declined(twins[0], once, DECLINED_DONE),
          "forget leaves the success of another key with the same hash");
    check(run(twins[1], once) && is_declined(twins[0], once, DECLINED_DONE) &&
              is_declined(twins[1], once, DECLINED_DONE),
          "each of them has its own");
    check(ask(twins[0], REQ_FORGET, 0, once) == DONE &&
              is_declined(twins[1], once, DECLINED_DONE) && run(twins[0], once),
          "the second keeps it when the first is forgotten");
}

static void test_useless_files(void) {
    const struct job plain = {0};
    struct record record;
    int fd;

    check(ask("k", REQ_ACQUIRE, DAY_MS, plain) == DONE &&
              ask("k", REQ_RESET, DAY_MS, (struct job){.result = once.result}) == DONE &&
              !loses_file("k"),
          "a lock that --hold-for keeps has its file");
    lapse(directory, "k");
    check(look("k") && !history.died && loses_file("k"), "until it expires");
    ask("k", REQ_ACQUIRE, DAY_MS, plain);
    ask("k", REQ_STOP, 0, plain);
    lapse(directory, "k");
    check(loses_file("k"), "a marker that has expired needs none");
    share(one, 1, 2);
    run_out(one, 1);
    check(loses_file("k"), "nor does a group");
    ask("k", REQ_ACQUIRE, DAY_MS, plain);
    lapse(directory, "k");
    check(!loses_file("k"), "a lease that can be recovered does");
    record = record_of(directory, "k");
    record.host.boot[0] = record.host.boot[0] == '0' ? '1' : '0';
    fd = open_lock_file();
    check(record_write(fd, &record) && !loses_file("k"), "also after a reboot");
    check(futimens(fd, (struct timespec[]){{.tv_nsec = UTIME_OMIT},
                                           {.tv_sec = clock_wall_ms() / 1000 - 37 * 86400}}) == 0 &&
              loses_file("k"),
          "but not after 37 days");
    close(fd);
}

static enum outcome ask_latest(struct local *local, int number) {
    return send_as(local, number, (struct request){.waits = true, .job.latest = true});
}

static void test_frozen_waiter(void) {
    check(share(one, 0, 1) == DONE && ask_latest(&all[1], 1) == HELD &&
              ask_latest(&all[2], 2) == HELD && release(one, "k", 0) == DONE &&
              ask_latest(&all[2], 2) == DONE && release(&all[2], "k", 2) == DONE &&
              !loses_file("k"),
          "a file stays while a waiter does not know that it was superseded");
    check(ask_latest(&all[1], 1) == HELD && all[1].answer.declined.why == DECLINED_SUPERSEDED &&
              loses_file("k"),
          "and goes when it knows");
}

static void test_own_rank(void) {
    const struct job job = {.latest = true, .began_ms = clock_now_ms()};
    bool well = true;

    for (int i = 0; well && i < 300; i++)
        well = run("k", job);
    check(well, "a run that asks anew does not outrank itself");
}

static void test_recovered(void) {
    struct request request = {.kind = REQ_RECOVER};
    int64_t since_ms;

    share(one, 1, 1);
    request.fence = one->answer.fence;
    since_ms = one->answer.since_ms;
    run_out(one, 1);
    check(look("k") && history.died && send_as(one, 1, request) == DONE &&
              one->answer.since_ms == since_ms && look("k") && !history.died,
          "a holder that recovers its lock has not died, and holds it since its grant");
}

static bool is_cut_from(const char *name, const char *whole) {
    size_t length = strlen(name);

    return length > 60 && strncmp(name, whole, length) == 0 &&
           (!whole[length] || text_begins(whole + length, "%C3"));
}

static void test_long_names(void) {
    struct job_state job_state = {
        .history = {.has_run = true, .last.outcome = "done", .died = true}};
    struct job_state read = {0};
    char name[TOKEN_MAX_BYTES + 1] = BLANK ":1:2:host:", bytes[JOB_STATE_BYTES];
    char *const names[] = {job_state.history.last.who,   job_state.history.last.by,
                           job_state.history.blocked_by, job_state.history.superseder,
                           job_state.history.dead,       job_state.waiter.name,
                           job_state.granted.name};

    for (size_t used = strlen(name); used + 6 < sizeof name; used += 6)
        memcpy(name + used, "%C3%A4", sizeof "%C3%A4");
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        memcpy(names[i], name, sizeof name);
    job_state_encode(bytes, &job_state, 1);
    job_state_decode((const char *const[]){bytes, bytes}, 1, &read);
    check(strcmp(read.history.last.who, name) == 0 && strcmp(read.history.last.by, name) == 0 &&
              is_cut_from(read.history.blocked_by, name) && is_cut_from(read.history.dead, name) &&
              is_cut_from(read.history.superseder, name) && is_cut_from(read.granted.name, name),
          "names that do not fit lose whole characters of their notes, and the result's lose none");
}

int main(void) {
    static void (*const tests[])(void) = {test_history_outlasts_file,
                                          test_kept_time,
                                          test_kept_after_due,
                                          test_one_hash,
                                          test_useless_files,
                                          test_frozen_waiter,
                                          test_own_rank,
                                          test_recovered,
                                          test_long_names};

    signal(SIGPIPE, SIG_IGN);
    local_make(directory);
    for (size_t i = 0; i < sizeof tests / sizeof *tests; i++) {
        open_all(all, CLIENTS);
        tests[i]();
        close_all(all, CLIENTS);
    }
    local_remove(directory);
    return check_done();
}
