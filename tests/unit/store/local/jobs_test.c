/* jobs_test.c - the files in which the local store keeps results, successes and stops.
 * tools/oracle.py compares the rules themselves. */
#include "store/local/group.h"

#include <glob.h>
#include <sys/resource.h>

#include "base/file.h"
#include "base/text.h"

#define TOKEN_PREFIX    "vl1:0123456789abcdef0123456789abcdef"
#define REDACTED_PREFIX "vl1:00000000000000000000000000000000"
#define BOB_SUFFIX      ":1:2:host:bob"

enum { CLIENTS = 4, DAY_MS = 86400000 };

static struct local clients[CLIENTS];
static struct local *const client = &clients[0];
static struct last_result history;

static bool read_history(const char *key) {
    return local_send(client, key, (struct request){.kind = REQ_PEEK, .peek.history = &history},
                      NOBODYS) == DONE;
}

static bool has_result(const char *outcome, int status) {
    return read_history("k") && history.has_run && !history.stale &&
           history.last.status == status && strcmp(history.last.outcome, outcome) == 0;
}

static enum outcome release_with_status(int number, int status, int64_t once_ms) {
    return send_as(client, number,
                   (struct request){.kind = REQ_RELEASE,
                                    .job = {.result = {.outcome = "done",
                                                       .status = status,
                                                       .ending =
                                                           status ? RUN_FAILED : RUN_SUCCEEDED},
                                            .once_ms = once_ms}});
}

static bool run_job(const char *key, const char *token, int64_t once_ms) {
    struct request request = {.token = token,
                              .ttl_ms = DAY_MS,
                              .job = {.result = {.outcome = "done", .ending = RUN_SUCCEEDED},
                                      .once_ms = once_ms}};

    if (local_send(client, key, request, 1) != DONE)
        return false;
    request.kind = REQ_RELEASE;
    return local_send(client, key, request, 1) == DONE && !client->answer.result.unrecorded;
}

static void test_damaged_history_does_not_affect_lock(void) {
    char longest[TOKEN_MAX_BYTES + 1], key[KEY_MAX_BYTES + 1], bytes[RECORD_BYTES];
    bool ok = run_job("k", TOKEN_PREFIX BOB_SUFFIX, 0) && acquire_share(client, 1, 1) == DONE;
    int fd = open_lock_file();

    ok = ok && pread(fd, bytes, sizeof bytes, 0) == (ssize_t)sizeof bytes;
    for (off_t at = SLOT_BYTES - JOB_STATE_BYTES; ok && at < SLOT_BYTES - JOB_STATE_BYTES + 200;
         at++)
        ok = file_write_at(fd, "\xff", 1, at) && file_write_at(fd, "\xff", 1, SLOT_BYTES + at) &&
             is_holder(client, 1) && read_history("k") &&
             (!history.has_run || history.last.status == 0) &&
             file_write_at(fd, bytes, sizeof bytes, 0);
    close(fd);
    check(ok, "a damaged journal changes nothing of the lock, and tells of no other result");
    snprintf(longest, sizeof longest, TOKEN_PREFIX ":%0475d", 0);
    snprintf(key, sizeof key, "%01024d", 0);
    check(run_job(key, longest, DAY_MS) && read_history(key) &&
              strlen(history.last.who) == TOKEN_MAX_BYTES,
          "the longest key and token have room");
}

static void test_release_succeeds_if_result_cannot_be_written(void) {
    struct rlimit found, small;
    bool ok = true;

    getrlimit(RLIMIT_FSIZE, &found);
    small = (struct rlimit){.rlim_cur = SLOT_BYTES + 1024, .rlim_max = found.rlim_max};
    /* The second pass adds a renewal, so that the release writes the other copy of the record. */
    for (int i = 0; ok && i < 2; i++) {
        ok = acquire_share(client, i, 1) == DONE && (i == 0 || renew(client, i) == DONE);
        setrlimit(RLIMIT_FSIZE, &small);
        ok = ok && release_with_status(i, 0, 0) == DONE && local_is_free(client, "k");
        setrlimit(RLIMIT_FSIZE, &found);
    }
    check(ok, "a release that cannot write its result still releases");
}

static enum outcome acquire_once(struct local *local, int number, int64_t once_ms) {
    return send_as(local, number,
                   (struct request){.kind = REQ_ACQUIRE, .waits = true, .job.once_ms = once_ms});
}

static bool is_declined_as_done(struct local *local, int number) {
    return acquire_once(local, number, DAY_MS) == HELD &&
           local->answer.declined.why == DECLINED_DONE;
}

/* Returns the number of --once files, and writes the path of the first to `path`. */
static size_t count_once_files(char path[400]) {
    glob_t found = {0};
    size_t count;

    snprintf(path, 400, "%s/" ONCE_FILE_PREFIX "*", directory);
    count = glob(path, 0, NULL, &found) == 0 ? found.gl_pathc : 0;
    if (count)
        snprintf(path, 400, "%s", found.gl_pathv[0]);
    globfree(&found);
    return count;
}

