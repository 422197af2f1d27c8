/* requests_test.c - what the requests of store.h mean on this machine, beyond lock/contract.bats
 * and the oracle. */
#include "still_clock.h"
#include "store/local/local.h"

#include <sys/prctl.h>

static char directory[256];

static enum outcome recover(struct local *local, const char *key, uint64_t fence) {
    struct request request = {.kind = REQ_RECOVER,
                              .token = "alice",
                              .ttl_ms = 60000,
                              .fence = fence};

    return local_send(local, key, request, ID_4);
}

static void test_recover(struct local *local) {
    uint64_t fence;

    local_ask(local, REQ_ACQUIRE, "r", "alice", ID_1, 60000);
    fence = local->answer.fence;
    local_ask(local, REQ_RELEASE, "r", "alice", ID_1, 0);
    check(recover(local, "r", fence) == LOST && local->answer.fence == fence &&
              local_is_free(local, "r"),
          "what was released on purpose is not recovered");
    local_ask(local, REQ_ACQUIRE, "r", "alice", ID_2, 60000);
    fence = local->answer.fence;
    local_ask(local, REQ_WITHDRAW, "r", "alice", ID_2, 0);
    check(recover(local, "r", fence) == LOST && local_is_free(local, "r"),
          "nor what was withdrawn");
    for (int round = 0; round < 2; round++) {
        local_ask(local, round ? REQ_RESET : REQ_ACQUIRE, "r", "alice", ID_3, 1);
        fence = local->answer.fence;
        local_sleep_until(local->answer.asked_ms + 1);
        check(local_ask(local, REQ_RELEASE, "r", "alice", ID_3, 0) == LOST &&
                  recover(local, "r", fence) == DONE && local->answer.fence == fence &&
                  local_is_held(local, "r", "alice"),
              "what expired is, %s", round ? "and again" : "also after a release came too late");
    }
    local_ask(local, REQ_RELEASE, "r", "alice", ID_3, 0);
}

static void test_prolong(struct local *local) {
    stop_the_clock();
    local_ask(local, REQ_ACQUIRE, "p", "alice", ID_1, 60000);
    check(local_ask(local, REQ_EXTEND, "p", "alice", ID_2, 60000) == DONE &&
              local->answer.ttl_ms > 119000 && local->answer.ttl_ms <= 120000,
          "extend adds to what is left");
    check(local_ask(local, REQ_EXTEND, "p", "alice", ID_2, 60000) == DONE &&
              local->answer.ttl_ms <= 120000,
          "sent again it adds nothing");
    check(local_ask(local, REQ_RENEW, "p", "alice", ID_1, 90000) == DONE &&
              local->answer.ttl_ms > 119000,
          "renewal never shortens");
    check(local_ask(local, REQ_RENEW, "p", "alice", ID_1, 180000) == DONE &&
              local->answer.ttl_ms == 180000,
          "it sets what is left");
    check(local_ask(local, REQ_RESET, "p", "alice", ID_3, 1000) == DONE &&
              local->answer.ttl_ms == 1000,
          "reset shortens as well");
    check(local_ask(local, REQ_RECOVER, "p", "alice", ID_3, 50000) == DONE &&
              local->answer.ttl_ms == 50000,
          "recovering what is still ours resets it");
    check(local_ask(local, REQ_EXTEND, "p", "alice", ID_4, TTL_MAX_MS) == FAILED &&
              local->why.status == EXIT_USAGE && local_is_held(local, "p", "alice") &&
              local->answer.ttl_ms <= 50000,
          "beyond 2^53 ms nothing is extended");
    check(local_ask(local, REQ_RESET, "p", "alice", ID_4, TTL_MAX_MS) == DONE &&
              local->answer.ttl_ms == TTL_MAX_MS,
          "2^53 ms is a time to live");
    check(local_ask(local, REQ_EXTEND, "p", "bob", ID_4, 1) == LOST &&
              local_ask(local, REQ_RESET, "p", "bob", ID_4, 1) == LOST &&
              local_ask(local, REQ_RENEW, "p", "bob", ID_4, 1) == LOST &&
              local_ask(local, REQ_RECOVER, "p", "bob", ID_4, 1) == LOST &&
              strcmp(local->answer.holder, "alice") == 0,
          "a stranger prolongs nothing, and learns the holder");
    local_ask(local, REQ_RELEASE, "p", "alice", ID_1, 0);
    start_the_clock();
}

