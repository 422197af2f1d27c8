/* watcher URL KEY TOKEN TTL_MS [gate] [still]: holds a lock and listens for its loss, as a struct
 * lock does for `vlock run`, and prints a line for all that happens:
 *
 *   held       it has the lock
 *   suspect    the store says that it is worth asking
 *   time       it is time for a renewal
 *   ours, lost, freed, unsure    what the renewal says; it ends after lost and freed
 *   stopped    by SIGTERM or SIGINT: it gives the lock back and ends
 *   over       the lease has ended
 *
 * gate: it begins to listen when it was sent SIGUSR1. still: it renews only when it is suspect.
 * What happens on the wire goes to stderr. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "conf/address/address.h"
#include "conf/connect.h"
#include "lock/lock_poll.h"
#include "lock/token.h"

struct watcher {
    struct address address;
    struct connect_options connect;
    struct loop loop;
    struct store *store;
    struct store_lock *lock;
    struct lease lease;
    const char *token;
    char id[REQUEST_ID_BYTES + 1];
    int64_t ttl_ms;
    bool gate, still;
};

static void tell(const char *line) {
    puts(line);
    fflush(stdout);
}

static void log_wire(void *arg, const char *line) {
    (void)arg;
    fprintf(stderr, "%s\n", line);
}

static bool on_signal(void *arg, const struct signalfd_siginfo *info) {
    struct watcher *w = arg;
    bool opens = w->gate && info->ssi_signo == SIGUSR1;

    w->gate = w->gate && !opens;
    return opens || info->ssi_signo == SIGTERM || info->ssi_signo == SIGINT;
}

static int fail(const struct error *why) {
    fprintf(stderr, "%s\n", why->text);
    return (int)why->status;
}

/* Asks for the lock, once; DONE moves the lease on. */
static enum outcome ask(struct watcher *w, enum request_kind kind, int64_t deadline_ms,
                        struct answer *answer, struct error *why) {
    struct request request = {.kind = kind,
                              .token = w->token,
                              .id = w->id,
                              .ttl_ms = w->ttl_ms,
                              .retry.patient = kind == REQ_RENEW};
    enum outcome outcome = lock_request_sync(w->lock, &w->loop, &request, deadline_ms, answer, why);

    if (outcome == DONE)
        lease_start(&w->lease, w->ttl_ms, answer->asked_ms, answer->ttl_ms,
                    answer->grant.while_alive);
    return outcome;
}

/* True if there is nothing more to watch. */
static bool renew(struct watcher *w, struct error *why) {
    int64_t deadline_ms = w->still ? clock_after(clock_now_ms(), 10000) : lease_stop_at(&w->lease);
    struct answer answer;

    switch (ask(w, REQ_RENEW, deadline_ms, &answer, why)) {
    case DONE:
        tell("ours");
        return false;
    case LOST:
        tell(answer.loss_reason == LOSS_REASON_RELEASED ? "freed" : "lost");
        return true;
    case HELD:
    case SPENT:
    case UNSURE:
    case STOPPED:
    case PENDING:
    case FAILED:
        break;
    }
    tell("unsure");
    lease_schedule_retry(&w->lease, clock_now_ms());
    return false;
}

static int watch(struct watcher *w) {
    struct request renewal = {.kind = REQ_RENEW,
                              .token = w->token,
                              .id = w->id,
                              .ttl_ms = w->ttl_ms,
                              .retry.patient = true};
    struct error why = {0};
    struct answer answer;

    for (;;) {
        int64_t until_ms =
            w->still ? CLOCK_NEVER : clock_earlier(w->lease.renew_at_ms, w->lease.ends_ms);
        enum wake wake = lock_listen_sync(w->lock, &w->loop, &renewal, until_ms);

        if (wake == WAKE_STOP) {
            tell("stopped");
            return ask(w, REQ_RELEASE, w->lease.ends_ms, &answer, &why) == DONE ? 0 : 1;
        }
        if (wake == WAKE_DEADLINE && clock_now_ms() >= w->lease.ends_ms) {
            tell("over");
            return 79;
        }
        tell(wake == WAKE_READY ? "suspect" : "time");
        if (renew(w, &why))
            return 79;
    }
}

int main(int argc, char **argv) {
    struct watcher w = {.connect = {.connect_timeout_ms = 5000, .reply_timeout_ms = 5000}};
    struct error why = {0};
    struct answer answer;
    int status = 0;

    if (argc < 5)
        return 64;
    for (int i = 5; i < argc; i++) {
        w.gate = w.gate || strcmp(argv[i], "gate") == 0;
        w.still = w.still || strcmp(argv[i], "still") == 0;
    }
    w.connect.wire_log = log_wire;
    loop_init(&w.loop);
    if (address_parse(argv[1], &w.address, &why) != DONE)
        return fail(&why);
    w.connect.user = *w.address.user ? w.address.user : NULL;
    w.connect.password = *w.address.password ? w.address.password : NULL;
    if (loop_catch_signals(&w.loop, on_signal, &w, &why) != DONE ||
        store_open(&w.address, &w.connect, &w.store, &why) != DONE ||
        token_make_id(w.id, &why) != DONE)
        return fail(&why);
    w.lock = store_lock_new(w.store, argv[2], NULL);
    w.token = argv[3];
    w.ttl_ms = strcmp(argv[4], "none") == 0 ? TTL_NONE : atoll(argv[4]);
    if (ask(&w, REQ_ACQUIRE, CLOCK_NEVER, &answer, &why) == DONE) {
        tell("held");
        while (w.gate)
            loop_sleep(&w.loop, CLOCK_NEVER);
        status = watch(&w);
    } else {
        status = fail(&why);
    }
    store_close(w.store);
    return status;
}