static void test_only_once_success_blocks_later_runs(void) {
    char path[400];

    check(run_job("k", "forced", 0) && acquire_once(client, 1, DAY_MS) == DONE &&
              release_with_status(1, 3, DAY_MS) == DONE && acquire_once(client, 2, DAY_MS) == DONE,
          "neither a failure nor a run without --once holds a run back");
    check(acquire_once(&clients[1], 3, DAY_MS) == HELD &&
              acquire_or_queue(&clients[2], 4, 1) == HELD &&
              release_with_status(2, 0, DAY_MS) == DONE && is_declined_as_done(&clients[1], 3) &&
              is_holder(client, 4) && has_result("done", 0) &&
              clients[1].answer.grant.since_ms == history.success_ms,
          "after a success a waiter passes its claim on, which leaves the result fresh");
    snprintf(path, sizeof path, "%s/k", directory);
    check(is_declined_as_done(client, 5) && unlink(path) == 0 && reclaim_by(client, CLOCK_NEVER) &&
              is_declined_as_done(client, 5),
          "the success outlasts the lock's file");
    local_sleep_until(clock_now_ms() + 3);
    check(acquire_once(client, 6, 1) == DONE && release_with_status(6, 0, 1) == DONE,
          "the duration of the new run's --once decides");
    local_sleep_until(clock_now_ms() + 3);
    check(reclaim_by(client, CLOCK_NEVER) && count_once_files(path) == 1 &&
              is_declined_as_done(client, 7),
          "a success outlasts its own DUR");
}

static void test_bad_once_file_is_ignored_or_replaced(void) {
    struct directory *dir = &((struct local_store *)client->store)->dir;
    char path[400], other[400], text[8];
    int64_t ahead_ms = clock_wall_ms() + 2 * DAY_MS;
    struct once_file ahead = {.used_ms = ahead_ms, .success.began_ms = ahead_ms};

    check(once_file_write(dir, &(struct record){.key = "k"}, &ahead) &&
              acquire_once(client, 1, DAY_MS) == DONE,
          "a success in the far future does not count");
    snprintf(other, sizeof other, "%s/.other", directory);
    local_put(other, "mine", 4);
    check(count_once_files(path) == 1 && unlink(path) == 0 && link(other, path) == 0 &&
              release_with_status(1, 0, DAY_MS) == DONE && is_declined_as_done(client, 2) &&
              file_read_small(other, text, sizeof text) == 4,
          "another file under the name is replaced, and not written to");
    check(truncate(path, 20) == 0 && acquire_once(client, 3, DAY_MS) == DONE,
          "a damaged file tells of no success");
    check(unlink(path) == 0 && mkdir(path, 0700) == 0 &&
              release_with_status(3, 0, DAY_MS) == DONE && client->answer.result.unrecorded &&
              local_is_free(client, "k"),
          "if a success cannot be recorded, the release says so, and still releases");
}

static void test_stopped_lock_stays_blocked_until_holder_ends(void) {
    const struct request stop = {.kind = REQ_STOP, .revocation.by = TOKEN_PREFIX BOB_SUFFIX};
    const struct request end = {.kind = REQ_RELEASE,
                                .job.ends_stop = true,
                                .job.result.outcome = "lost"};
    uint64_t fence;

    check(send_as(&clients[1], 1, (struct request){.kind = REQ_ACQUIRE, .alive = true}) == DONE &&
              acquire_or_queue(&clients[2], 2, 1) == HELD && send_as(client, 1, stop) == DONE &&
              send_as(client, 1, stop) == DONE && client->answer.grant.stopping &&
              has_result("lost", -1),
          "a stop puts its marker in place of the token, and is the result");
    lapse(directory, "k");
    check(renew(&clients[1], 1) == LOST && clients[1].answer.loss_reason == LOSS_REASON_STOPPED &&
              strcmp(clients[1].answer.holder, REDACTED_PREFIX BOB_SUFFIX) == 0 &&
              release(client, "k", 1) == LOST && acquire_or_queue(&clients[2], 2, 1) == HELD,
          "the holder learns who stopped it, and the marker lasts while the holder lives");
    check(send_as(client, 3, end) == LOST && !is_holder(client, 2) &&
              send_as(&clients[1], 1, end) == LOST &&
              clients[1].answer.loss_reason == LOSS_REASON_STOPPED &&
              acquire_or_queue(&clients[2], 2, 1) == DONE && has_result("lost", -1),
          "only the stopped holder removes the marker, which hands the lock off");
    fence = clients[2].answer.fence;
    send_as(client, 2, stop);
    lapse(directory, "k");
    check(send_as(client, 2, (struct request){.kind = REQ_RECOVER, .fence = fence}) == LOST &&
              local_is_free(client, "k"),
          "a stop's marker expires with the lease, and the grant is not recovered");
    check(renew(client, 2) == LOST && client->answer.loss_reason == LOSS_REASON_STOPPED &&
              !client->answer.grant.stopping &&
              strcmp(client->answer.holder, REDACTED_PREFIX BOB_SUFFIX) == 0 &&
              renew(client, 3) == LOST && client->answer.loss_reason != LOSS_REASON_STOPPED,
          "its holder still learns who stopped it");
    check(send_as(client, 4, (struct request){.kind = REQ_ACQUIRE, .ttl_ms = TTL_NONE}) == DONE &&
              send_as(client, 4, stop) == DONE && client->answer.ttl_ms == TTL_NONE,
          "the marker of a lock without expiry has none");
}

int main(void) {
    static void (*const tests[])(void) = {test_damaged_history_does_not_affect_lock,
                                          test_release_succeeds_if_result_cannot_be_written,
                                          test_only_once_success_blocks_later_runs,
                                          test_bad_once_file_is_ignored_or_replaced,
                                          test_stopped_lock_stays_blocked_until_holder_ends};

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
