/* batch.h - the locks of a command that takes several NAMEs or --match, worked on side by side.
 *
 * The command describes what happens to one lock, its target, as a chain of steps. Each step begins
 * a request and names the step that hears of it, or ends the target. During a step, the name, key
 * and messages of the context are those of its target. A failure does not stop other targets. */
#ifndef VLOCK_CLI_OPERATOR_BATCH_H
#define VLOCK_CLI_OPERATOR_BATCH_H

#include "acquire/progress.h"
#include "cli/context/context.h"
#include "lock/lock.h"
#include "proc/interrupt.h"

struct batch;
struct target;

/* `event` is NULL for the first step. */
typedef void batch_step(struct batch *batch, struct target *target, const struct lock_event *event);

/* The command's own struct for a lock begins with this one. */
struct target {
    struct lock lock;
    char *key;
    batch_step *step; /* NULL: it is not under way */
    bool waits;       /* see batch_set_waiting() */
    bool has_ended;
};

struct batch {
    struct context ctx;
    struct interrupt interrupt;
    struct progress progress; /* the command begins and ends it */
    const char *pattern;      /* of --match, or NULL */
    bool is_plural;           /* there is a pattern, or more than one NAME */
    bool is_stopped;          /* by a signal, or the like */
    int64_t deadline_ms;      /* of -w, as for lock_acquire(); the command sets it */
    int64_t last_reply_ms;    /* the last answer of the store */
    struct target **targets;  /* in the order of their names */
    unsigned count, open, waiting;
    int status; /* of the first failure; any other goes before EXIT_BUSY */
};

/* Begins the command, as context_open() does. *batch must be all zero. */
enum outcome batch_open(struct batch *batch, const struct options *options,
                        const struct child_found *found, struct error *why);

/* Opens the store, takes the signals, and makes a target of `size` bytes for each lock. A list that
 * is incomplete is reported and sets `status`, but is DONE. FAILED/78: no lock matches. STOPPED. */
enum outcome batch_find_targets(struct batch *batch, size_t size, struct error *why);

/* Takes each target that has not ended from `first` to its last step. After a signal it begins no
 * more, cancels the waits, and gives the requests that are under way a moment. */
void batch_run(struct batch *batch, batch_step *first);

/* Makes the context that of `target`; NULL: that of the whole command. */
void batch_select(struct batch *batch, const struct target *target);

/* Sends a request, within -w. target->lock forgets any grant. */
void batch_send(struct batch *batch, struct target *target, struct request request,
                batch_step *next);

/* Says whether the target waits for a holder. Any number of them may do that at a time. */
void batch_set_waiting(struct batch *batch, struct target *target, bool waits);

/* Leaves the target to the next batch_run(). */
void batch_defer(struct batch *batch, struct target *target);

/* Ends the target. Prints `why` unless that is NULL. */
void batch_end_target(struct batch *batch, struct target *target, int status,
                      const struct error *why);

/* Ends the command, as question_end_command() does. After DONE it returns `status`. */
int batch_close(struct batch *batch, enum outcome outcome, const struct error *why);

#endif
