/* steer.c - `vlock queue`: promotes and removes waiters, and lets a waiter find out that it was
 * removed. scripts/steer.lua implements the same rules for a server. */
#include <string.h>

#include "store/local/handoff.h"
#include "store/local/removal.h"

/* Returns true, with the entry in *out, if a waiter that may be alive is at `position`. */
static bool read_waiter(const struct local_txn *txn, uint64_t position, struct queue_entry *out) {
    return queue_read(txn->file->fd, &txn->record.queue, position, out) == QUEUE_WAITS &&
           doorbell_probe(&txn->store->dir, out->bell) != DOORBELL_DEAD;
}

static bool is_chosen(const struct steer *steer, const struct queue_entry *entry) {
    if (steer->action != STEER_CLEAR)
        return strstr(steer->ids, entry->id) != NULL;
    return !store_is_waiting_pause(entry->token) &&
           (!steer->arrived_ms || entry->ticket / 1000 <= steer->arrived_ms);
}

/* Writes the link of each chosen waiter. Returns false with errno. */
static bool mark_chosen_waiters(struct local_txn *txn) {
    const struct directory *dir = &txn->store->dir;
    char by[TOKEN_MAX_BYTES + 1];
    struct queue_entry entry;

    job_state_redact_token(txn->request->token, by);
    for (uint64_t at = txn->record.queue.first; at < txn->record.queue.next; at++) {
        if (!read_waiter(txn, at, &entry) || !is_chosen(txn->request->steer, &entry))
            continue;
        if (!removal_write(dir, entry.bell, entry.id, by))
            return false;
        txn->steered.count++;
    }
    return true;
}

/* No waiter can read its link before we give up the flock, so a failure still undoes them all. */
static enum outcome remove_waiters(struct local_txn *txn) {
    const struct directory *dir = &txn->store->dir;
    struct record_queue *queue = &txn->record.queue;
    enum outcome outcome = mark_chosen_waiters(txn) ? DONE : local_write_error(txn);
    char by[TOKEN_MAX_BYTES + 1];
    struct queue_entry entry;

    for (uint64_t at = queue->first; at < queue->next; at++) {
        if (queue_read(txn->file->fd, queue, at, &entry) != QUEUE_WAITS ||
            !removal_read(dir, entry.bell, entry.id, by))
            continue;
        if (outcome != DONE) {
            removal_delete(dir, entry.bell, entry.id);
            continue;
        }
        local_queue_wake(txn, &entry);
        (void)queue_leave(txn->file->fd, queue, at); /* if not, the waiter removes itself */
    }
    if (outcome == DONE && txn->steered.count)
        local_queue_notify_first(txn);
    return outcome;
}

/* Moves the waiter directly behind the last pause that is ahead of it. */
static enum outcome promote_waiter(struct local_txn *txn) {
    struct record_queue *queue = &txn->record.queue;
    uint64_t none = queue->next, chosen = none, passed = none;
    struct queue_entry entry, promoted;

    txn->steered.is_shared = txn->held && shares_has_group_marker(&txn->record);
    for (uint64_t at = queue->first; at < queue->next; at++) {
        if (!read_waiter(txn, at, &entry))
            continue;
        txn->steered.is_shared = txn->steered.is_shared || entry.limit;
        if (chosen != none)
            continue;
        if (passed == none)
            passed = at;
        if (is_chosen(txn->request->steer, &entry)) {
            chosen = at;
            promoted = entry;
        } else if (store_is_waiting_pause(entry.token)) {
            passed = none;
        }
    }
    if (chosen == none || txn->steered.is_shared)
        return DONE;
    if (!queue_move_ahead(txn->file->fd, queue, chosen, passed))
        return local_write_error(txn);
    local_queue_wake(txn, &promoted); /* it learns its ticket, and when the lease ends */
    txn->steered.count = 1;
    return DONE;
}

enum outcome local_steer(struct local_txn *txn) {
    enum outcome outcome =
        txn->request->steer->action == STEER_PROMOTE ? promote_waiter(txn) : remove_waiters(txn);

    if (outcome != DONE || !txn->steered.count)
        return outcome;
    txn->write = WRITE_REQUIRED;
    txn->group_changed = true; /* otherwise no event is written */
    local_event_add_admin_action(txn);
    return DONE;
}

bool local_decline_if_removed(struct local_txn *txn) {
    struct local_wait *wait = &txn->lock->wait;

    wait->is_removed =
        wait->ticket && local_request_has_id(txn, wait->id) &&
        removal_read(&txn->store->dir, txn->store->bell.name, wait->id, txn->removed_by);
    if (wait->is_removed)
        txn->declined = DECLINED_REMOVED;
    return wait->is_removed;
}
