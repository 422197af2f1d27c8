/* task.h - a request of the client, from its line to its one answer.
 *
 * line.c creates a task, and dispatch.c hands it to the handles or to the queries. Only that part
 * then writes it, and must answer it with one of the functions here, which free it. Two fields have
 * other owners: query.c writes `query`, and file.c `tempfile`. */
#ifndef VLOCK_SESSION_TASK_H
#define VLOCK_SESSION_TASK_H

#include "base/table.h"
#include "session/reply.h"

struct session;

enum verb {
    VERB_ACQUIRE,
    VERB_RELEASE,
    VERB_EXTEND,
    VERB_REACQUIRE,
    VERB_OWNED,
    VERB_LOCKED,
    VERB_STATUS,
    VERB_WAIT,
    VERB_CANCEL,
    VERB_PING,
    VERB_QUIT
};

/* Returns true if the request's operand is a lock NAME and not a HANDLE. */
static inline bool verb_takes_lock_name(enum verb verb) {
    return verb == VERB_ACQUIRE || verb == VERB_LOCKED || verb == VERB_STATUS || verb == VERB_WAIT;
}

/* A `cancel` is queued on a handle only to release its lock. */
static inline bool verb_releases(enum verb verb) {
    return verb == VERB_RELEASE || verb == VERB_CANCEL;
}

struct task {
    struct table_entry by_id;
    struct task *next, *prev; /* in the queue of its handle */
    enum verb verb;
    bool replace;  /* an extend request has --replace */
    bool no_renew; /* an acquire request has --no-renew */
    bool cancelled;
    /* For an acquire, how many clients may hold the lock at once: see settings_holder_limit(). */
    unsigned limit;
    /* The request's duration: the TTL of an acquire, the new TTL of a reacquire (0 keeps the lock's
     * TTL), or the DUR operand of an extend. */
    int64_t ms;
    int64_t begun_ms; /* when the request was read; used to log how long an acquire waited */
    /* The position that an acquire first had in the lock's wait queue, counted from 1; 0 if it was
     * never queued. */
    unsigned position;
    /* When an `acquire` or `wait` request stops waiting for the lock. 0 means do not wait, and
     * CLOCK_NEVER means no limit. */
    int64_t deadline_ms;
    /* Until when an acquire retries publishing a token file that is busy; 0 before the first
     * attempt. */
    int64_t file_deadline_ms;
    struct task *canceller;     /* a `cancel` request to answer right after this task, or NULL */
    struct packed *last_holder; /* the store's last reply about the lock's holder, or NULL */
    struct query *query;        /* the pending query (query.h), or NULL */
    /* The temporary token file of `acquire --token-file`; otherwise NULL. */
    struct tokenfile_tempfile *tempfile;
    /* The ID under which an extend or reacquire is sent to the store. */
    char store_id[REQUEST_ID_BYTES + 1];
    const char *id;
    /* The name of the request's handle. For `locked`, `status` and `wait` it is the lock's name
     * instead, and for `cancel` the ID of the request to cancel. */
    const char *handle;
    /* `name` is the first operand. The others are an acquire's --note, --token and --token-file, or
     * NULL if not given. */
    const char *name, *note, *token, *file;
    char text[]; /* storage for the strings above */
};

/* Copies `text` to *to, advances *to past the copy's NUL, and returns the copy. Returns NULL if
 * `text` is NULL. */
const char *copy_string_and_advance(char **to, const char *text);

/* Adds the task to s->tasks. */
void task_add(struct session *s, struct task *task);

/* Returns the task with this ID, or NULL. */
struct task *task_find(const struct table *tasks, const char *id);

/* Saves the store's reply about the holder, to report it if the wait times out. */
void task_record_holder(struct task *task, const struct answer *answer);

/* Call it before answering all tasks one by one: no answer then includes that of a `cancel`. */
void task_detach_cancellers(struct session *s);

const char *task_failure_message(const char *word);

/* Answers the task and its `canceller`, and frees both. Cancel its query first. */
void task_answer(struct session *s, struct task *task, const struct reply *reply);

/* Like task_answer(), with a reply that has only a status and a word. */
void task_answer_word(struct session *s, struct task *task, int status, const char *word);

/* Answers a `cancel`. `handle` is the handle of the cancelled request, or NULL if there was no such
 * request. */
void task_answer_cancel(struct session *s, struct task *task, int status, const char *word,
                        const char *handle);

/* Answers the task with the error `why`, and frees it. The answer's word is the name of the error's
 * exit status. The exception is status 69 (store unreachable), which is called `unanswered` if the
 * request names a handle. */
void task_answer_error(struct session *s, struct task *task, const struct error *why);

#endif
