/* guards_test.c - the conditions under which a request may change a lock in a directory, each by
 * itself: the token, the id and the fence. server/guards.bats has the same for a server. */
#include "store/local/local.h"

enum { SHORT_MS = 600000, LONG_MS = 3600000, PLAIN = 0, SLOTS = 3 };

static struct local local;
static char key[32];

/* Acquires a new lock, or a share of it, for "alice" with ID_1. Returns the fence. */
static uint64_t grant(unsigned limit) {
    const struct request acquire = {.kind = REQ_ACQUIRE,
                                    .token = "alice",
                                    .ttl_ms = SHORT_MS,
                                    .limit = limit};
    static unsigned count;

    snprintf(key, sizeof key, "lock-%u", ++count);
    if (local_send(&local, key, acquire, ID_1) != DONE)
        exit(2);
    return local.answer.fence;
}

/* Returns true if the grant with this fence is there, and its lease has not become longer. */
static bool stands(uint64_t fence) {
    return local_ask(&local, REQ_PEEK, key, NULL, 0, 0) == DONE && local.answer.fence == fence &&
           local.answer.ttl_ms > 0 && local.answer.ttl_ms <= SHORT_MS;
}

static enum outcome ask(enum request_kind kind, const char *token, int id, uint64_t fence) {
    const struct request request = {.kind = kind,
                                    .token = token,
                                    .ttl_ms = LONG_MS,
                                    .fence = fence,
                                    .job.ends_stop = kind == REQ_RELEASE};

    return local_send(&local, key, request, id);
}

static void test_same_token(unsigned limit, const char *what) {
    uint64_t fence = grant(limit);

    check(ask(REQ_RENEW, "alice", ID_2, 0) == LOST && stands(fence),
          "another acquire with the same token does not renew %s", what);
    check(ask(REQ_RELEASE, "alice", ID_2, 0) == LOST && stands(fence),
          "another acquire with the same token does not release %s", what);
    check(ask(REQ_WITHDRAW, "alice", ID_2, 0) == DONE && stands(fence),
          "another acquire with the same token does not withdraw %s", what);
}

static void test_stop(unsigned limit, const char *what) {
    uint64_t fence = grant(limit);

    check(ask(REQ_BREAK, "bob", NOBODYS, fence) == LOST &&
              ask(REQ_STOP, "bob", NOBODYS, fence) == LOST &&
              ask(REQ_PEEK, "alice", NOBODYS, 0) == DONE,
          "a break or a stop with another token leaves %s alone", what);
    ask(REQ_STOP, "alice", NOBODYS, fence);
    check(ask(REQ_RELEASE, "bob", NOBODYS, 0) == LOST && stands(fence),
          "another token does not end the stop of %s", what);
    check(ask(REQ_RELEASE, "alice", ID_2, 0) == LOST &&
              ask(REQ_WITHDRAW, "alice", ID_2, 0) == DONE && stands(fence),
          "another acquire with the same token does not end the stop of %s", what);
    check(ask(REQ_RELEASE, "alice", ID_1, 0) == LOST && local_is_free(&local, key),
          "the stopped holder ends the stop of %s", what);
}

static void expire(const char *token) {
    local_ask(&local, REQ_RESET, key, token, NOBODYS, 1);
    local_sleep_until(clock_now_ms() + 3);
}

static void test_recover(void) {
    uint64_t fence = grant(PLAIN);

    check(ask(REQ_RECOVER, "bob", NOBODYS, fence) == LOST && local_is_held(&local, key, "alice"),
          "the fence of a lock that is held does not recover it for another token");
    expire("alice");
    ask(REQ_ACQUIRE, "bob", ID_2, 0);
    expire("bob");
    check(ask(REQ_RECOVER, "alice", NOBODYS, fence) == LOST && local_is_free(&local, key),
          "an expired lock is not recovered if a later grant has expired, too");
}

static void test_marker(void) {
    uint64_t fence = grant(SLOTS);
    struct record record;
    char path[sizeof local.address.path + sizeof key + 1];
    int fd;

    snprintf(path, sizeof path, "%s/%s", local.address.path, key);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    check(record_read(fd, &record) == RECORD_GOOD &&
              ask(REQ_RELEASE, record.token, NOBODYS, 0) == LOST && stands(fence),
          "the marker of a group is not the token of its shares");
    close(fd);
}

int main(void) {
    char directory[256];

    local_make(directory);
    if (local_open(&local, directory) != DONE) {
        fprintf(stderr, "%s\n", local.why.text);
        return 2;
    }
    test_same_token(PLAIN, "a lock");
    test_same_token(SLOTS, "a share");
    test_stop(PLAIN, "a lock");
    test_stop(SLOTS, "a share");
    test_recover();
    test_marker();
    local_close(&local);
    local_remove(directory);
    return check_done();
}
