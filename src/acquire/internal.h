/* internal.h - the steps of an acquisition that the files of src/acquire share. */
#ifndef VLOCK_ACQUIRE_INTERNAL_H
#define VLOCK_ACQUIRE_INTERNAL_H

#include "acquire/acquisition.h"

/* Makes `lock` the one that waits and messages are about. */
void acquisition_turn_to(struct acquisition *acq, struct lock *lock);

/* Waits for the next event of a lock, and passes it to the set. Tells the user meanwhile why the
 * store does not answer. Returns WAKE_READY or WAKE_STOP. */
enum wake acquisition_next_event(struct acquisition *acq, struct lock_event *out);

/* Notes and shows the present holder. Returns when to ask about it again. */
int64_t acquisition_note_holder(struct acquisition *acq, const struct answer *answer);

/* Returns LOST/79: a lock is lost before we have all of them. */
enum outcome acquisition_note_loss(struct acquisition *acq, const struct lock_event *event,
                                   struct error *why);

/* Waits for acq->lock, or for requests that are sent together, and tells the user about it. */
enum outcome acquisition_wait(struct acquisition *acq, struct error *why);

/* Ends a wait that has not led to acq->lock. */
enum outcome acquisition_conclude(struct acquisition *acq, enum outcome outcome);

/* acquisition_refuse(), but with END_DEADLOCK if acq->holder waits for us. */
enum outcome acquisition_meet_holder(struct acquisition *acq, enum ending_kind kind);

/* Call it before any lock is held. HELD: a caller holds acq->lock. DONE: none does. */
enum outcome acquisition_ask_around(struct acquisition *acq, struct error *why);

/* After a wait: renews all locks but acq->lock, as the news of a loss may still be on its way. */
enum outcome acquisition_confirm(struct acquisition *acq, struct error *why);

/* Releases all locks to begin again. No command has run, so the last result stays. Returns DONE
 * unless a lock may stay in our own way for ever, one was stopped, or a signal has come. */
enum outcome acquisition_give_back(struct acquisition *acq, struct error *why);

/* Call it when acq->holder is new. Returns when to ask about it again. */
int64_t paused_hear_holder(struct acquisition *acq);

/* Call it when acq->lock was acquired. HELD: another run has done the job since a pause. */
enum outcome paused_hear_grant(struct acquisition *acq);

/* Call it for a LOCK_RELEASED during a wait. Without a confirmation the lock is to be released
 * again. If a stop has come first, the event becomes LOCK_LOST. */
void paused_hear_release(struct lock_event *event);

/* Requests that are under way together. */
struct round {
    /* Gets each event. It may call round_end(). */
    void (*hear)(struct acquisition *acq, struct round *round, const struct lock_event *event,
                 struct error *why);
    struct lock *only;    /* the one lock to ask for; NULL: all of the set */
    bool waits, patient;  /* see deadline_can_wait(), and struct lock */
    enum outcome outcome; /* that of round_end(); PENDING: each request has ended by itself */
};

/* Sends the requests, and waits until each member of the set has been granted or has ended. */
void round_play(struct acquisition *acq, struct round *round, struct error *why);

/* Gives the withdrawals that begin next the time of deadline_to_undo(). */
void round_time_withdrawals(struct acquisition *acq, int64_t deadline_ms);

/* Withdraws the remaining requests. */
void round_end(struct acquisition *acq, struct round *round, enum outcome outcome);

/* Acquires the slots of --take. Ends with all of them (DONE), or with none. */
enum outcome acquisition_take_slots(struct acquisition *acq, struct error *why);

/* Acquires one of the locks of --any. After DONE the set has only that one. */
enum outcome acquisition_take_any(struct acquisition *acq, struct error *why);

#endif
