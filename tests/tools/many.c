/* many URL TTL_MS PREFIX COUNT [PREFIX COUNT]...: holds, or waits for, the locks PREFIX0 to
 * PREFIX(COUNT-1), all of them over one connection, through the interface that `vlock run` uses for
 * one. A line for each change:
 *
 *     held N lost N early N renewed N
 *
 * early: so many of the lost ones were noticed before their next renewal was due. SIGTERM: it
 * releases all, says `released N cpu MS`, and ends. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "conf/address/address.h"
#include "conf/connect.h"
#include "lock/lock_poll.h"
#include "lock/token.h"

enum { NAME_BYTES = 64, MOST = 20000 };

struct one {
    struct lock lock;
    char name[NAME_BYTES];
};

struct counts {
    unsigned held, lost, early, renewed, released;
};

static bool on_signal(void *arg, const struct signalfd_siginfo *info) {
    bool *over = arg;

    *over = *over || info->ssi_signo == SIGTERM;
    return *over;
}

static void hear(const struct lock_event *event, struct counts *counts) {
    struct lock *lock = event->lock;

    switch (event->type) {
    case LOCK_ACQUIRED:
        counts->held++;
        lock_watch_for_loss(lock);
        return;
    case LOCK_RENEWED:
        counts->renewed++;
        return;
    case LOCK_LOST:
        counts->held--;
        counts->lost++;
        counts->early += clock_now_ms() < lock->fsm.lease.renew_at_ms;
        return;
    case LOCK_RELEASED:
        counts->released += event->by.outcome == DONE;
        return;
    case LOCK_WAITS:
    case LOCK_GIVES_UP:
    case LOCK_WITHDRAWN:
    case LOCK_NOT_RENEWED:
    case LOCK_CHANGED:
    case LOCK_ANSWERED:
        return;
    }
}

/* Tells what has changed, ten times a second at most. */
static void tell(const struct counts *now, struct counts *told, int64_t *told_ms) {
    if (memcmp(now, told, sizeof *now) == 0 || clock_now_ms() < *told_ms + 100)
        return;
    *told = *now;
    *told_ms = clock_now_ms();
    printf("held %u lost %u early %u renewed %u\n", now->held, now->lost, now->early, now->renewed);
    fflush(stdout);
}

/* Everything that is held is given back, in one go. */
static void release_all(struct store *store, struct loop *loop, struct one *all, unsigned count,
                        struct counts *counts) {
    unsigned held = counts->held;
    struct lock_event event;

    for (unsigned i = 0; i < count; i++)
        if (all[i].lock.fsm.state == FSM_HELD || all[i].lock.fsm.state == FSM_RENEWING)
            lock_release(&all[i].lock, clock_now_ms() + 60000);
        else if (all[i].lock.fsm.state != FSM_LOST)
            lock_cancel(&all[i].lock);
    while (counts->released < held &&
           lock_poll_next(store, loop, clock_now_ms() + 60000, &event) == WAKE_READY)
        hear(&event, counts);
    printf("released %u cpu %lu\n", counts->released,
           (unsigned long)clock() / (CLOCKS_PER_SEC / 1000));
}

static bool begin(struct one *one, struct store *store, const char *prefix, unsigned number,
                  int64_t ttl_ms, struct error *why) {
    static char token[] = "many";

    snprintf(one->name, sizeof one->name, "%s%u", prefix, number);
    one->lock = (struct lock){.at = store_lock_new(store, one->name, &one->lock),
                              .name = one->name,
                              .token = token,
                              .ttl_ms = ttl_ms};
    return one->lock.at && lock_acquire(&one->lock, CLOCK_NEVER, why) == DONE;
}

int main(int argc, char **argv) {
    struct connect_options connect = {.connect_timeout_ms = 20000, .reply_timeout_ms = 20000};
    static struct one all[MOST];
    static struct address address;
    struct counts counts = {0}, told = {0};
    struct error why = {0};
    struct store *store = NULL;
    struct lock_event event;
    struct loop loop;
    unsigned count = 0;
    int64_t told_ms = 0;
    bool over = false;

    loop_init(&loop);
    if (argc < 5 || address_parse(argv[1], &address, &why) != DONE ||
        loop_catch_signals(&loop, on_signal, &over, &why) != DONE ||
        store_open(&address, &connect, &store, &why) != DONE) {
        fprintf(stderr, "%s\n", why.text);
        return 64;
    }
    for (int i = 3; i + 1 < argc; i += 2)
        for (int j = 0; j < atoi(argv[i + 1]) && count < MOST; j++)
            if (!begin(&all[count++], store, argv[i], (unsigned)j, atoll(argv[2]), &why))
                return 71;
    while (!over) {
        if (lock_poll_next(store, &loop, clock_now_ms() + 100, &event) == WAKE_READY)
            hear(&event, &counts);
        tell(&counts, &told, &told_ms);
    }
    release_all(store, &loop, all, count, &counts);
    store_close(store);
    return 0;
}
