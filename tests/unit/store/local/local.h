/* local.h - what the tests of the local store share: a directory to play in, and short requests. */
#ifndef VLOCK_TESTS_LOCAL_H
#define VLOCK_TESTS_LOCAL_H

#include <fcntl.h>
#include <ftw.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "check.h"
#include "conf/address/address.h"
#include "conf/connect.h"
#include "lock/lock_poll.h"
#include "store/local/record.h"
#include "store/store.h"

enum { ID_1 = 1, ID_2, ID_3, ID_4 };

/* A bound against hanging: a process that has a lock's file may be held up for long. */
enum { LOCAL_REPLY_MS = 60000 };

/* One lock of a store. */
struct local_key {
    struct local_key *next;
    struct store_lock *lock;
    char key[KEY_MAX_BYTES + 1];
};

struct local {
    struct address address;
    struct connect_options connect;
    struct loop loop;
    struct store *store;
    struct local_key *keys;
    struct answer answer; /* of the last request */
    struct error why;
};

static inline enum outcome local_open(struct local *local, const char *path) {
    *local =
        (struct local){.address.kind = ADDRESS_LOCAL, .connect.reply_timeout_ms = LOCAL_REPLY_MS};
    snprintf(local->address.path, sizeof local->address.path, "%s", path);
    loop_init(&local->loop);
    return store_open(&local->address, &local->connect, &local->store, &local->why);
}

static inline void local_close(struct local *local) {
    store_close(local->store);
    local->store = NULL;
    while (local->keys) {
        struct local_key *key = local->keys;

        local->keys = key->next;
        free(key);
    }
    close(local->loop.timer);
}

/* The lock of this store for `key`: always the same one. */
static inline struct store_lock *local_lock(struct local *local, const char *key) {
    struct local_key *found = local->keys;

    while (found && strcmp(found->key, key) != 0)
        found = found->next;
    if (found)
        return found->lock;
    found = calloc(1, sizeof *found);
    if (!found)
        exit(2);
    snprintf(found->key, sizeof found->key, "%s", key);
    found->lock = store_lock_new(local->store, found->key, NULL);
    if (!found->lock)
        exit(2);
    found->next = local->keys;
    local->keys = found;
    return found->lock;
}

/* A request without an id: as the holder's commands and strangers send. */
enum { NOBODYS = -1 };

/* Sends `request` for `key` with a request id made of `id`. */
static inline enum outcome local_send(struct local *local, const char *key, struct request request,
                                      int id) {
    char text[REQUEST_ID_BYTES + 1];

    snprintf(text, sizeof text, "%032d", id);
    request.id = id == NOBODYS ? NULL : text;
    memset(&local->answer, 0x55, sizeof local->answer);
    return lock_request_sync(local_lock(local, key), &local->loop, &request,
                             clock_after(clock_now_ms(), 2 * local->connect.reply_timeout_ms),
                             &local->answer, &local->why);
}

static inline enum outcome local_ask(struct local *local, enum request_kind kind, const char *key,
                                     const char *token, int id, int64_t ttl_ms) {
    return local_send(local, key, (struct request){.kind = kind, .token = token, .ttl_ms = ttl_ms},
                      id);
}

/* Listens until it is worth sending `request` for `key` again (*notified), until `until_ms` at the
 * latest. DONE, or STOPPED by a signal, which is seen in every call. */
static inline enum outcome local_listen(struct local *local, const char *key,
                                        const struct request *request, int64_t until_ms,
                                        bool *notified) {
    struct store_lock *lock = local_lock(local, key);
    struct store_event event;

    *notified = false;
    store_listen(lock, request);
    for (bool over = false;; over = clock_now_ms() >= until_ms) {
        while (!*notified && store_next(local->store, &event))
            *notified = event.lock == lock && event.type == STORE_NOTIFIED;
        if (*notified || over)
            return DONE;
        if (lock_poll_sleep(local->store, &local->loop, until_ms) == WAKE_STOP)
            return STOPPED;
    }
}

static inline bool local_is_free(struct local *local, const char *key) {
    return local_ask(local, REQ_PEEK, key, NULL, 0, 0) == DONE && local->answer.ttl_ms == 0 &&
           !local->answer.holder[0];
}

static inline bool local_is_held(struct local *local, const char *key, const char *token) {
    return local_ask(local, REQ_PEEK, key, NULL, 0, 0) == DONE && local->answer.ttl_ms > 0 &&
           strcmp(local->answer.holder, token) == 0;
}

/* Waits until the clock shows `at_ms`. */
static inline void local_sleep_until(int64_t at_ms) {
    while (clock_now_ms() < at_ms)
        usleep(500);
}

static inline int local_remove_one(const char *path, const struct stat *status, int type,
                                   struct FTW *at) {
    (void)status, (void)type, (void)at;
    return remove(path);
}

/* A new directory, its own path resolved; local_remove() removes it and all below. */
static inline void local_make(char path[256]) {
    snprintf(path, 256, "%s/vlock-unit-XXXXXX", check_tmpdir());
    if (!mkdtemp(path)) {
        perror(path);
        exit(2);
    }
}

static inline void local_remove(const char *path) {
    nftw(path, local_remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

static inline void local_put(const char *path, const void *bytes, size_t length) {
    /* fs.protected_regular refuses O_CREAT for another user's file in a sticky directory. */
    int creates = access(path, F_OK) == 0 ? 0 : O_CREAT;
    int fd = open(path, O_WRONLY | creates | O_TRUNC | O_CLOEXEC, 0600);

    if (fd < 0 || write(fd, bytes, length) != (ssize_t)length || close(fd) != 0) {
        perror(path);
        exit(2);
    }
}

/* The exit status of a child, or 1000 and the signal that ended it. */
static inline int local_reap(pid_t child) {
    int status = 0;

    while (waitpid(child, &status, 0) < 0)
        ;
    return WIFEXITED(status) ? WEXITSTATUS(status) : 1000 + WTERMSIG(status);
}

/* Lets the child go on to its `stops`th stop and kills it there. False if it had ended by then. */
static inline bool local_kill_at(pid_t child, int stops, int *status) {
    waitpid(child, status, 0);
    for (int i = 0; i < stops && WIFSTOPPED(*status); i++)
        if (ptrace(PTRACE_SYSCALL, child, NULL, NULL) != 0 || waitpid(child, status, 0) != child)
            break;
    if (!WIFSTOPPED(*status))
        return false;
    kill(child, SIGKILL);
    waitpid(child, status, 0);
    return true;
}

#endif
