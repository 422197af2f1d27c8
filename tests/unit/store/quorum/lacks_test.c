/* lacks_test.c - store_begin() refuses what a quorum cannot do, and asks no member. */
#include "base/clock.h"
#include "check.h"
#include "conf/address/address.h"
#include "conf/connect.h"
#include "store/store.h"

static const struct {
    const char *what;
    struct request request;
} unsupported_requests[] = {
    {"a stop", {.kind = REQ_STOP, .token = "t"}},
    {"a recovery", {.kind = REQ_RECOVER, .token = "t", .ttl_ms = 1, .fence = 1}},
    {"the call of another quorum", {.kind = REQ_CALL}},
    {"a share", {.kind = REQ_ACQUIRE, .token = "t", .ttl_ms = 1, .limit = 2}},
    {"--latest", {.kind = REQ_ACQUIRE, .token = "t", .ttl_ms = 1, .job.latest = true}},
    {"an acquire without expiry", {.kind = REQ_ACQUIRE, .token = "t", .ttl_ms = TTL_NONE}},
    {"a renewal without expiry", {.kind = REQ_RENEW, .token = "t", .ttl_ms = TTL_NONE}},
};

int main(void) {
    static struct address address;
    static struct connect_options members[3], connect = {.members = members};
    struct store_lock *lock, *cancelled, *freed;
    struct store *store = NULL;
    struct store_event event;

    if (address_parse("unix:///none/a unix:///none/b unix:///none/c", &address, NULL) != DONE ||
        store_open(&address, &connect, &store, NULL) != DONE)
        return 1;
    lock = store_lock_new(store, "job", NULL);
    cancelled = store_lock_new(store, "job", NULL);
    for (size_t i = 0; i < sizeof unsupported_requests / sizeof *unsupported_requests; i++) {
        freed = store_lock_new(store, "job", NULL);
        store_begin(freed, &unsupported_requests[i].request, CLOCK_NEVER);
        store_begin(lock, &unsupported_requests[i].request, CLOCK_NEVER);
        store_begin(cancelled, &unsupported_requests[i].request, CLOCK_NEVER);
        store_cancel(cancelled);
        store_lock_free(freed);
        check(store_next(store, &event) && event.lock == lock && event.type == STORE_ANSWERED &&
                  event.outcome == FAILED && event.why.status == EXIT_USAGE &&
                  !store_next(store, &event),
              "%s is refused with 64, once", unsupported_requests[i].what);
    }
    store_close(store);
    address_wipe(&address);
    return check_done();
}
