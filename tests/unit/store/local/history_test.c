/* history_test.c - how long the local store keeps job history, and in which files. tools/oracle.py
 * checks the contents of the history. */
#include "store/local/group.h"

#include <glob.h>
#include <sys/vfs.h>

#include "base/text.h"

#define TOKEN_PREFIX    "vl1:0123456789abcdef0123456789abcdef"
#define REDACTED_PREFIX "vl1:00000000000000000000000000000000"
#define BOB_SUFFIX      ":1:2:host:bob"

enum { CLIENTS = 3, DAY_MS = 86400000 };

/* Two keys with the same text_hash(). */
static const char *const colliding_keys[] = {"8yn0iYCKYHlIj4-BwPqk", "GReLUrM4wMqfg9yzV3KQ"};

static struct local clients[CLIENTS];
static struct local *const client = &clients[0];
static struct last_result history;
static int next_id = 100;

static const struct job once_job = {.result = {.outcome = "done", .ending = RUN_SUCCEEDED},
                                    .once_ms = DAY_MS};

static const struct directory *dir_of(const struct local *local) {
    return &((struct local_store *)local->store)->dir;
}

static bool read_history(const char *key) {
    return local_send(client, key, (struct request){.kind = REQ_PEEK, .peek.history = &history},
                      NOBODYS) == DONE;
}

static enum outcome send_request(const char *key, enum request_kind kind, int64_t ttl_ms,
                                 struct job job) {
    struct request request = {.kind = kind,
                              .token = TOKEN_PREFIX BOB_SUFFIX,
                              .ttl_ms = ttl_ms,
                              .job = job};

    return local_send(client, key, request, kind == REQ_ACQUIRE ? ++next_id : next_id);
}

static bool run_job(const char *key, struct job job) {
    return send_request(key, REQ_ACQUIRE, DAY_MS, job) == DONE &&
           !client->answer.result.unrecorded && send_request(key, REQ_RELEASE, 0, job) == DONE &&
           !client->answer.result.unrecorded;
}

static bool is_declined(const char *key, struct job job, enum declined why) {
    return send_request(key, REQ_ACQUIRE, DAY_MS, job) == HELD &&
           client->answer.declined.why == why;
}

