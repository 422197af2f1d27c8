/* task.c - the table of unanswered tasks, and their answers. */
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "lock/holder.h"
#include "session/file.h"
#include "session/state.h"

const char *copy_string_and_advance(char **to, const char *text) {
    const char *copy = *to;

    if (!text)
        return NULL;
    memcpy(*to, text, strlen(text) + 1);
    *to += strlen(text) + 1;
    return copy;
}

void task_add(struct session *s, struct task *task) {
    task->by_id =
        (struct table_entry){.owner = task, .hash = text_hash(task->id, strlen(task->id))};
    table_add(&s->tasks, &task->by_id);
}

struct task *task_find(const struct table *tasks, const char *id) {
    const struct table_entry *entry = table_first(tasks, text_hash(id, strlen(id)));

    for (; entry; entry = table_next(entry))
        if (strcmp(((const struct task *)entry->owner)->id, id) == 0)
            return entry->owner;
    return NULL;
}

void task_record_holder(struct task *task, const struct answer *answer) {
    free(task->last_holder);
    task->last_holder = holder_pack(answer);
}

void task_detach_cancellers(struct session *s) {
    for (struct table_entry *entry = table_walk(&s->tasks, NULL); entry;
         entry = table_walk(&s->tasks, entry))
        ((struct task *)entry->owner)->canceller = NULL;
}

/* Removes the task from s->tasks and writes its answer. */
static void write_answer(struct session *s, struct task *task, const struct reply *reply) {
    table_remove(&s->tasks, &task->by_id);
    replies_add(&s->replies, task->id, reply);
}

static void free_task(struct task *task) {
    session_file_discard(task);
    free(task->last_holder);
    free(task);
}

void task_answer(struct session *s, struct task *task, const struct reply *reply) {
    const struct reply cancelled = {.word = "cancelled", .handle = task->handle};

    write_answer(s, task, reply);
    if (task->canceller) {
        write_answer(s, task->canceller, &cancelled);
        free_task(task->canceller);
    }
    free_task(task);
}

const char *task_failure_message(const char *word) {
    static const struct {
        const char *word, *sentence;
    } all[] = {{"cancelled", "the request was cancelled"},
               {"ending", "the session is ending"},
               {"endless", STORE_ENDLESS},
               {"lost", "the lock was lost"},
               {"unanswered", "the store did not answer in time"},
               {"unreachable", "the store did not answer in time"},
               {"unknown", "this session has no such lock"}};

    for (size_t i = 0; i < sizeof all / sizeof *all; i++)
        if (strcmp(all[i].word, word) == 0)
            return all[i].sentence;
    return NULL;
}

void task_answer_cancel(struct session *s, struct task *task, int status, const char *word,
                        const char *handle) {
    const struct reply reply = {.status = status,
                                .word = word,
                                .handle = handle,
                                .message = status == EXIT_DONE ? NULL : task_failure_message(word)};

    task_answer(s, task, &reply);
}

void task_answer_word(struct session *s, struct task *task, int status, const char *word) {
    bool named = task->verb != VERB_PING && task->verb != VERB_QUIT;
    const struct reply reply = {.status = status,
                                .word = word,
                                .handle = named ? task->handle : NULL,
                                .name = task->verb == VERB_ACQUIRE ? task->name : NULL,
                                .message = task_failure_message(word)};

    task_answer(s, task, &reply);
}

void task_answer_error(struct session *s, struct task *task, const struct error *why) {
    struct messages messages = *s->set->messages;
    const struct reply reply = {.status = (int)why->status,
                                .word = why->status == EXIT_UNREACHABLE &&
                                                !verb_takes_lock_name(task->verb)
                                            ? "unanswered"
                                            : exit_status_name(why->status),
                                .handle = task->handle,
                                .name = task->verb == VERB_ACQUIRE ? task->name : NULL,
                                .message = why->text};

    messages.name = task->handle;
    message_note(&messages, "%s", why->text);
    task_answer(s, task, &reply);
}
