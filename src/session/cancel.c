/* cancel.c - `cancel ID`: undoes a request, however far it has got, so that it leaves no lock
 * held. */
#include <string.h>

#include "base/text.h"
#include "session/internal.h"

static struct handle *find_handle_by_acquire_id(const struct session *s, const char *id) {
    struct table_entry *entry = table_first(&s->cancellable_handles, text_hash(id, strlen(id)));

    for (; entry; entry = table_next(entry))
        if (strcmp(((const struct handle *)entry->owner)->grant->id, id) == 0)
            return entry->owner;
    return NULL;
}

struct task *session_find_task(const struct session *s, const char *id) {
    const struct table_entry *entry = table_first(&s->tasks, text_hash(id, strlen(id)));

    for (; entry; entry = table_next(entry))
        if (strcmp(((const struct task *)entry->owner)->id, id) == 0)
            return entry->owner;
    return NULL;
}

void session_on_id_reused(struct session *s, const char *id) {
    struct handle *grant = find_handle_by_acquire_id(s, id);

    if (grant)
        handle_make_uncancellable(s, grant);
}

/* Takes a task that has not begun out of its queue, and answers it. */
static void cancel_queued_task(struct session *s, struct handle *h, struct task *task,
                               struct task *canceller) {
    handle_remove_task(h, task);
    session_answer_word(s, task, EXIT_BUSY, "cancelled");
    session_answer_cancel(s, canceller, EXIT_DONE, "cancelled", h->text);
    handle_run_queue(s, h);
}

void session_cancel(struct session *s, struct task *task) {
    struct task *other = session_find_task(s, task->name);
    struct handle *h = other && other->verb == VERB_ACQUIRE ? handle_find(s, other->handle) : NULL;
    struct handle *grant = other ? NULL : find_handle_by_acquire_id(s, task->name);

    if (other && other->verb == VERB_WAIT) {
        other->canceller = task; /* the cancel is answered together with the wait */
        session_query_abort(s, other, EXIT_BUSY, "cancelled");
    } else if (h && h->task == other && !other->cancelled) {
        other->cancelled = true;
        other->canceller = task;
        if (h->state == HANDLE_ACQUIRING)
            handle_cancel_acquire(s, h);
    } else if (h && h->task != other) {
        cancel_queued_task(s, h, other, task);
    } else if (grant) {
        handle_make_uncancellable(s, grant);
        grant->used_by_client = true;
        handle_insert_task(grant, task, NULL);
        handle_run_queue(s, grant);
    } else {
        session_answer_cancel(s, task, EXIT_NO, "unknown", NULL);
    }
}
