/* handles_internal.h - shared by the files that implement handles.h, which alone write a handle.
 * Each calls only later ones in this order: cancel.c, queue.c, lock.c, acquire.c, handle.c. */
#ifndef VLOCK_SESSION_HANDLES_INTERNAL_H
#define VLOCK_SESSION_HANDLES_INTERNAL_H

#include "inherit/steps.h"
#include "lock/token.h"
#include "session/state.h"

enum handle_state {
    HANDLE_IDLE,
    HANDLE_ACQUIRING, /* until the acquire has been answered, or withdrawn */
    HANDLE_HELD,
    HANDLE_CHANGING, /* an extend or reacquire is under way */
    HANDLE_RELEASING,
    HANDLE_LOST, /* the client was notified of the loss; the key may still hold our token */
    /* The client has given up the lock, but the store has not confirmed that it is free. The
     * release is being retried. */
    HANDLE_ABANDONED
};

/* The strings that a handle's lock needs, allocated when the acquire begins and freed when the
 * handle becomes IDLE. */
struct handle_grant {
    const char *key, *token;
    const char *id;       /* the ID of the acquire request */
    const char *file;     /* the path of its token file; "": none */
    bool may_have_steps;  /* the client knows the token, so it may have started steps with it */
    struct roster *steps; /* from the beginning of a release; else NULL */
    char text[];          /* storage for the strings above */
};

/* A lock under the name (HANDLE) by which the client refers to it, with its queue of requests. */
struct handle {
    /* This handle's entry in the hash table handles.by_name, keyed by the handle's name. */
    struct table_entry by_handle;
    /* This handle's entry in the hash table handles.cancellable, keyed by the ID of its
     * acquire request. It is in that table only while `cancel` can still undo the acquire. */
    struct table_entry by_id;
    struct lock lock;
    /* Fires at the handle's next timed action: see handles_run_timers(). */
    struct timer timer;
    struct task *task;         /* the task in progress, or NULL */
    struct task *first, *last; /* the queue of tasks that have not begun */
    enum handle_state state;
    /* during a release: the lock had been lost before the release began */
    bool was_lost;
    bool released_in_time; /* while releasing: the release began before the lease had ended */
    /* Nonzero after a release that the store did not confirm: the number of renewals during which
     * that release may still take effect. */
    unsigned unconfirmed;
    /* For a lost lock, whether the client has sent a request for the handle since the loss. */
    bool used_by_client;
    /* `cancel` can still undo the completed acquire, because no other request has used the handle
     * since. While this is true, `by_id` is in the table handles.cancellable. */
    bool cancellable;
    /* While a release is being retried (HANDLE_ABANDONED), the latest time at which the lease
     * expires by itself. */
    int64_t unreleased_until_ms;
    /* These three are the time, fence and queue position in the last --progress event. */
    int64_t progress_ms;
    uint64_t progress_fence;
    int progress_position;
    struct handle_grant *grant; /* NULL: the handle is IDLE */
    char text[];                /* the handle's name */
};

/* ---- queue.c ---- */

/* Starts as many of the handle's queued tasks as can start now. Frees the handle if it is no longer
 * used. */
void handle_run_queue(struct session *s, struct handle *h);

/* ---- lock.c ---- */

/* Starts h->task, which is an extend or reacquire. The handle must be HELD. */
void handle_begin_ttl_change(struct session *s, struct handle *h);

/* Retries the release of an ABANDONED handle. */
void handle_retry_release(struct session *s, struct handle *h);

/* Handles an event of the handle's lock. Call handle_run_queue() afterwards. */
void handle_on_lock_event(struct session *s, struct handle *h, const struct lock_event *event);

/* ---- acquire.c ---- */

/* Starts h->task, which is an acquire. The handle must be IDLE. */
void handle_begin_acquire(struct session *s, struct handle *h);

/* Event handlers for the acquire in progress: it has to wait, it has the lock, or it has failed. */
void handle_on_waiting(struct session *s, struct handle *h, const struct answer *answer);
void handle_on_acquired(struct session *s, struct handle *h);
void handle_on_acquire_failed(struct session *s, struct handle *h, const struct store_event *by);

/* Completes an acquire that has the lock: publishes the token file, if any, and answers the client.
 * Sets the handle's timer to retry if the token file is busy. */
void handle_complete_acquire(struct session *s, struct handle *h);

/* Writes the result of an acquire to the --log file. */
void handle_log_acquire(const struct session *s, const struct handle *h, const struct task *task,
                        enum outcome outcome, int status);

/* Cancels the handle's acquire because the session is shutting down. At the end of stdin, an
 * acquire that does not have to wait may still complete. */
void handle_stop_waiting(struct session *s, struct handle *h);

/* Cancels the acquire in progress, or releases the lock if it was already granted. LOCK_WITHDRAWN
 * or LOCK_RELEASED follows. */
void handle_cancel_acquire(struct session *s, struct handle *h);

/* Answers `busy` to an acquire whose handle already holds a lock or is acquiring one. */
void handle_answer_already_in_use(struct session *s, struct handle *h, struct task *task);

/* ---- handle.c ---- */

/* Returns a new handle called `name`, which is IDLE; NULL if out of memory. */
struct handle *handle_new(struct session *s, const char *name);

/* Frees the handle if it is IDLE and has no task. */
void handle_free_if_unused(struct session *s, struct handle *h);

/* Inserts the task into the handle's queue after `prev`, or at the head if `prev` is NULL. */
void handle_insert_task(struct handle *h, struct task *task, struct task *prev);

/* Removes the task from the handle's queue. */
void handle_remove_task(struct handle *h, struct task *task);

/* Both return the handle called `name`, or NULL. Use handle_find_and_mark_used() for a
 * client's request: it also records that the client has used the handle, so its acquire can no
 * longer be cancelled. */
struct handle *handle_find(const struct session *s, const char *name);
struct handle *handle_find_and_mark_used(struct session *s, const char *name);

/* Removes the handle from s->handles.cancellable, so that a `cancel` request can no longer undo its
 * acquire. */
void handle_make_uncancellable(struct session *s, struct handle *h);

/* Asks the steps that use the handle's token to stop (inherit/steps.h). Returns true while one is
 * running: the lock must then stay held, and the handle's timer is set to ask again. */
bool handle_must_wait_for_steps(struct session *s, struct handle *h);

/* Lets new steps begin again. Does nothing if none was asked to stop. */
void handle_allow_steps(struct session *s, struct handle *h);

/* Starts releasing the handle's lock, even one that was LOST. */
void handle_begin_release(struct session *s, struct handle *h);

/* Frees the handle's lock state and makes the handle IDLE. Sends nothing to the store. */
void handle_reset_to_idle(struct session *s, struct handle *h);

/* Schedules the next renewal at `at_ms` or slightly earlier, so that renewals are batched. */
void handle_schedule_renewal(struct handle *h, int64_t at_ms);

/* Clears h->task and returns it, or NULL. Cancels its query, so that it can be answered. */
struct task *handle_take_task(struct session *s, struct handle *h);

/* Answers h->task and clears it. `ttl_ms` is the remaining lease to report, or 0 if the lock is not
 * held. */
void handle_answer_task(struct session *s, struct handle *h, int status, const char *word,
                        int64_t ttl_ms);

/* Returns the remaining lease according to the local clock: at least 1 ms, or TTL_NONE. */
int64_t handle_lease_left_ms(const struct handle *h);

#endif
