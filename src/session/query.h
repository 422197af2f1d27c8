/* query.h - the read-only requests: owned, locked, status, wait. Each has its own store_lock, so no
 * query waits for another, and none changes a lock or a handle. */
#ifndef VLOCK_SESSION_QUERY_H
#define VLOCK_SESSION_QUERY_H

#include "session/task.h"

struct queries {
    unsigned count;     /* the number of pending queries */
    struct table waits; /* `wait` requests that have found their lock held, by the lock's key */
    struct details *details; /* with --json, a buffer that all `status` replies share; or NULL */
};

/* Both take ownership of the task. query_begin() starts a `locked`, `status` or `wait`, and
 * query_begin_owned() an `owned` for `lock`, which is NULL if the handle has none. */
void query_begin(struct session *s, struct task *task);
void query_begin_owned(struct session *s, struct task *task, const struct lock *lock);

/* Asks on behalf of an acquire whether a token holds the lock: the token in the token file that it
 * would replace, or else that of the `vlock run` under which this session runs, if any. */
void query_begin_for_acquire(struct session *s, struct task *task);

/* Handles a query's event: the store has replied, or it is time to ask again. If the reply shows
 * that an acquire would wait for the enclosing `vlock run`, returns that acquire; else NULL. */
struct task *query_on_event(struct session *s, const struct lock_event *event);

/* Ends a `wait`, and answers it together with the `cancel` that names it. */
void query_cancel_wait(struct session *s, struct task *wait, struct task *canceller);

/* Cancels the task's pending query, if any, without answering the task. */
void query_cancel(struct session *s, struct task *task);

/* Cancels the task's query, and answers the task with `status` and `word`. */
void query_abort(struct session *s, struct task *task, int status, const char *word);

/* Answers the pending `wait` requests with `ending`, because the session is shutting down. */
void query_stop_waits(struct session *s);

void queries_free(struct queries *queries);

#endif
