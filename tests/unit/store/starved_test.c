/* starved_test.c - every store lets its owner get back to poll(), even if the process is so slow
 * that each timer is due again before the others have been served. */
#include <time.h>

#include "store/local/local.h"

enum {
    LOCKS = 5,
    ROUNDS = 20,
    READING_MS = 500,      /* how far the clock advances each time that it is read */
    MOST_READINGS = 100000 /* between two polls; a round needs less than a hundredth of that */
};

static const char *scene;
static int64_t now_ms = 1000000;
static unsigned readings;

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's are reserved */
int clock_gettime(clockid_t id, struct timespec *now) {
    (void)id;
    if (++readings > MOST_READINGS) {
        check(false, "%s", scene);
        exit(check_done());
    }
    now_ms += READING_MS;
    *now = (struct timespec){.tv_sec = now_ms / 1000, .tv_nsec = now_ms % 1000 * 1000000};
    return 0;
}

static const char *const keys[LOCKS] = {"a", "b", "c", "d", "e"};
static const struct request hold = {.kind = REQ_ACQUIRE,
                                    .token = "holder",
                                    .id = "00000000000000000000000000000001",
                                    .ttl_ms = TTL_NONE},
                            renewal = {.kind = REQ_RENEW, .token = "holder", .ttl_ms = TTL_NONE},
                            waiter = {.kind = REQ_ACQUIRE,
                                      .token = "waiter",
                                      .id = "00000000000000000000000000000002",
                                      .ttl_ms = 60000,
                                      .waits = true,
                                      .retry.patient = true};

/* Sends `request` again whenever the lock is due or notified. */
static void on_event(const struct store_event *event, const struct request *request) {
    if (event->type != STORE_ANSWERED)
        store_begin(event->lock, request, CLOCK_NEVER);
    else if (event->outcome == HELD)
        store_listen(event->lock, request);
    else
        store_wake_at(event->lock, clock_now_ms() + 1000);
}

/* Begins with `first` for each lock, and goes on with `request`. Returns the number of events. */
static unsigned play(const char *url, const struct request *first, const struct request *request) {
    static struct address address;
    static struct connect_options members[3], connect;
    static struct store_event event;
    struct store *store = NULL;
    unsigned events = 0;

    connect = members[0] = members[1] = members[2] =
        (struct connect_options){.connect_timeout_ms = 60000, .reply_timeout_ms = 60000};
    connect.members = members;
    if (address_parse(url, &address, NULL) != DONE ||
        store_open(&address, &connect, &store, NULL) != DONE)
        exit(2);
    for (unsigned i = 0; i < LOCKS; i++)
        store_begin(store_lock_new(store, keys[i], NULL), first, CLOCK_NEVER);
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct pollset pollset = {.deadline_ms = CLOCK_NEVER};

        for (readings = 0; store_next(store, &event); events++)
            on_event(&event, request);
        store_before_sleep(store, &pollset);
        poll(pollset.fds, pollset.count, 0);
        store_after_sleep(store, &pollset);
    }
    store_close(store);
    address_wipe(&address);
    return events;
}

int main(void) {
    char dir[256], url[1024];

    local_make(dir);
    snprintf(url, sizeof url, "local:%s/locks", dir);
    scene = "a process that renews locks in a directory polls between its renewals";
    check(play(url, &hold, &renewal) >= LOCKS * ROUNDS, "%s", scene);
    scene = "a process that waits for locks in a directory polls between its retries";
    check(play(url, &waiter, &waiter) >= LOCKS * 2, "%s", scene);

    snprintf(url, sizeof url, "unix://%s/down", dir);
    scene = "a process whose server is down polls between its attempts";
    check(play(url, &waiter, &waiter) == 0, "%s", scene);

    snprintf(url, sizeof url, "unix://%s/a unix://%s/b unix://%s/c", dir, dir, dir);
    scene = "a process whose quorum is down polls between its attempts";
    check(play(url, &waiter, &waiter) == 0, "%s", scene);
    local_remove(dir);
    return check_done();
}
