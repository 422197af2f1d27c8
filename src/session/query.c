/* query.c - sends the read-only requests, and answers them.
 *
 * Of all waits for the same lock, only one subscribes to the store's notifications, and its reply
 * "free" ends them all. Otherwise each change of the lock would cost one request for each wait. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "conf/plural.h"
#include "inherit/inherited.h"
#include "lock/free_wait.h"
#include "lock/holder.h"
#include "lock/lock_fsm.h"
#include "lock/report.h"
#include "session/file.h"
#include "session/state.h"

struct query {
    struct lock lock; /* never acquired; it only receives the store's replies (LOCK_ANSWERED) */
    struct task *task;
    struct request request;
    /* The entry in the hash table s->queries.waits. It is in that table once `replied` is true. */
    struct table_entry by_key;
    int64_t held_ms; /* when the store last told this `wait` that the lock is held */
    bool replied;    /* the store has answered this `wait` at least once */
    /* This `wait` subscribes to the store's notifications, on behalf of all waits for the same
     * key. */
    bool listens;
    struct free_wait state; /* of a `wait` or a `locked` */
    char text[];            /* the lock's key, and then the token to compare with the holder's */
};

#define QUERY_OF(lock_) ((struct query *)((char *)(lock_)-offsetof(struct query, lock)))

/* Returns another `wait` request that is waiting for the same lock, or NULL. */
static struct query *find_other_waiter(const struct session *s, const struct query *query) {
    struct table_entry *entry = table_first(&s->queries.waits, query->by_key.hash);

    for (; entry; entry = table_next(entry))
        if (entry->owner != query && strcmp(((struct query *)entry->owner)->text, query->text) == 0)
            return entry->owner;
    return NULL;
}

static void free_query(struct session *s, struct query *query) {
    struct query *successor = query->listens ? find_other_waiter(s, query) : NULL;

    if (successor) {
        successor->listens = true;
        store_wake_at(successor->lock.at, 0);
    }
    if (query->replied)
        table_remove(&s->queries.waits, &query->by_key);
    store_lock_free(query->lock.at);
    free(query);
    s->queries.count--;
}

/* Sends the query, or sends it again. A wait keeps retrying during an outage, unless it has no
 * deadline and the store has never replied. After the wait's deadline, the store gets FSM_GRACE_MS
 * for a last reply: see answer_busy_on_timeout(). */
static void send_query(struct session *s, struct query *query) {
    int64_t now_ms = clock_now_ms(), deadline_ms = query->task->deadline_ms;
    int64_t answer_by_ms = connect_deadline_ms(s->set->connect);

    if (query->task->verb == VERB_WAIT || query->task->verb == VERB_LOCKED)
        free_wait_fill_request(&query->state, query->task->name, &query->request);
    query->request.waits = query->listens && query->state.listens;
    store_set_will_wait(&query->request,
                        query->task->verb == VERB_WAIT && deadline_ms == CLOCK_NEVER);
    query->request.retry.awaits_holder = query->task->verb == VERB_OWNED;
    query->request.retry.patient =
        now_ms < deadline_ms && (deadline_ms != CLOCK_NEVER || query->replied);
    if (query->request.retry.patient || query->request.retry.will_wait)
        answer_by_ms = clock_after(deadline_ms, FSM_GRACE_MS);
    else if (query->replied)
        answer_by_ms = now_ms + FSM_GRACE_MS;
    store_wake_at(query->lock.at, CLOCK_NEVER); /* the request has its own deadline */
    store_begin(query->lock.at, &query->request, answer_by_ms);
}

/* Asks about the key `prefix` + `name`, and whether `token` holds it unless that is "". */
static void begin_query(struct session *s, struct task *task, const char *prefix, const char *name,
                        const char *token) {
    size_t key_bytes = strlen(prefix) + strlen(name) + 1;
    bool lists = task->verb == VERB_STATUS && s->set->json;
    struct query *query;

    /* All `status` queries share one buffer for the details, because each answer is written before
     * the next reply is read. */
    if (lists && !s->queries.details)
        s->queries.details = calloc(1, sizeof *s->queries.details);
    query = lists && !s->queries.details ? NULL
                                         : calloc(1, sizeof *query + key_bytes + strlen(token) + 1);
    if (!query) {
        s->no_memory = true;
        return;
    }
    snprintf(query->text, key_bytes, "%s%s", prefix, name);
    memcpy(query->text + key_bytes, token, strlen(token) + 1);
    query->task = task;
    query->state.is_known = task->verb == VERB_LOCKED;
    query->by_key =
        (struct table_entry){.owner = query, .hash = text_hash(query->text, key_bytes - 1)};
    query->request =
        lists ? report_peek_request(s->queries.details) : (struct request){.kind = REQ_PEEK};
    query->request.token = *token ? query->text + key_bytes : NULL;
    query->lock.at = store_lock_new(s->set->store, query->text, &query->lock);
    if (!query->lock.at) {
        free(query);
        s->no_memory = true;
        return;
    }
    task->query = query;
    s->queries.count++;
    send_query(s, query);
}

