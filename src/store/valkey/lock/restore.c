/* restore.c - remembers the pause that a client waits for. Each request of the client includes that
 * pause, and scripts/restore.lua restores it if the server has lost it. */
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "store/valkey/lock/lock.h"

static bool is_waiter_request(const struct valkey_lock *lock) {
    return lock->request.retry.will_wait && lock->policy->restores &&
           valkey_needs_restart_info(lock);
}

bool valkey_sends_remembered_pause(const struct valkey_lock *lock) {
    return lock->seen && is_waiter_request(lock) && clock_now_ms() < lock->seen->ends_ms;
}

void valkey_forget_pause(struct valkey_lock *lock) {
    free(lock->seen);
    lock->seen = NULL;
}

void valkey_remember_pause(struct valkey_lock *lock, enum verdict verdict,
                           const struct answer *answer, const struct reply_extras *extras) {
    int64_t armed_ms = extras->unless ? clock_after(answer->ttl_ms, answer->pause.armed_ms) : 0;
    /* Two pauses may follow the holder: the one during which it runs (--during-pause), and the one
     * that follows its failure (--pause-unless-done). Remember the one that ends later. */
    const char *next =
        extras->under && answer->pause.left_ms >= armed_ms ? extras->under : extras->unless;
    const char *token = next ? next : answer->holder;
    int64_t left_ms = !next                   ? answer->ttl_ms
                      : next == extras->under ? answer->pause.left_ms
                                              : armed_ms;
    struct seen_pause *seen;

    if (!is_waiter_request(lock) || extras->misses_pause)
        return;
    valkey_forget_pause(lock);
    if ((lock->policy->does == ACQUIRES && verdict != NO) || !store_is_pause(token) ||
        !extras->fence || strlen(token) > TOKEN_MAX_BYTES)
        return;
    seen = lock->seen = malloc(sizeof *seen + strlen(token) + 1);
    if (!seen)
        return;
    seen->fence = extras->fence - (next != NULL);
    seen->connection = lock->to.node->on.number;
    seen->grants = extras->grants;
    seen->ends_ms = clock_after(answer->asked_ms, left_ms == TTL_NONE ? JOB_LONGEST_MS : left_ms);
    stpcpy(seen->run, extras->boot.run);
    stpcpy(seen->token, token);
}
