/* internal.h - the steps of an acquisition that the files of src/acquire share.
 *
 * Calls run one way: a file calls only the files that are listed before it here, and acquisition.c
 * is on top of them all. */
#ifndef VLOCK_ACQUIRE_INTERNAL_H
#define VLOCK_ACQUIRE_INTERNAL_H

#include "acquire/acquisition.h"

/* ---- common.c ---- */

/* Makes `lock` the one that waits and messages are about. */
void acquisition_select_lock(struct acquisition *acq, struct lock *lock);

/* acquisition_refuse(), but with END_DEADLOCK if acq->holder waits for us. */
enum outcome acquisition_refuse_or_deadlock(struct acquisition *acq, enum ending_kind kind);

/* ---- release.c ---- */

/* Releases all locks to begin again. Returns DONE unless a lock may stay in our own way for ever,
 * one was stopped, or a signal has come. */
enum outcome acquisition_release_for_retry(struct acquisition *acq, struct error *why);

/* Like acquisition_release_for_retry(), but the store keeps its last result, as no command has run.
 */
enum outcome acquisition_release_unused(struct acquisition *acq, struct error *why);

/* ---- callers.c ---- */

/* Call it before any lock is held. HELD: a caller holds acq->lock. DONE: none does. */
enum outcome acquisition_refuse_if_caller_holds(struct acquisition *acq, struct error *why);

/* ---- paused.c ---- */

/* Call it when acq->holder is new. Returns when to ask about it again. */
int64_t paused_on_holder(struct acquisition *acq);

/* Call it when acq->lock was acquired. HELD: another run has done the job since a pause. */
enum outcome paused_on_grant(struct acquisition *acq);

/* Call it for a LOCK_RELEASED during a wait. Without a confirmation the lock is to be released
 * again. If a stop has come first, the event becomes LOCK_LOST. */
void paused_on_release(struct lock_event *event);

/* ---- wait.c ---- */

/* Begins to show the progress of a wait, and to watch for a closed output. Returns the time, for
 * acquisition_end_wait(). */
int64_t acquisition_begin_wait(struct acquisition *acq);

/* Undoes acquisition_begin_wait(), and prints the warnings of the wait. After DONE it also records
 * the grant in `acq`. */
void acquisition_end_wait(struct acquisition *acq, enum outcome outcome, int64_t began_ms);

/* Waits until acq->lock is ours (DONE), or until the wait has ended: then `why` has the reason. */
enum outcome acquisition_await_lock(struct acquisition *acq, struct error *why);

/* Waits for the next event of a lock, and passes it to the set. Tells the user meanwhile why the
 * store does not answer. Returns WAKE_READY or WAKE_STOP. */
enum wake acquisition_next_event(struct acquisition *acq, struct lock_event *out);

/* Notes and shows the present holder. Returns when to ask about it again. */
int64_t acquisition_record_holder(struct acquisition *acq, const struct answer *answer);

/* Returns LOST/79: a lock is lost before we have all of them. */
enum outcome acquisition_record_loss(struct acquisition *acq, const struct lock_event *event,
                                     struct error *why);

/* Ends a wait that has not led to acq->lock. */
enum outcome acquisition_classify_failure(struct acquisition *acq, enum outcome outcome);

/* After a wait: renews all locks but acq->lock, as the news of a loss may still be on its way. */
enum outcome acquisition_confirm_held(struct acquisition *acq, struct error *why);

/* ---- round.c ---- */

/* Requests that are under way together. */
struct round {
    /* Gets each event. It may call round_end(). */
    void (*on_event)(struct acquisition *acq, struct round *round, const struct lock_event *event,
                     struct error *why);
    struct lock *only;    /* the one lock to ask for; NULL: all of the set */
    bool waits, patient;  /* see deadline_can_wait(), and struct lock */
    enum outcome outcome; /* that of round_end(); PENDING: each request has ended by itself */
};

/* Sends the requests, and waits until each member of the set has been granted or has ended. */
void round_run(struct acquisition *acq, struct round *round, struct error *why);

/* Gives the withdrawals that begin next the time of deadline_to_undo(). */
void round_set_withdraw_timeout(struct acquisition *acq, int64_t deadline_ms);

/* Withdraws the remaining requests. */
void round_end(struct acquisition *acq, struct round *round, enum outcome outcome);

/* ---- slots.c and any.c ---- */

/* Acquires the slots of --take. Ends with all of them (DONE), or with none. */
enum outcome acquisition_acquire_slots(struct acquisition *acq, struct error *why);

/* Acquires one of the locks of --any. After DONE the set has only that one. */
enum outcome acquisition_acquire_any(struct acquisition *acq, struct error *why);

#endif
