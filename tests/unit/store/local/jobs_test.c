/* jobs_test.c - the files in which the local store keeps results, successes and stops.
 * tools/oracle.py compares the rules themselves. */
#include "store/local/group.h"

#include <glob.h>
#include <sys/resource.h>

#include "base/file.h"
#include "base/text.h"

#define SECRET "vl1:0123456789abcdef0123456789abcdef"
#define BLANK  "vl1:00000000000000000000000000000000"
#define OF_BOB ":1:2:host:bob"

enum { CLIENTS = 4, DAY_MS = 86400000 };

static struct local all[CLIENTS];
static struct local *const one = &all[0];
static struct last_result history;

static bool look(const char *key) {
    return local_send(one, key, (struct request){.kind = REQ_PEEK, .history = &history}, NOBODYS) ==
           DONE;
}

static bool has_result(const char *outcome, int status) {
    return look("k") && history.has_run && !history.stale && history.last.status == status &&
           strcmp(history.last.outcome, outcome) == 0;
}

static enum outcome end_with(int number, int status, int64_t once_ms) {
    return send_as(one, number,
                   (struct request){.kind = REQ_RELEASE,
                                    .job = {.result = {"done", status,
                                                       status ? RUN_FAILED : RUN_SUCCEEDED, false},
                                            .once_ms = once_ms}});
}

static bool run(const char *key, const char *token, int64_t once_ms) {
    struct request request = {.token = token,
                              .ttl_ms = DAY_MS,
                              .job = {.result = {"done", 0, RUN_SUCCEEDED, false},
                                      .once_ms = once_ms}};

    if (local_send(one, key, request, 1) != DONE)
        return false;
    request.kind = REQ_RELEASE;
    return local_send(one, key, request, 1) == DONE && !one->answer.result.unrecorded;
}

static void test_damage(void) {
    char longest[TOKEN_MAX_BYTES + 1], key[KEY_MAX_BYTES + 1], bytes[RECORD_BYTES];
    bool well = run("k", SECRET OF_BOB, 0) && share(one, 1, 1) == DONE;
    int fd = open_lock_file();

    well = well && pread(fd, bytes, sizeof bytes, 0) == (ssize_t)sizeof bytes;
    for (off_t at = SLOT_BYTES - JOB_STATE_BYTES; well && at < SLOT_BYTES - JOB_STATE_BYTES + 200;
         at++)
        well = file_write_at(fd, "\xff", 1, at) && file_write_at(fd, "\xff", 1, SLOT_BYTES + at) &&
               holds(one, 1) && look("k") && (!history.has_run || history.last.status == 0) &&
               file_write_at(fd, bytes, sizeof bytes, 0);
    close(fd);
    check(well, "a damaged journal changes nothing of the lock, and tells of no other result");
    snprintf(longest, sizeof longest, SECRET ":%0475d", 0);
    snprintf(key, sizeof key, "%01024d", 0);
    check(run(key, longest, DAY_MS) && look(key) && strlen(history.last.who) == TOKEN_MAX_BYTES,
          "the longest key and token have room");
}

static void test_size_limit(void) {
    struct rlimit found, small;
    bool well = true;

    getrlimit(RLIMIT_FSIZE, &found);
    small = (struct rlimit){.rlim_cur = SLOT_BYTES + 1024, .rlim_max = found.rlim_max};
    for (int i = 0; well && i < 2; i++) { /* with a renewal in between, the other slot */
        well = share(one, i, 1) == DONE && (i == 0 || renew(one, i) == DONE);
        setrlimit(RLIMIT_FSIZE, &small);
        well = well && end_with(i, 0, 0) == DONE && local_is_free(one, "k");
        setrlimit(RLIMIT_FSIZE, &found);
    }
    check(well, "a release that cannot write its result still releases");
}

static enum outcome ask_once(struct local *local, int number, int64_t once_ms) {
    return send_as(local, number,
                   (struct request){.kind = REQ_ACQUIRE, .waits = true, .job.once_ms = once_ms});
}

static bool is_done(struct local *local, int number) {
    return ask_once(local, number, DAY_MS) == HELD && local->answer.declined.why == DECLINED_DONE;
}

/* Returns how many files of successes there are, and writes the path of the first. */
static size_t successes(char path[400]) {
    glob_t found = {0};
    size_t count;

    snprintf(path, 400, "%s/" ONCE_FILE_PREFIX "*", directory);
    count = glob(path, 0, NULL, &found) == 0 ? found.gl_pathc : 0;
    if (count)
        snprintf(path, 400, "%s", found.gl_pathv[0]);
    globfree(&found);
    return count;
}

