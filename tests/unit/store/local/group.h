/* group.h - helpers for the tests of shared locks on the local store. The lock is always "k". A
 * client's token and id are derived from its number. */
#ifndef VLOCK_TESTS_LOCAL_GROUP_H
#define VLOCK_TESTS_LOCAL_GROUP_H

#include "store/local/handoff.h"

static char directory[256];

static inline void open_clients(struct local *clients, int count) {
    for (int i = 0; i < count; i++)
        if (local_open(&clients[i], directory) != DONE)
            exit(2);
}

/* Closes the clients, and empties the lock directory. */
static inline void close_clients(struct local *clients, int count) {
    for (int i = 0; i < count; i++)
        local_close(&clients[i]);
    local_remove(directory);
    mkdir(directory, 0700);
}

/* Sends `request` as the client with this number. */
static inline enum outcome send_as(struct local *local, int number, struct request request) {
    request.token = token_of(number);
    request.ttl_ms = request.ttl_ms ? request.ttl_ms : WAIT_TTL_MS;
    return local_send(local, "k", request, number);
}

static inline enum outcome acquire_share(struct local *local, int number, unsigned limit) {
    return send_as(local, number, (struct request){.kind = REQ_ACQUIRE, .limit = limit});
}

static inline enum outcome acquire_or_queue(struct local *local, int number, unsigned limit) {
    return send_as(local, number,
                   (struct request){.kind = REQ_ACQUIRE, .limit = limit, .waits = true});
}

static inline enum outcome renew(struct local *local, int number) {
    return send_as(local, number, (struct request){.kind = REQ_RENEW, .ttl_ms = 2 * WAIT_TTL_MS});
}

static inline bool is_holder(struct local *local, int number) {
    return local_ask(local, REQ_PEEK, "k", token_of(number), NOBODYS, 0) == DONE;
}

static inline unsigned count_holders(struct local *local) {
    return local_ask(local, REQ_PEEK, "k", NULL, NOBODYS, 0) == DONE ? local->answer.holding
                                                                     : UINT_MAX;
}

/* Makes this client's lease expire, and waits until it has. */
static inline void expire_lease(struct local *local, int number) {
    if (local_ask(local, REQ_RESET, "k", token_of(number), NOBODYS, 1) != DONE)
        exit(2);
    local_sleep_until(clock_now_ms() + 3);
}

static inline int open_lock_file(void) {
    char path[300];
    int fd;

    snprintf(path, sizeof path, "%s/k", directory);
    fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd < 0)
        exit(2);
    return fd;
}

#endif