static struct job job_with_serial(uint64_t serial) {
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

/* Garbage-collects the lock's file, as a release does on a nearly full disk. Returns true if the
 * file is gone. */
static bool gc_removes_file(const char *key) {
    local_gc_lock_file((struct local_lock *)local_lock(client, key));
    return count_files(key) == 0;
}

static bool fakes_tiny_disk;

/* Replaces libc's fstatfs() to fake a file system of one block, on which the store keeps no unused
 * lock files. */
int fstatfs(int fildes, struct statfs *buf) {
    int result = statfs(directory, buf);

    (void)fildes;
    buf->f_blocks = fakes_tiny_disk ? 1 : buf->f_blocks;
    return result;
}

/* Backdates the lock's --once file, as if the lock was last used `days` days ago. */
static bool age_once_file(const char *key, int64_t days) {
    struct record record = {0};
    struct once_file once_file;

    snprintf(record.key, sizeof record.key, "%s", key);
    if (once_file_read(dir_of(client), key, &once_file, NULL) != DONE || !once_file.used_ms)
        return false;
    once_file.used_ms = clock_wall_ms() - days * DAY_MS;
    once_file.success.until_ms = once_file.success.began_ms ? once_file.used_ms : 0;
    return once_file_write(dir_of(client), &record, &once_file);
}

static void count_key(void *count, const char *key) {
    *(int *)count += strcmp(key, "k") == 0;
}

static bool is_listed(void) {
    int count = 0;
    struct listing listing = {.begins = "", .found = count_key, .arg = &count};

    return local_send(client, "k", (struct request){.kind = REQ_LIST, .listing = &listing},
                      NOBODYS) == DONE &&
           count == 1;
}

static void test_history_survives_removal_of_lock_file(void) {
    struct last_result before;

    check(run_job("k", once_job) &&
              run_job("k",
                      (struct job){
                          .result = {.outcome = "done", .status = 3, .ending = RUN_FAILED}}) &&
              is_declined("k", once_job, DECLINED_DONE) &&
              send_request("k", REQ_ACQUIRE, 1, (struct job){0}) == DONE,
          "a job succeeds, fails, is held back, and is acquired for a moment");
    local_sleep_until(clock_now_ms() + 3);
    check(read_history("k") && history.died && history.stale && history.held_back_ms,
          "a lease that expires is recorded as a death");
    before = history;
    fakes_tiny_disk = true;
    check(local_gc_directory((struct local_store *)client->store, true) == GC_DONE &&
              count_files("k") == 0 && read_history("k") && history.last.status == 3 &&
              history.last.started_ms == before.last.started_ms &&
              history.success_ms == before.success_ms && history.died && history.stale &&
              history.held_back_ms == before.held_back_ms &&
              history.once_until_ms == before.success_ms + DAY_MS && is_listed(),
          "without its file the lock has the same history, and is listed");
    fakes_tiny_disk = false;
    check(send_request("k", REQ_ACQUIRE, DAY_MS, (struct job){0}) == DONE && read_history("k") &&
              history.last.status == 3 && strcmp(history.dead, REDACTED_PREFIX BOB_SUFFIX) == 0 &&
              is_listed(),
          "a new lock file continues the history");
    check(send_request("k", REQ_RELEASE, 0, (struct job){0}) == DONE && gc_removes_file("k") &&
              send_request("k", REQ_FORGET, 0, (struct job){0}) == DONE && read_history("k") &&
              !history.has_run && !history.success_ms && count_files(ONCE_FILE_PREFIX "*") == 0 &&
              !is_listed(),
          "forget needs no file of the lock, and leaves none");
}

static void test_success_expires_after_36_days_but_no_serial(void) {
    check(run_job("k", once_job) && run_job("s", job_with_serial(7)) && age_once_file("k", 40) &&
              age_once_file("s", 40) && reclaim_by(client, CLOCK_NEVER) &&
              count_files(ONCE_FILE_PREFIX "*") == 2,
          "a success and a serial stay while their locks are in use");
    check(gc_removes_file("k") && gc_removes_file("s") && age_once_file("k", 35) &&
              age_once_file("s", 35) && reclaim_by(client, CLOCK_NEVER) &&
              count_files(ONCE_FILE_PREFIX "*") == 2 &&
              is_declined("s", job_with_serial(6), DECLINED_SUPERSEDED) &&
              client->answer.declined.serial == 7,
          "a success and a serial stay for 35 days after the last use");
    check(gc_removes_file("s") && age_once_file("k", 37) && age_once_file("s", 37) &&
              reclaim_by(client, CLOCK_NEVER) && count_files(ONCE_FILE_PREFIX "*") == 1,
          "a success is removed 37 days after the last use");
    check(age_once_file("s", 4000) && reclaim_by(client, CLOCK_NEVER) &&
              is_declined("s", job_with_serial(6), DECLINED_SUPERSEDED) &&
              send_request("s", REQ_FORGET, 0, (struct job){0}) == DONE &&
              count_files(ONCE_FILE_PREFIX "*") == 0,
          "a serial stays until it is forgotten");
}

static void test_scheduled_job_is_kept_36_days_past_due(void) {
    int64_t now_ms = clock_wall_ms();
    struct job job = once_job;

    job.scheduled = true;
    job.period = (struct period){.begins_ms = now_ms - (int64_t)65 * DAY_MS, .is_hour = true};
    job.period.ends_ms = now_ms - (int64_t)35 * DAY_MS;
    check(run_job("k", job) && gc_removes_file("k") && age_once_file("k", 65) &&
              reclaim_by(client, CLOCK_NEVER) && read_history("k") &&
              history.due_ms == job.period.ends_ms && is_listed(),
          "a job stays 35 days after it was due, however long its lock was not used");
    job.period.ends_ms = now_ms - (int64_t)37 * DAY_MS;
    check(run_job("gone", job) && gc_removes_file("gone") && age_once_file("gone", 65) &&
              reclaim_by(client, CLOCK_NEVER) && read_history("gone") && !history.due_ms,
          "a job is removed 37 days after it was due");
}

static void test_colliding_keys_keep_separate_successes(void) {
    check(text_hash(colliding_keys[0], strlen(colliding_keys[0])) ==
                  text_hash(colliding_keys[1], strlen(colliding_keys[1])) &&
              run_job(colliding_keys[0], once_job) &&
              send_request(colliding_keys[1], REQ_FORGET, 0, once_job) == DONE &&
              is_declined(colliding_keys[0], once_job, DECLINED_DONE),
          "forget leaves the success of another key with the same hash");
    check(run_job(colliding_keys[1], once_job) &&
              is_declined(colliding_keys[0], once_job, DECLINED_DONE) &&
              is_declined(colliding_keys[1], once_job, DECLINED_DONE),
          "two keys with the same hash each have their own success");
    check(send_request(colliding_keys[0], REQ_FORGET, 0, once_job) == DONE &&
              is_declined(colliding_keys[1], once_job, DECLINED_DONE) &&
              run_job(colliding_keys[0], once_job),
          "the second keeps it when the first is forgotten");
}

static void test_gc_removes_only_unneeded_files(void) {
    const struct job plain = {0};
    struct record record;
    int fd;

    check(send_request("k", REQ_ACQUIRE, DAY_MS, plain) == DONE &&
              send_request("k", REQ_HOLD_FOR, DAY_MS, (struct job){.result = once_job.result}) ==
                  DONE &&
              !gc_removes_file("k"),
          "a lock that --hold-for keeps has its file");
    lapse(directory, "k");
    check(read_history("k") && !history.died && gc_removes_file("k"),
          "the file is removed once --hold-for has expired");
    send_request("k", REQ_ACQUIRE, DAY_MS, plain);
    send_request("k", REQ_STOP, 0, plain);
    lapse(directory, "k");
    check(gc_removes_file("k"), "the file of a stopped lock is removed once it has expired");
    acquire_share(client, 1, 2);
    expire_lease(client, 1);
    check(gc_removes_file("k"), "the file of an expired shared lock is removed");
    send_request("k", REQ_ACQUIRE, DAY_MS, plain);
    lapse(directory, "k");
    check(!gc_removes_file("k"), "the file of a lease that can be recovered stays");
    record = record_of(directory, "k");
    record.host.boot[0] = record.host.boot[0] == '0' ? '1' : '0';
    fd = open_lock_file();
    check(record_write(fd, &record) && !gc_removes_file("k"),
          "the file of a recoverable lease stays after a reboot");
    check(futimens(fd, (struct timespec[]){{.tv_nsec = UTIME_OMIT},
                                           {.tv_sec = clock_wall_ms() / 1000 - 37 * 86400}}) == 0 &&
              gc_removes_file("k"),
          "the file of a recoverable lease is removed after 37 days");
    close(fd);
}

static enum outcome acquire_latest(struct local *local, int number) {
    return send_as(local, number, (struct request){.waits = true, .job.latest = true});
}

static void test_file_stays_until_superseded_waiter_asks(void) {
    check(acquire_share(client, 0, 1) == DONE && acquire_latest(&clients[1], 1) == HELD &&
              acquire_latest(&clients[2], 2) == HELD && release(client, "k", 0) == DONE &&
              acquire_latest(&clients[2], 2) == DONE && release(&clients[2], "k", 2) == DONE &&
              !gc_removes_file("k"),
          "a file stays while a waiter does not know that it was superseded");
    check(acquire_latest(&clients[1], 1) == HELD &&
              clients[1].answer.declined.why == DECLINED_SUPERSEDED && gc_removes_file("k"),
          "the file is removed once the superseded waiter has been told");
}

static void test_run_does_not_supersede_itself(void) {
    const struct job job = {.latest = true, .began_ms = clock_now_ms()};
    bool ok = true;

    for (int i = 0; ok && i < 300; i++)
        ok = run_job("k", job);
    check(ok, "a run that asks anew does not outrank itself");
}

static void test_recovered_holder_does_not_count_as_dead(void) {
    struct request request = {.kind = REQ_RECOVER};
    int64_t since_ms;

    acquire_share(client, 1, 1);
    request.fence = client->answer.fence;
    since_ms = client->answer.grant.since_ms;
    expire_lease(client, 1);
    check(read_history("k") && history.died && send_as(client, 1, request) == DONE &&
              client->answer.grant.since_ms == since_ms && read_history("k") && !history.died,
          "a holder that recovers its lock has not died, and holds it since its grant");
}

static bool is_truncation_of(const char *name, const char *whole) {
    size_t length = strlen(name);

    return length > 60 && strncmp(name, whole, length) == 0 &&
           (!whole[length] || text_begins(whole + length, "%C3"));
}

static void test_long_names_are_cut_between_characters(void) {
    struct job_state job_state = {
        .history = {.has_run = true, .last.outcome = "done", .died = true}};
    struct job_state read = {0};
    char name[TOKEN_MAX_BYTES + 1] = REDACTED_PREFIX ":1:2:host:", bytes[JOB_STATE_BYTES];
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
              is_truncation_of(read.history.blocked_by, name) &&
              is_truncation_of(read.history.dead, name) &&
              is_truncation_of(read.history.superseder, name) &&
              is_truncation_of(read.granted.name, name),
          "names that do not fit lose whole characters of their notes, and the result's lose none");
}

int main(void) {
    static void (*const tests[])(void) = {test_history_survives_removal_of_lock_file,
                                          test_success_expires_after_36_days_but_no_serial,
                                          test_scheduled_job_is_kept_36_days_past_due,
                                          test_colliding_keys_keep_separate_successes,
                                          test_gc_removes_only_unneeded_files,
                                          test_file_stays_until_superseded_waiter_asks,
                                          test_run_does_not_supersede_itself,
                                          test_recovered_holder_does_not_count_as_dead,
                                          test_long_names_are_cut_between_characters};

    signal(SIGPIPE, SIG_IGN);
    local_make(directory);
    for (size_t i = 0; i < sizeof tests / sizeof *tests; i++) {
        open_clients(clients, CLIENTS);
        tests[i]();
        close_clients(clients, CLIENTS);
    }
    local_remove(directory);
    return check_done();
}
