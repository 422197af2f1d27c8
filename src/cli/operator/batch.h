/* batch.h - runs a command on several locks concurrently (several NAMEs, or --match).
 *
 * Each lock is a target, and the command handles it in a chain of callbacks called steps. A step
 * either sends a request and names the step that handles the reply, or ends the target. During a
 * step, the context's name, key and messages refer to that step's target. A failure of one target
 * does not stop the others. */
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

/* The state of one lock. A command embeds this as the first member of its own per-lock struct. */
struct target {
    struct lock lock;
    char *key;
    /* The callback for this lock's next event; NULL if no work on the lock is in progress. */
    batch_step *step;
    bool waits; /* the target is waiting for the lock's holder */
    bool has_ended;
};

struct batch {
    struct context ctx;
    struct interrupt interrupt;
    struct progress progress; /* the command calls progress_begin() and progress_end() */
    const char *pattern;      /* the pattern of --match, or NULL */
    bool is_plural;           /* there is a pattern, or more than one NAME */
    bool is_stopped;          /* the command was interrupted, as by a signal */
    int64_t deadline_ms;      /* the deadline of -w, as for lock_acquire(); set by the command */
    int64_t last_reply_ms;    /* when the store last replied */
    struct target **targets;  /* one for each lock, sorted by name */
    unsigned count, open, waiting;
    int status; /* exit status of the first failure; any other failure replaces EXIT_BUSY */
};

/* Initializes *batch, which must be zeroed, and validates the lock names or the --match pattern. */
enum outcome batch_open(struct batch *batch, const struct options *options,
                        const struct startup_state *found, struct error *why);

/* Opens the store, installs the signal handling, and allocates a target of `size` bytes for each
 * lock. If the scan for --match may have missed locks, reports that and sets `status`, but returns
 * DONE. Returns FAILED/78 if no lock matches, and STOPPED if interrupted. */
enum outcome batch_find_targets(struct batch *batch, size_t size, struct error *why);

/* Processes every lock of the batch that is not finished yet, starting with the callback `first`.
 * After a signal it starts on no more locks, cancels the waits for locks, and gives pending
 * requests a short time to finish. */
void batch_run(struct batch *batch, batch_step *first);

/* Makes the context's name, key and messages refer to the lock `target`. With NULL, messages refer
 * to the command as a whole. */
void batch_set_current_target(struct batch *batch, const struct target *target);

/* Sends a request for the lock `target`, limited by the deadline of -w. The callback `next` handles
 * the reply. Resets target->lock, which then forgets whether it has acquired the lock. */
void batch_send(struct batch *batch, struct target *target, struct request request,
                batch_step *next);

/* Records whether the target is waiting for the lock's holder. Waiting targets do not count towards
 * the limit on targets in progress. */
void batch_set_waiting(struct batch *batch, struct target *target, bool waits);

/* Suspends the work on one lock of the batch without marking it as finished, so that the next
 * batch_run() starts it again. */
void batch_defer(struct batch *batch, struct target *target);

/* Marks the work on one lock of the batch as finished, and merges `status` into the command's exit
 * status. Prints the error `why` unless it is NULL. */
void batch_end_target(struct batch *batch, struct target *target, int status,
                      const struct error *why);

/* Ends the command with end_interruptible_command(), and frees the targets. Returns the exit
 * status, which is batch->status if `outcome` is DONE. */
int batch_close(struct batch *batch, enum outcome outcome, const struct error *why);

#endif