static void test_told(struct local *local) {
    local_ask(local, REQ_ACQUIRE, "t", "alice", ID_1, 60000);
    check(local_send(local, "t",
                     (struct request){.kind = REQ_RELEASE, .token = "alice", .tell = true},
                     NOBODYS) == DONE,
          "a command releases its holder's lock");
    local_ask(local, REQ_ACQUIRE, "t", "bob", ID_3, 60000);
    check(local_ask(local, REQ_RENEW, "t", "alice", ID_1, 60000) == LOST &&
              local->answer.loss_reason == LOSS_REASON_RELEASED,
          "and the holder learns that it was done on purpose, whoever has it now");
    check(local_ask(local, REQ_RENEW, "t", "alice", ID_4, 60000) == LOST &&
              local->answer.loss_reason != LOSS_REASON_RELEASED,
          "which is true of that grant only");
    local_ask(local, REQ_RELEASE, "t", "bob", ID_3, 0);
}

static enum outcome ask_alive(struct local *local, enum request_kind kind, const char *token,
                              int id, int64_t ttl_ms) {
    return local_send(
        local, "v", (struct request){.kind = kind, .token = token, .ttl_ms = ttl_ms, .alive = true},
        id);
}

/* A child that takes `v` for 20 ms, shows that it lives, says so, and stays until it is killed. */
static pid_t start_holder(int64_t *end_ms) {
    int ready[2];
    pid_t child;

    if (pipe2(ready, O_CLOEXEC) != 0 || (child = fork()) < 0)
        exit(2);
    if (child == 0) {
        struct local local;

        prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (local_open(&local, directory) != DONE ||
            ask_alive(&local, REQ_ACQUIRE, "alice", ID_1, 20) != DONE ||
            !local.answer.grant.while_alive)
            _exit(1);
        *end_ms = local.answer.asked_ms + 20;
        if (write(ready[1], end_ms, sizeof *end_ms) != sizeof *end_ms)
            _exit(1);
        for (;;)
            pause();
    }
    close(ready[1]);
    if (read(ready[0], end_ms, sizeof *end_ms) != sizeof *end_ms)
        *end_ms = 0;
    close(ready[0]);
    return child;
}

static void test_life_of_another(struct local *local) {
    int64_t end_ms;
    pid_t child = start_holder(&end_ms);

    check(end_ms != 0, "a process takes a lock and shows that it lives");
    local_sleep_until(end_ms + 5);
    check(local_ask(local, REQ_ACQUIRE, "v", "bob", ID_2, 1000) == HELD &&
              local->answer.ttl_ms == 1 && local_is_held(local, "v", "alice"),
          "its lock outlives its time");
    check(local_ask(local, REQ_EXTEND, "v", "alice", ID_3, 60000) == DONE &&
              local->answer.ttl_ms == 60000 && !local->answer.grant.while_alive,
          "a lock that lives is still there to extend, and held while its own process lives");
    kill(child, SIGKILL);
    local_reap(child);
    check(local_is_held(local, "v", "alice"), "a holder that died keeps it for its time");
    local_ask(local, REQ_RESET, "v", "alice", ID_3, 1);
    local_sleep_until(local->answer.asked_ms + 1);
    check(local_ask(local, REQ_ACQUIRE, "v", "bob", ID_2, 1000) == DONE, "and no longer");
    local_ask(local, REQ_RELEASE, "v", "bob", ID_2, 0);
}

