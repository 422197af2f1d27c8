/* handles.h - the locks of the client, each under a name (HANDLE) that the client has chosen.
 *
 * The requests for one handle are carried out one after another, in the order of their arrival. A
 * lock that the store has granted is released, reported as lost, or counted in `unreleased`. */
#ifndef VLOCK_SESSION_HANDLES_H
#define VLOCK_SESSION_HANDLES_H

#include "base/limits.h"
#include "base/timers.h"
#include "session/task.h"

struct handles {
    struct table by_name;
    struct table cancellable; /* those whose completed acquire `cancel` can undo, by its ID */
    struct timers timers;
    unsigned rosters;            /* the number of grants that have `steps` */
    unsigned unreleased;         /* the number of locks that could not be released */
    int64_t unreleased_until_ms; /* when the last of the unreleased locks expires */
    bool lost; /* a lock was lost, and the client sent no request for it afterwards */
    char note[NOTE_MAX_BYTES + 1]; /* for an acquire without --note */
};

/* `handles` must be zeroed. Returns false if out of memory. */
bool handles_init(struct handles *handles, long pid);

/* Also frees the handles that are left if the store has not answered everything. */
void handles_free(struct session *s);

/* Returns the lock of the handle `name`, or NULL. Its acquire can then no longer be cancelled. */
const struct lock *handles_use_lock(struct session *s, const char *name);

/* Queues an acquire, release, extend or reacquire on its handle, or rejects it at once. Takes
 * ownership of the task. */
void handles_enqueue(struct session *s, struct task *task);

/* Carries out a `cancel`, and takes ownership of it. */
void handles_cancel(struct session *s, struct task *task);

/* Call it when a new request uses `id`. An earlier acquire with that ID can then no longer be
 * cancelled. */
void handles_on_id_reused(struct session *s, const char *id);

/* Handles an event of a handle's lock. */
void handles_on_event(struct session *s, const struct lock_event *event);

/* Runs the handles' expired timers, for at most SLICE_MS. */
void handles_run_timers(struct session *s);

/* Answers the acquire `task` with `busy` and cancels its wait. Call it when the store's reply
 * `held` shows that the `vlock run` under which this session runs holds the lock, so that the wait
 * would deadlock. */
void handles_fail_deadlocked(struct session *s, struct task *task, const struct answer *held);

/* Call it when the session begins to shut down (s->stage has changed). Cancels the acquires that
 * wait for a lock. In the stage SESSION_CLOSING it also releases the held locks. */
void handles_wind_down(struct session *s);

/* Counts the locks that the store may still hold for us. Withdraws unanswered acquires, because the
 * store may still execute them later. */
void handles_withdraw_and_count_unreleased(struct session *s);

bool handles_are_all_lost(const struct session *s); /* false if there is no handle */
bool handles_any_releasing(const struct session *s);

/* Returns the shortest remaining lease of all held locks, in ms; 0 if none of them expires. */
int64_t handles_shortest_lease_ms(const struct session *s);

#endif
