/* internal.h - the functions that the files of src/acquire share.
 *
 * Calls go in one direction: each file calls only the files listed before it here, and
 * acquisition.c may call all of them. */
#ifndef VLOCK_ACQUIRE_INTERNAL_H
#define VLOCK_ACQUIRE_INTERNAL_H

#include "acquire/acquisition.h"

/* ---- common.c ---- */

/* Makes `lock` the current lock (acq->lock), whose name then appears in messages. */
void acquisition_set_current_lock(struct acquisition *acq, struct lock *lock);

/* Records a refusal and returns HELD. The reason is REFUSAL_DEADLOCK if the holder in acq->holder
 * is an enclosing run or script that waits for this process, and `kind` otherwise. */
enum outcome acquisition_record_refusal(struct acquisition *acq, enum acquire_refusal kind);

/* Returns HELD, and makes the removal in acq->result the reason. */
enum outcome acquisition_refuse_as_removed(struct acquisition *acq);

/* ---- release.c ---- */

/* Releases all locks, so that the acquisition can start again. Returns DONE unless a retry is
 * impossible: the release of a lock without expiry was not confirmed (it could block us forever), a
 * lock was revoked by `vlock stop`, or a signal has arrived. */
enum outcome acquisition_release_for_retry(struct acquisition *acq, struct error *why);

/* Like acquisition_release_for_retry(), but has the store keep the lock's last recorded result,
 * because no command has run. */
enum outcome acquisition_release_without_result(struct acquisition *acq, struct error *why);

/* ---- callers.c ---- */

/* Checks whether an enclosing run or script holds acq->lock. Returns HELD if one does, and DONE if
 * none does. Call it before any lock is acquired. */
enum outcome acquisition_refuse_if_enclosing_holds(struct acquisition *acq, struct error *why);

/* ---- paused.c ---- */

/* Handles a new answer in acq->holder, which may show that the lock is paused. Returns when to poll
 * the lock again. */
int64_t paused_track_pause_and_get_poll_time(struct acquisition *acq);

/* Checks, after acq->lock has been acquired, whether the --once job still needs to run. Returns
 * HELD (skip the job) if another run has completed the job since we first found the lock paused by
 * `vlock pause` or a failure. Otherwise returns DONE. */
enum outcome paused_refuse_if_job_done(struct acquisition *acq);

/* While a run with -l waits for a paused lock, it releases its other locks. This function handles
 * the LOCK_RELEASED event of such a lock. If the store has not confirmed the release, marks the
 * lock as held, so that the release is repeated. If `vlock stop` revoked the lock first, changes
 * the event to LOCK_LOST. */
void paused_handle_release_of_other_lock(struct lock_event *event);

/* ---- wait.c ---- */

/* Starts the progress display, and makes a closed stdout or stderr pipe interrupt the wait. Returns
 * the current time, to be passed to acquisition_end_wait(). */
int64_t acquisition_begin_wait(struct acquisition *acq);

/* Undoes acquisition_begin_wait(), and prints the warnings of the wait. After DONE it also records
 * the grant in `acq`. */
void acquisition_end_wait(struct acquisition *acq, enum outcome outcome, int64_t began_ms);

/* Waits for the pending request for acq->lock. Returns DONE if the lock was acquired, HELD with the
 * reason in acq->result, or another outcome with the reason in `why`. */
enum outcome acquisition_await_lock(struct acquisition *acq, struct error *why);

/* Waits for the next event of any lock, and updates acq->set with it. If the store does not answer,
 * prints the reason meanwhile. Returns WAKE_READY or WAKE_STOP. */
enum wake acquisition_next_event(struct acquisition *acq, struct lock_event *out);

/* Stores `answer`, which says who holds the lock, in acq->holder, and updates the progress display.
 * Returns when to poll the lock again. */
int64_t acquisition_record_holder(struct acquisition *acq, const struct answer *answer);

/* Records that the lock of `event` was lost before we had acquired all the others. Returns
 * LOST/79. */
enum outcome acquisition_record_loss(struct acquisition *acq, const struct lock_event *event,
                                     struct error *why);

/* Fills in acq->result after a wait for acq->lock has failed with `outcome`. Returns the outcome to
 * report. */
enum outcome acquisition_classify_failure(struct acquisition *acq, enum outcome outcome);

/* Checks after a wait that we still hold the locks acquired earlier, by renewing all but acq->lock.
 * The notification that one was lost might not have arrived yet. */
enum outcome acquisition_verify_still_held(struct acquisition *acq, struct error *why);

/* For --any: waits until the store has taken us out of the queues of the other locks, or until
 * `until_ms`. These answers show a removal whose message has not arrived. */
enum outcome acquisition_await_withdrawals(struct acquisition *acq, int64_t until_ms,
                                           struct error *why);

/* ---- round.c ---- */

/* A round: a batch of acquire requests that are in flight at the same time. */
struct round {
    /* Called for each lock event. It may call round_end(). */
    void (*on_event)(struct acquisition *acq, struct round *round, const struct lock_event *event,
                     struct error *why);
    struct lock *only;    /* the only lock to request; NULL: all locks of the set */
    bool waits, patient;  /* wait for busy locks; retry an unreachable store */
    enum outcome outcome; /* as passed to round_end(); PENDING: the round was not cut short */
};

/* Sends the acquire requests, and waits until each has been granted, refused or withdrawn. */
void round_run(struct acquisition *acq, struct round *round, struct error *why);

/* Sets the timeout for withdrawing (cancelling) an acquire request, for every lock of the set. The
 * timeout is computed by deadline_for_release_or_withdrawal(). */
void round_set_withdraw_timeout(struct acquisition *acq, int64_t deadline_ms);

/* Ends the round with `outcome`, and withdraws the requests that are still pending. Exception: if
 * `outcome` is HELD and the round does not wait for busy locks, its requests end at once anyway,
 * and are not withdrawn. */
void round_end(struct acquisition *acq, struct round *round, enum outcome outcome);

/* ---- slots.c and any.c ---- */

/* Acquires the slots of --take. Returns holding either all of them (DONE) or none. */
enum outcome acquisition_acquire_slots(struct acquisition *acq, struct error *why);

/* Acquires one of the locks of --any. After DONE, acq->set contains only that lock. */
enum outcome acquisition_acquire_any(struct acquisition *acq, struct error *why);

#endif
