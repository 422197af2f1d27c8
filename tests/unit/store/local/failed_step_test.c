/* failed_step_test.c - with --pause-unless-done, the last step decides whether the script's release
 * frees the lock. */
#include "store/local/local.h"

enum { HOUR_MS = 3600000 };

static const struct armed_pause armed = {.ms = HOUR_MS, .token = "vl1:0:0:2147483647:host:"};
static struct local local;

/* The test does not wait for the disk. */
/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's are reserved */
int fsync(int fd) {
    return fd < 0 ? -1 : 0;
}

static void acquire(int id, const struct armed_pause *unless) {
    const struct request request = {.kind = REQ_ACQUIRE,
                                    .token = "alice",
                                    .ttl_ms = HOUR_MS,
                                    .job.unless = unless};

    if (local_send(&local, "v", request, id) != DONE)
        exit(2);
}

/* Reports a step for each letter: 'f' has failed, 's' has succeeded. None changes the lease. */
static void end_steps(const char *steps) {
    struct request request = {.kind = REQ_RENEW, .token = "alice", .ttl_ms = 1};

    for (; *steps; steps++) {
        request.job.result = (struct run_end){.outcome = "done",
                                              .ending = *steps == 's' ? RUN_SUCCEEDED : RUN_FAILED,
                                              .is_step = true};
        if (local_send(&local, "v", request, NOBODYS) != DONE)
            exit(2);
    }
}

static enum outcome release(bool tell) {
    return local_send(&local, "v",
                      (struct request){.kind = REQ_RELEASE, .token = "alice", .tell = tell},
                      NOBODYS);
}

int main(void) {
    static const struct {
        const char *steps;
        bool is_armed, is_freed;
    } rows[] = {
        {"", true, true},    {"s", true, true},    {"f", true, false},
        {"", true, true},    {"fs", true, true},   {"sf", true, false},
        {"ffs", true, true}, {"fsf", true, false}, {"f", false, true},
    };
    char directory[256];

    local_make(directory);
    if (local_open(&local, directory) != DONE)
        return 2;
    for (int i = 0; i < (int)(sizeof rows / sizeof *rows); i++) {
        acquire(i, rows[i].is_armed ? &armed : NULL);
        end_steps(rows[i].steps);
        check(rows[i].is_freed ? release(true) == DONE && local_is_free(&local, "v")
                               : release(true) == LOST && local_is_held(&local, "v", "alice"),
              "after the steps '%s', a release %s an %s grant", rows[i].steps,
              rows[i].is_freed ? "ends" : "keeps", rows[i].is_armed ? "armed" : "unarmed");
        if (!rows[i].is_freed)
            check(release(false) == DONE, "but a release without `tell` ends it");
    }
    check(local_ask(&local, REQ_RENEW, "v", "alice", 0, HOUR_MS) == LOST &&
              local.answer.loss_reason == LOSS_REASON_RELEASED,
          "the first holder still learns that its lock was released for it");
    local_close(&local);
    local_remove(directory);
    return check_done();
}
