/* handoff.h - joining and leaving the queue, and handing the lock to the next waiter. */
#ifndef VLOCK_STORE_LOCAL_HANDOFF_H
#define VLOCK_STORE_LOCAL_HANDOFF_H

#include "store/local/grant.h"

/* Decides who gets a free lock. Returns true if the requester may take it, and then removes the
 * requester from the front of the queue. Returns false if the lock was handed to an earlier waiter,
 * or is reserved for one. */
bool local_queue_take_or_hand_off(struct local_txn *txn);

/* Hands the lock to the first live waiter. Returns false if there is no waiter, or if the first one
 * cannot be notified. */
bool local_queue_hand_off(struct local_txn *txn);

/* Hands shares of txn->group to the first waiters while they fit, and notifies the next waiter.
 * Returns true, and takes the requester out of the queue, if it wants one, is next, and fits. */
bool local_queue_hand_out_shares(struct local_txn *txn, bool requester_wants_one);

/* Returns true if the lock was handed off to a waiter that died before confirming it. */
bool local_handoff_recipient_is_dead(const struct local_txn *txn);

/* Notifies the first live waiter that it is now first in the queue. */
void local_queue_notify_first(struct local_txn *txn);

/* Adds the requester to the queue unless it is already there, and sets txn->waiters_ahead. Call it
 * if the lock is held. Returns HELD, or FAILED/71 if the queue is full. */
enum outcome local_queue_wait(struct local_txn *txn);

/* Removes the requester from the queue. If it was first, hands a free lock to the next waiter, or
 * notifies that waiter. */
void local_queue_leave(struct local_txn *txn);

/* Removes the waiter with this id from the queue, if present, and wakes it so that it retries. */
void local_queue_remove_waiter(struct local_txn *txn, const char *id);

/* Makes the waiter retry at once. Returns false if it cannot be notified. */
bool local_queue_wake(const struct local_txn *txn, const struct queue_entry *entry);

/* Wakes all waiters except the requester, so that they retry. */
void local_queue_notify_all(const struct local_txn *txn);

/* Returns true if the acquire with this id is a live waiter in the queue, or was handed the
 * exclusive lock and has not confirmed yet. */
bool local_queue_has_waiter(const struct local_txn *txn, const char *id);

/* Counts the waiters, and lists them for REQ_PEEK. */
void local_queue_list(struct local_txn *txn);

/* ---- steer.c: `vlock queue` ---- */

/* Handles REQ_STEER, and sets txn->steered. */
enum outcome local_steer(struct local_txn *txn);

/* If an operator has removed the requester from the queue, sets txn->declined and returns true. */
bool local_decline_if_removed(struct local_txn *txn);

#endif
