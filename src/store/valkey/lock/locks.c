/* locks.c - keeps the tables and timers that find a lock. */
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "store/valkey/lock/lock.h"

void valkey_wake_at(struct valkey_lock *lock, int64_t at_ms) {
    timers_set(&valkey_of(lock)->timers, &lock->timer, at_ms);
}

void valkey_lock_init(struct valkey *v, struct valkey_lock *lock, const char *key,
                      struct inflight *inflight, struct deferred_reply *deferred) {
    lock->inflight = inflight;
    lock->deferred = deferred;
    lock->policy = policy_of(&lock->request);
    route_add_destination(&v->route, &lock->to, key, lock);
    lock->timer.owner = lock->by_key.owner = lock->by_id.owner = lock;
    lock->by_watched_key.owner = lock->by_slot.owner = lock;
    lock->by_slot.hash = lock->to.slot;
    lock->by_key.hash = lock->by_watched_key.hash = text_hash(key, strlen(key));
    table_add(&v->by_key, &lock->by_key);
}

void valkey_set_request(struct valkey_lock *lock, const struct request *request) {
    lock->request = *request;
    lock->policy = policy_of(request);
}

void valkey_set_policy(struct valkey_lock *lock, unsigned row) {
    lock->policy = &policies[row];
}

void valkey_set_group(struct valkey_lock *lock, const struct group *group) {
    lock->group = *group;
}

void valkey_watch_key(struct valkey_lock *lock, bool watches) {
    struct table *watchers = &valkey_of(lock)->watchers;

    if (watches && !lock->watches_key)
        table_add(watchers, &lock->by_watched_key);
    else if (!watches && lock->watches_key)
        table_remove(watchers, &lock->by_watched_key);
    lock->watches_key = watches;
}

void valkey_track_key(struct valkey_lock *lock, enum aux_command aux) {
    node_track_key(lock->to.node, &lock->to.user, aux, lock->base.key);
    lock->wait.tracked_on = lock->to.node->on.number;
    valkey_watch_key(lock, true);
}

void valkey_set_waiter_id(struct valkey_lock *lock, const char *id) {
    struct valkey *v = valkey_of(lock);

    if (lock->found_by_id) {
        table_remove(&v->by_id, &lock->by_id);
        table_remove(&v->by_slot, &lock->by_slot);
    }
    text_copy(lock->id, sizeof lock->id, id, strlen(id));
    lock->found_by_id = *id != '\0';
    if (lock->found_by_id) {
        lock->by_id.hash = text_hash(id, strlen(id));
        table_add(&v->by_id, &lock->by_id);
        table_add(&v->by_slot, &lock->by_slot);
    }
}

void valkey_stop_listening(struct valkey_lock *lock) {
    lock->listens = LISTEN_NONE;
    valkey_wake_at(lock, CLOCK_NEVER);
}

void valkey_lock_release(struct valkey_lock *lock) {
    valkey_set_waiter_id(lock, "");
    valkey_watch_key(lock, false);
    table_remove(&valkey_of(lock)->by_key, &lock->by_key);
    valkey_forget_pause(lock);
    free(lock->own.unless);
    node_release_user(lock->to.node, &lock->to.user);
}
