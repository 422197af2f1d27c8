/* cancel.c - `cancel ID`: undoes a request, however far it has got, so that it leaves no lock
 * held. */
#include <string.h>

#include "base/text.h"
#include "session/handles_internal.h"

static struct handle *find_handle_by_acquire_id(const struct session *s, const char *id) {
    struct table_entry *entry = table_first(&s->handles.cancellable, text_hash(id, strlen(id)));

    for (; entry; entry = table_next(entry))
        if (strcmp(((const struct handle *)entry->owner)->grant->id, id) == 0)
            return entry->owner;
    return NULL;
}

void handles_on_id_reused(struct session *s, const char *id) {
    struct handle *grant = find_handle_by_acquire_id(s, id);

    if (grant)
        handle_make_uncancellable(s, grant);
}

/* Takes a task that has not begun out of its queue, and answers it. */
static void cancel_queued_task(struct session *s, struct handle *h, struct task *task,
                               struct task *canceller) {
    handle_remove_task(h, task);
    task_answer_word(s, task, EXIT_BUSY, "cancelled");
    task_answer_cancel(s, canceller, EXIT_DONE, "cancelled", h->text);
    handle_run_queue(s, h);
}

void handles_cancel(struct session *s, struct task *task) {
    struct task *other = task_find(&s->tasks, task->name);
    struct handle *h = other && other->verb == VERB_ACQUIRE ? handle_find(s, other->handle) : NULL;
    struct handle *grant = other ? NULL : find_handle_by_acquire_id(s, task->name);

    if (other && other->verb == VERB_WAIT) {
        query_cancel_wait(s, other, task);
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
        task_answer_cancel(s, task, EXIT_NO, "unknown", NULL);
    }
}
