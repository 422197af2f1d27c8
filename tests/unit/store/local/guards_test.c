/* guards_test.c - a request may change a local lock only with the right token, id and fencing
 * token. Each is tested separately. server/write-checks.bats tests the same on a server. */
#include "store/local/local.h"

enum { SHORT_MS = 600000, LONG_MS = 3600000, EXCLUSIVE = 0, SLOTS = 3 };

static struct local local;
static char key[32];

/* Acquires a new lock, or a share of it, for "alice" with ID_1. Returns the fence. */
static uint64_t acquire_new_lock(unsigned limit) {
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
static bool is_grant_unchanged(uint64_t fence) {
    return local_ask(&local, REQ_PEEK, key, NULL, 0, 0) == DONE && local.answer.fence == fence &&
           local.answer.ttl_ms > 0 && local.answer.ttl_ms <= SHORT_MS;
}

static enum outcome send_request(enum request_kind kind, const char *token, int id,
                                 uint64_t fence) {
    const struct request request = {.kind = kind,
                                    .token = token,
                                    .ttl_ms = LONG_MS,
                                    .fence = fence,
                                    .job.ends_stop = kind == REQ_RELEASE};

    return local_send(&local, key, request, id);
}

static void test_same_token_with_other_id_changes_nothing(unsigned limit, const char *what) {
    uint64_t fence = acquire_new_lock(limit);

    check(send_request(REQ_RENEW, "alice", ID_2, 0) == LOST && is_grant_unchanged(fence),
          "another acquire with the same token does not renew %s", what);
    check(send_request(REQ_RELEASE, "alice", ID_2, 0) == LOST && is_grant_unchanged(fence),
          "another acquire with the same token does not release %s", what);
    check(send_request(REQ_WITHDRAW, "alice", ID_2, 0) == DONE && is_grant_unchanged(fence),
          "another acquire with the same token does not withdraw %s", what);
}

static void test_only_stopped_holder_ends_stop(unsigned limit, const char *what) {
    uint64_t fence = acquire_new_lock(limit);

    check(send_request(REQ_BREAK, "bob", NOBODYS, fence) == LOST &&
              send_request(REQ_STOP, "bob", NOBODYS, fence) == LOST &&
              send_request(REQ_PEEK, "alice", NOBODYS, 0) == DONE,
          "a break or a stop with another token leaves %s alone", what);
    send_request(REQ_STOP, "alice", NOBODYS, fence);
    check(send_request(REQ_RELEASE, "bob", NOBODYS, 0) == LOST && is_grant_unchanged(fence),
          "another token does not end the stop of %s", what);
    check(send_request(REQ_RELEASE, "alice", ID_2, 0) == LOST &&
              send_request(REQ_WITHDRAW, "alice", ID_2, 0) == DONE && is_grant_unchanged(fence),
          "another acquire with the same token does not end the stop of %s", what);
    check(send_request(REQ_RELEASE, "alice", ID_1, 0) == LOST && local_is_free(&local, key),
          "the stopped holder ends the stop of %s", what);
}

static void expire_lease(const char *token) {
    local_ask(&local, REQ_RESET, key, token, NOBODYS, 1);
    local_sleep_until(clock_now_ms() + 3);
}

static void test_only_last_holder_can_recover(void) {
    uint64_t fence = acquire_new_lock(EXCLUSIVE);

    check(send_request(REQ_RECOVER, "bob", NOBODYS, fence) == LOST &&
              local_is_held(&local, key, "alice"),
          "the fence of a lock that is held does not recover it for another token");
    expire_lease("alice");
    send_request(REQ_ACQUIRE, "bob", ID_2, 0);
    expire_lease("bob");
    check(send_request(REQ_RECOVER, "alice", NOBODYS, fence) == LOST && local_is_free(&local, key),
          "an expired lock is not recovered if a later grant has expired, too");
}

static void test_group_marker_is_refused_as_token(void) {
    uint64_t fence = acquire_new_lock(SLOTS);
    struct record record;
    char path[sizeof local.address.path + sizeof key + 1];
    int fd;

    snprintf(path, sizeof path, "%s/%s", local.address.path, key);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    check(record_read(fd, &record) == RECORD_GOOD &&
              send_request(REQ_RELEASE, record.token, NOBODYS, 0) == LOST &&
              is_grant_unchanged(fence),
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
    test_same_token_with_other_id_changes_nothing(EXCLUSIVE, "a lock");
    test_same_token_with_other_id_changes_nothing(SLOTS, "a share");
    test_only_stopped_holder_ends_stop(EXCLUSIVE, "a lock");
    test_only_stopped_holder_ends_stop(SLOTS, "a share");
    test_only_last_holder_can_recover();
    test_group_marker_is_refused_as_token();
    local_close(&local);
    local_remove(directory);
    return check_done();
}