/* If this session runs under a `vlock run` of the same lock, returns that run's token, which is
 * sent to detect a deadlock. If that run is one of several holders, the store names it only when
 * asked with its token. */
static const char *enclosing_token(const struct task *task) {
    const struct inherited *enclosing = inherited_find(inherited_all(), FROM_RUN, task->name, NULL);

    return enclosing ? enclosing->lock.token : "";
}

void query_begin(struct session *s, struct task *task) {
    bool waits = task->verb == VERB_WAIT;

    if (waits && s->stage != SESSION_OPEN)
        task_answer_word(s, task, EXIT_BUSY, "ending");
    else
        begin_query(s, task, s->set->prefix, task->name, waits ? enclosing_token(task) : "");
}

void query_begin_owned(struct session *s, struct task *task, const struct lock *lock) {
    if (lock)
        begin_query(s, task, "", lock->at->key, lock->token);
    else
        task_answer_word(s, task, EXIT_NO, "no");
}

void query_begin_for_acquire(struct session *s, struct task *task) {
    const char *old_token = session_file_unchecked_old_token(task);
    const char *token = old_token ? old_token : enclosing_token(task);

    if (*token)
        begin_query(s, task, s->set->prefix, task->name, token);
}

void query_cancel(struct session *s, struct task *task) {
    if (task->query)
        free_query(s, task->query);
    task->query = NULL;
}

void query_abort(struct session *s, struct task *task, int status, const char *word) {
    free_query(s, task->query);
    task_answer_word(s, task, status, word);
}

void query_cancel_wait(struct session *s, struct task *wait, struct task *canceller) {
    wait->canceller = canceller;
    query_abort(s, wait, EXIT_BUSY, "cancelled");
}

void query_stop_waits(struct session *s) {
    struct table_entry *entry = NULL, *next = table_walk(&s->tasks, NULL);

    while ((entry = next) != NULL) {
        struct task *task = entry->owner;

        next = table_walk(&s->tasks, entry);
        /* At the end of stdin, a wait that has had no reply yet still gets its first one. */
        if (task->verb == VERB_WAIT && (task->query->replied || s->stage == SESSION_ENDING))
            query_abort(s, task, EXIT_BUSY, "ending");
    }
}

/* Answers the query's task, and frees the query. */
static void answer_query(struct session *s, struct query *query, int status, const char *word,
                         const struct answer *found) {
    struct task *task = query->task;
    bool busy = task->verb == VERB_WAIT && status == EXIT_BUSY;
    bool shows = task->verb == VERB_STATUS || busy;
    /* `owned` names a handle, so get the lock's name by removing the prefix from the key. */
    const char *name = task->verb == VERB_OWNED ? query->text + strlen(s->set->prefix) : task->name;
    char message[HOLDER_BYTES];
    const struct reply reply = {.status = status,
                                .word = word,
                                .fence = shows ? holder_fence(found) : 0,
                                .ttl_ms = shows ? found->ttl_ms : 0,
                                .handle = task->handle,
                                .name = name,
                                .message = busy ? message : NULL,
                                .holder = shows && found->ttl_ms ? found : NULL,
                                .lock = task->verb == VERB_STATUS ? found : NULL,
                                .key = query->text,
                                .peek = &query->request,
                                .details = s->queries.details};

    if (busy)
        holder_describe(message, sizeof message, found);
    task_answer(s, task, &reply);
    free_query(s, query);
}

/* Answers a `wait` request that has timed out with `busy`, based on the store's last reply. Returns
 * false, without answering, if the query is not such a request, or if that reply is too old. */
static bool answer_busy_on_timeout(struct session *s, struct query *query) {
    const struct task *task = query->task;
    struct answer seen;

    if (task->verb != VERB_WAIT || !task->last_holder ||
        !fsm_wait_ends_busy(task->deadline_ms, query->held_ms, clock_now_ms()))
        return false;
    holder_subtract_elapsed_time(holder_unpack(task->last_holder, &seen));
    answer_query(s, query, EXIT_BUSY, "busy", &seen);
    return true;
}

/* Continues a wait whose lock is busy: arranges a wake-up near the deadline and, if no other wait
 * for this lock does so, subscribes to notifications or polls. */