static void test_once(void) {
    char path[400];

    check(run("k", "forced", 0) && ask_once(one, 1, DAY_MS) == DONE &&
              end_with(1, 3, DAY_MS) == DONE && ask_once(one, 2, DAY_MS) == DONE,
          "neither a failure nor a run without --once holds a run back");
    check(ask_once(&all[1], 3, DAY_MS) == HELD && queue_for(&all[2], 4, 1) == HELD &&
              end_with(2, 0, DAY_MS) == DONE && is_done(&all[1], 3) && holds(one, 4) &&
              has_result("done", 0) && all[1].answer.since_ms == history.success_ms,
          "after a success a waiter passes its claim on, which leaves the result fresh");
    snprintf(path, sizeof path, "%s/k", directory);
    check(is_done(one, 5) && unlink(path) == 0 && reclaim_by(one, CLOCK_NEVER) && is_done(one, 5),
          "the success outlasts the lock's file");
    local_sleep_until(clock_now_ms() + 3);
    check(ask_once(one, 6, 1) == DONE && end_with(6, 0, 1) == DONE, "the asker's DUR counts");
    local_sleep_until(clock_now_ms() + 3);
    check(reclaim_by(one, CLOCK_NEVER) && successes(path) == 1 && is_done(one, 7),
          "a success outlasts its own DUR");
}

static void test_once_file(void) {
    struct directory *dir = &((struct local_store *)one->store)->dir;
    char path[400], other[400], text[8];
    int64_t ahead_ms = clock_wall_ms() + 2 * DAY_MS;
    struct once_file ahead = {.used_ms = ahead_ms, .success.began_ms = ahead_ms};

    check(once_file_write(dir, &(struct record){.key = "k"}, &ahead) &&
              ask_once(one, 1, DAY_MS) == DONE,
          "a success in the far future does not count");
    snprintf(other, sizeof other, "%s/.other", directory);
    local_put(other, "mine", 4);
    check(successes(path) == 1 && unlink(path) == 0 && link(other, path) == 0 &&
              end_with(1, 0, DAY_MS) == DONE && is_done(one, 2) &&
              file_read_small(other, text, sizeof text) == 4,
          "another file under the name is replaced, and not written to");
    check(truncate(path, 20) == 0 && ask_once(one, 3, DAY_MS) == DONE,
          "a damaged file tells of no success");
    check(unlink(path) == 0 && mkdir(path, 0700) == 0 && end_with(3, 0, DAY_MS) == DONE &&
              one->answer.result.unrecorded && local_is_free(one, "k"),
          "if a success cannot be recorded, the release says so, and still releases");
}

static void test_stop(void) {
    const struct request stop = {.kind = REQ_STOP, .by = SECRET OF_BOB};
    const struct request end = {.kind = REQ_RELEASE,
                                .job.ends_stop = true,
                                .job.result.outcome = "lost"};
    uint64_t fence;

    check(send_as(&all[1], 1, (struct request){.kind = REQ_ACQUIRE, .alive = true}) == DONE &&
              queue_for(&all[2], 2, 1) == HELD && send_as(one, 1, stop) == DONE &&
              send_as(one, 1, stop) == DONE && one->answer.stopping && has_result("lost", -1),
          "a stop puts its marker in place of the token, and is the result");
    lapse(directory, "k");
    check(renew(&all[1], 1) == LOST && all[1].answer.loss_reason == LOSS_REASON_STOPPED &&
              strcmp(all[1].answer.holder, BLANK OF_BOB) == 0 && release(one, "k", 1) == LOST &&
              queue_for(&all[2], 2, 1) == HELD,
          "the holder learns who stopped it, and the marker lasts while the holder lives");
    check(send_as(one, 3, end) == LOST && !holds(one, 2) && send_as(&all[1], 1, end) == LOST &&
              all[1].answer.loss_reason == LOSS_REASON_STOPPED &&
              queue_for(&all[2], 2, 1) == DONE && has_result("lost", -1),
          "only the holder removes it, which hands the lock off");
    fence = all[2].answer.fence;
    send_as(one, 2, stop);
    lapse(directory, "k");
    check(send_as(one, 2, (struct request){.kind = REQ_RECOVER, .fence = fence}) == LOST &&
              local_is_free(one, "k"),
          "otherwise it ends with the lease, and the grant is not recovered");
    check(renew(one, 2) == LOST && one->answer.loss_reason == LOSS_REASON_STOPPED &&
              !one->answer.stopping && strcmp(one->answer.holder, BLANK OF_BOB) == 0 &&
              renew(one, 3) == LOST && one->answer.loss_reason != LOSS_REASON_STOPPED,
          "its holder still learns who stopped it");
    check(send_as(one, 4, (struct request){.kind = REQ_ACQUIRE, .ttl_ms = TTL_NONE}) == DONE &&
              send_as(one, 4, stop) == DONE && one->answer.ttl_ms == TTL_NONE,
          "the marker of a lock without expiry has none");
}

int main(void) {
    static void (*const tests[])(void) = {test_damage, test_size_limit, test_once, test_once_file,
                                          test_stop};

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
