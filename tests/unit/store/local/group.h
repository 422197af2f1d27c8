/* group.h - what the tests of groups on the local store share. The lock is always "k". A client has
 * a number, of which its token and its id are made. */
#ifndef VLOCK_TESTS_LOCAL_GROUP_H
#define VLOCK_TESTS_LOCAL_GROUP_H

#include "store/local/handoff.h"

static char directory[256];

static inline void open_all(struct local *all, int count) {
    for (int i = 0; i < count; i++)
        if (local_open(&all[i], directory) != DONE)
            exit(2);
}

/* Closes them, and empties the directory. */
static inline void close_all(struct local *all, int count) {
    for (int i = 0; i < count; i++)
        local_close(&all[i]);
    local_remove(directory);
    mkdir(directory, 0700);
}

/* Sends `request` as the client with this number. */
static inline enum outcome send_as(struct local *local, int number, struct request request) {
    request.token = token_of(number);
    request.ttl_ms = request.ttl_ms ? request.ttl_ms : WAIT_TTL_MS;
    return local_send(local, "k", request, number);
}

static inline enum outcome share(struct local *local, int number, unsigned limit) {
    return send_as(local, number, (struct request){.kind = REQ_ACQUIRE, .limit = limit});
}

static inline enum outcome queue_for(struct local *local, int number, unsigned limit) {
    return send_as(local, number,
                   (struct request){.kind = REQ_ACQUIRE, .limit = limit, .waits = true});
}

static inline enum outcome renew(struct local *local, int number) {
    return send_as(local, number, (struct request){.kind = REQ_RENEW, .ttl_ms = 2 * WAIT_TTL_MS});
}

static inline bool holds(struct local *local, int number) {
    return local_ask(local, REQ_PEEK, "k", token_of(number), NOBODYS, 0) == DONE;
}

static inline unsigned holding(struct local *local) {
    return local_ask(local, REQ_PEEK, "k", NULL, NOBODYS, 0) == DONE ? local->answer.holding
                                                                     : UINT_MAX;
}

/* The lease of this client is over. */
static inline void run_out(struct local *local, int number) {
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