static void schedule_next_wait_check(struct session *s, struct query *query,
                                     const struct answer *found, enum free_wait_move move) {
    int64_t wake_ms;

    if (!query->replied) {
        query->listens = !find_other_waiter(s, query);
        table_add(&s->queries.waits, &query->by_key);
    }
    query->replied = true;
    query->held_ms = clock_now_ms();
    task_record_holder(query->task, found);
    wake_ms = fsm_last_poll_ms(query->task->deadline_ms, query->held_ms);
    if (query->listens && move == FREE_WAIT_POLL)
        wake_ms = clock_earlier(wake_ms, query->held_ms + FREE_WAIT_POLL_MS);
    store_wake_at(query->lock.at, wake_ms);
    if (move == FREE_WAIT_POLL)
        return;
    if (query->request.waits)
        store_listen(query->lock.at, &query->request);
    else if (query->listens) /* resend with `waits` set, which store_listen() requires */
        send_query(s, query);
}

/* Answers `free` to this wait and to all other waits for the same lock. */
static void answer_all_waiters_free(struct session *s, struct query *query,
                                    const struct answer *found) {
    struct query *other;

    while ((other = find_other_waiter(s, query)) != NULL)
        answer_query(s, other, EXIT_DONE, "free", found);
    answer_query(s, query, EXIT_DONE, "free", found);
}

static void on_wait_reply(struct session *s, struct query *query, struct answer found) {
    struct task *task = query->task;
    int64_t now_ms = clock_now_ms();
    enum free_wait_move move = free_wait_on_answer(&query->state, &query->request, &found, now_ms);
    struct error why;

    if (move == FREE_WAIT_FREE) {
        answer_all_waiters_free(s, query, &found);
    } else if (move == FREE_WAIT_UNKNOWN) {
        refuse_pattern_or_list(task->name, false, &why);
        free_query(s, query);
        task_answer_error(s, task, &why);
    } else if (move == FREE_WAIT_CONFIRM) {
        send_query(s, query);
    } else if (now_ms >= task->deadline_ms ||
               inherited_is_enclosing_run(task->name, found.holder)) {
        answer_query(s, query, EXIT_BUSY, "busy", &found);
    } else if (s->stage == SESSION_OPEN) {
        schedule_next_wait_check(s, query, &found, move);
    } else {
        query_abort(s, task, EXIT_BUSY, "ending");
    }
}

static void on_locked_reply(struct session *s, struct query *query, struct answer found) {
    int64_t now_ms = clock_now_ms(), poll_ms = now_ms + FREE_WAIT_POLL_MS;
    enum locked_move move =
        free_wait_on_locked_answer(&query->state, &query->request, &found, now_ms);

    /* A session that is closing must answer before it exits, so it gives the waiters less time. */
    if (move == LOCKED_POLL && s->stage == SESSION_CLOSING &&
        poll_ms + FREE_WAIT_POLL_MS >= s->close_by_ms)
        move = LOCKED_NO;
    switch (move) {
    case LOCKED_YES:
        answer_query(s, query, EXIT_DONE, "yes", &found);
        return;
    case LOCKED_NO:
        answer_query(s, query, EXIT_NO, "no", &found);
        return;
    case LOCKED_RESEND:
        send_query(s, query);
        return;
    case LOCKED_POLL:
        store_wake_at(query->lock.at, poll_ms);
        return;
    }
}

static void on_query_reply(struct session *s, struct query *query, const struct store_event *by) {
    const struct answer *found = &by->answer;
    struct task *task = query->task;
    bool held = found->ttl_ms != 0;

    if (by->outcome != DONE && by->outcome != LOST) {
        if (answer_busy_on_timeout(s, query))
            return;
        free_query(s, query);
        task_answer_error(s, task, &by->why);
        return;
    }
    switch (task->verb) {
    case VERB_OWNED:
        held = by->outcome == DONE;
        answer_query(s, query, held ? EXIT_DONE : EXIT_NO, held ? "yes" : "no", found);
        return;
    case VERB_LOCKED:
        on_locked_reply(s, query, *found);
        return;
    case VERB_STATUS:
        answer_query(s, query, EXIT_DONE, held ? "held" : "free", found);
        return;
    case VERB_WAIT:
        on_wait_reply(s, query, *found);
        return;
    case VERB_ACQUIRE:
    case VERB_RELEASE:
    case VERB_EXTEND:
    case VERB_REACQUIRE:
    case VERB_CANCEL:
    case VERB_PING:
    case VERB_QUIT:
        return;
    }
}

struct task *query_on_event(struct session *s, const struct lock_event *event) {
    struct query *query = QUERY_OF(event->lock);
    struct task *task = query->task;

    if (event->by.type != STORE_ANSWERED) {
        send_query(s, query); /* the lock may be free, or the wait may have timed out */
    } else if (task->verb != VERB_ACQUIRE) {
        on_query_reply(s, query, &event->by);
    } else {
        bool of_file =
            session_file_record_if_old_token_reply(task, query->request.token, event->by.outcome);

        query_cancel(s, task);
        return !of_file && event->by.outcome == DONE ? task : NULL;
    }
    return NULL;
}

void queries_free(struct queries *queries) {
    table_free(&queries->waits);
    free(queries->details);
}