static void test_own_life(struct local *local) {
    struct local other;

    ask_alive(local, REQ_ACQUIRE, "alice", ID_1, 1);
    local_sleep_until(local->answer.asked_ms + 5);
    check(ask_alive(local, REQ_RENEW, "alice", ID_1, 1) == DONE && local->answer.grant.while_alive,
          "a live holder renews after its time");
    if (local_open(&other, directory) != DONE)
        exit(2);
    check(ask_alive(&other, REQ_ACQUIRE, "alice", ID_1, 1) == DONE &&
              other.answer.grant.while_alive,
          "two can show that they live for one token");
    check(local_ask(&other, REQ_RELEASE, "v", "alice", ID_1, 0) == DONE &&
              ask_alive(&other, REQ_ACQUIRE, "bob", ID_2, 1) == DONE,
          "a lock that was released is free although its old holder lives on");
    local_sleep_until(other.answer.asked_ms + 5);
    check(local_ask(&other, REQ_ACQUIRE, "v", "carol", ID_3, 1) == HELD,
          "and the next holder's life shows as well");
    local_close(&other);
    if (local_open(&other, directory) != DONE)
        exit(2);
    check(local_is_free(&other, "v"),
          "a store that is closed shows no life, nor does the old holder for the new one");
    local_close(&other);
    check(ask_alive(local, REQ_RENEW, "alice", ID_1, 1000) == LOST, "whose lock is lost");
    local_ask(local, REQ_ACQUIRE, "v", "alice", ID_3, 60000);
    check(!local->answer.grant.while_alive &&
              ask_alive(local, REQ_RENEW, "alice", ID_3, 1) == DONE &&
              local->answer.grant.while_alive,
          "a renewal may begin to show that its process lives");
    local_ask(local, REQ_RELEASE, "v", "alice", ID_3, 0);
}

static void test_several_keys(struct local *local) {
    int64_t end_ms;

    ask_alive(local, REQ_ACQUIRE, "alice", ID_1, 1);
    end_ms = local->answer.asked_ms + 1;
    for (int i = 0; i < 50; i++) {
        char key[16];

        snprintf(key, sizeof key, "key %d", i);
        local_ask(local, REQ_ACQUIRE, key, "alice", ID_1, 1);
    }
    local_sleep_until(end_ms);
    check(local_is_held(local, "v", "alice"), "asking for other locks ends no life");
    local_ask(local, REQ_RELEASE, "v", "alice", ID_1, 0);
}

static void test_names(struct local *local) {
    char longest[KEY_MAX_BYTES + 1], path[600];
    const char *names[] = {".",        "..",  "a/b",   "../../etc/passwd",
                           ".hidden",  "%2E", "=hash", "a b ",
                           "\xff\xfe", "-n",  "",      longest};
    struct stat status;
    int wrong = 0;

    names[10] = "new-line\nless";
    memset(longest, '/', KEY_MAX_BYTES);
    longest[KEY_MAX_BYTES] = '\0';
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        wrong +=
            local_ask(local, REQ_ACQUIRE, names[i], names[i == 11 ? 0 : i], ID_1, 60000) != DONE;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        wrong += !local_is_held(local, names[i], names[i == 11 ? 0 : i]);
    check(wrong == 0, "whatever the name, it is a lock of its own");
    longest[KEY_MAX_BYTES - 1] = 'x';
    check(local_is_free(local, longest), "two names of 1024 bytes are two locks");
    snprintf(path, sizeof path, "%s/%%2E%%2E", directory);
    check(stat(path, &status) != 0, "no name escapes: '..' is not encoded twice");
    snprintf(path, sizeof path, "%s/%%2E.", directory);
    check(stat(path, &status) == 0 && (status.st_mode & 07777) == (0600 | S_ISVTX),
          "its file is in the directory, sticky, ours alone");
}

int main(void) {
    struct local local;

    local_make(directory);
    if (local_open(&local, directory) != DONE) {
        fprintf(stderr, "%s\n", local.why.text);
        return 2;
    }
    test_recover(&local);
    test_prolong(&local);
    test_told(&local);
    test_life_of_another(&local);
    test_own_life(&local);
    test_several_keys(&local);
    test_names(&local);
    local_close(&local);
    local_remove(directory);
    return check_done();
}
