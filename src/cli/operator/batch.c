/* batch.c - finds the locks that a command is about, and runs their steps. */
#include "cli/operator/batch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "cli/operands.h"
#include "cli/operator/question.h"
#include "cli/view/lock_scan.h"
#include "conf/plural.h"
#include "lock/lock_poll.h"

enum {
    /* Maximum number of locks that are processed at a time, not counting those for which the
     * command is waiting until their holder releases them. */
    MAX_ACTIVE = 64,
    /* A request may wait for its reply until this long after the store's most recent reply, even if
     * the deadline of -w has passed. */
    MIN_REPLY_WAIT_MS = 500,
    STOP_GRACE_MS = 2000
};

/* Prints `why` unless it is NULL, and records `status` as the command's exit status. The first
 * failure wins, but any other failure replaces EXIT_BUSY. */
static void record_status(struct batch *b, int status, const struct error *why) {
    if (why)
        context_print_error(&b->ctx, FAILED, why);
    if (status && (!b->status || b->status == EXIT_BUSY))
        b->status = status;
}

static bool has_deadline(const struct batch *b) {
    return b->deadline_ms && b->deadline_ms != CLOCK_NEVER;
}

/* ---- finding the locks ---- */

enum outcome batch_open(struct batch *b, const struct options *options,
                        const struct startup_state *found, struct error *why) {
    b->pattern = options->value[OPT_MATCH];
    b->is_plural = options->operand_count != 1;
    if (context_init_without_name(&b->ctx, options, found, why) != DONE)
        return FAILED;
    if (operands_check_match(options, why) != DONE)
        return FAILED;
    for (unsigned i = 0; i < options->operand_count; i++) {
        const char *name = options->operands[i], *kind = classify_multi_lock_name(name, true);

        if (settings_check_name(name, EXIT_USAGE, why) != DONE)
            return FAILED;
        if (kind && !is_pattern_or_list(name)) /* that is checked against the store */
            message_note(&b->ctx.messages,
                         "'%s' looks like a %s, but counts as one NAME: for several locks, give "
                         "each NAME as a word of its own, or use --match PATTERN",
                         name, kind);
    }
    batch_set_current_target(b, NULL);
    return DONE;
}

/* Scans the store for the locks that match --match. An incomplete scan is reported and sets the
 * exit status, but still returns DONE. */
static enum outcome scan_for_matches(struct batch *b, struct lock_scan *scan, struct error *why) {
    enum outcome outcome = lock_scan_run(scan, why);
    struct error gap = scan->missing, whole;

    if (outcome != DONE)
        return outcome;
    if (scan->sharded)
        error_set(&gap, FAILED, EXIT_CONFIG, "the keys may be spread over several servers");
    else if (*scan->damaged)
        error_set(&gap, FAILED, EXIT_PROTOCOL, "the file '%s' is damaged", scan->damaged);
    else if (scan->unreadable)
        error_set(&gap, FAILED, EXIT_REFUSED, "files of other users cannot be read");
    if (*gap.text) {
        error_set(&whole, FAILED, gap.status, "--match may miss locks: %s: see 'vlock list -a'",
                  gap.text);
        record_status(b, (int)gap.status, &whole);
    } else if (!scan->count) {
        return error_set(why, FAILED, EXIT_CONFIG,
                         "no lock matches '%s' on %s: 'vlock list -a' shows the names", b->pattern,
                         b->ctx.address.display);
    }
    return DONE;
}

static enum outcome add_lock_to_batch(struct batch *b, size_t size, const char *name,
                                      struct error *why) {
    size_t length = strlen(b->ctx.prefix) + strlen(name);
    struct target *t;

    if (length > KEY_MAX_BYTES)
        return error_set(why, FAILED, EXIT_USAGE,
                         "prefix and NAME together are too long: %d bytes at most", KEY_MAX_BYTES);
    t = b->targets ? calloc(1, size + length + 1) : NULL;
    if (!t)
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    t->key = (char *)t + size;
    stpcpy(stpcpy(t->key, b->ctx.prefix), name);
    b->targets[b->count++] = t;
    return DONE;
}

static int compare_targets(const void *a, const void *b) {
    return strcmp((*(struct target *const *)a)->key, (*(struct target *const *)b)->key);
}

enum outcome batch_find_targets(struct batch *b, size_t size, struct error *why) {
    struct context *ctx = &b->ctx;
    unsigned named = ctx->options->operand_count;
    enum outcome outcome = context_open_store(ctx, why);
    struct lock_scan scan = {.store = ctx->store,
                             .loop = &ctx->loop,
                             .connect = &ctx->connect,
                             .prefix = ctx->prefix,
                             .pattern = b->pattern,
                             .only_names = true,
                             .deadline_ms = has_deadline(b) ? b->deadline_ms : 0};

    if (outcome == DONE)
        outcome = loop_catch_signals(&ctx->loop, interrupt_on_signal, &b->interrupt, why);
    if (outcome == DONE && b->pattern) {
        outcome = scan_for_matches(b, &scan, why);
        b->last_reply_ms = clock_now_ms();
    }
    b->targets = calloc(named + scan.count + 1, sizeof(struct target *));
    for (unsigned i = 0; i < named + scan.count && outcome == DONE; i++)
        outcome = add_lock_to_batch(b, size,
                                    named ? ctx->options->operands[i]
                                          : scan.locks[i]->key + strlen(ctx->prefix),
                                    why);
    lock_scan_free(&scan);
    if (b->count)
        qsort(b->targets, b->count, sizeof(struct target *), compare_targets);
    for (unsigned i = 1; i < b->count && outcome == DONE; i++)
        if (compare_targets(b->targets + i - 1, b->targets + i) == 0)
            return error_set(why, FAILED, EXIT_USAGE, "the lock '%s' is named twice: name it once",
                             b->targets[i]->key + strlen(ctx->prefix));
    return outcome;
}

/* ---- steps ---- */

void batch_set_current_target(struct batch *b, const struct target *t) {
    struct context *ctx = &b->ctx;

    ctx->messages.name = b->is_plural ? NULL : ctx->options->operands[0];
    if (!t)
        return;
    ctx->name = ctx->messages.name = t->key + strlen(ctx->prefix);
    stpcpy(ctx->key, t->key);
}

void batch_send(struct batch *b, struct target *t, struct request request, batch_step *next) {
    int64_t by_ms = has_deadline(b) ? b->deadline_ms : connect_deadline_ms(&b->ctx.connect);

    if (has_deadline(b) && by_ms < b->last_reply_ms + MIN_REPLY_WAIT_MS)
        by_ms = b->last_reply_ms + MIN_REPLY_WAIT_MS;
    request.retry.patient = has_deadline(b);
    store_set_will_wait(&request, b->deadline_ms != 0);
    t->step = next;
    t->lock = (struct lock){.at = t->lock.at};
    store_wake_at(t->lock.at, CLOCK_NEVER);
    store_begin(t->lock.at, &request, by_ms + FSM_GRACE_MS);
}

void batch_set_waiting(struct batch *b, struct target *t, bool waits) {
    b->waiting = b->waiting - t->waits + waits;
    t->waits = waits;
}

void batch_defer(struct batch *b, struct target *t) {
    b->open -= t->step != NULL;
    t->step = NULL;
    store_lock_free(t->lock.at);
    t->lock = (struct lock){.at = NULL};
}

void batch_end_target(struct batch *b, struct target *t, int status, const struct error *why) {
    record_status(b, status, why);
    batch_defer(b, t);
    t->has_ended = true;
}

static void start_processing_lock(struct batch *b, struct target *t, batch_step *first) {
    static const struct error no_memory = {.status = EXIT_SYSTEM, .text = "out of memory"};

    if (t->has_ended)
        return;
    batch_set_current_target(b, t);
    b->open++;
    t->step = first;
    t->lock.at = store_lock_new(b->ctx.store, t->key, &t->lock);
    if (t->lock.at)
        first(b, t, NULL);
    else
        batch_end_target(b, t, EXIT_SYSTEM, &no_memory);
}

static void dispatch_event_to_lock(struct batch *b, const struct lock_event *event) {
    struct target *t = (struct target *)event->lock;

    if (event->by.type == STORE_ANSWERED && event->by.outcome != FAILED &&
        event->by.outcome != UNSURE)
        b->last_reply_ms = clock_now_ms();
    /* Erase the progress line, because the step may print a message. */
    if (event->type != LOCK_WAITS || !t->waits)
        live_line_erase(&b->progress.live);
    batch_set_current_target(b, t);
    t->step(b, t, event);
}

void batch_run(struct batch *b, batch_step *first) {
    int64_t until_ms = CLOCK_NEVER;
    struct lock_event event;

    for (unsigned next = 0;;) {
        enum wake wake;

        while (next < b->count && b->open - b->waiting < MAX_ACTIVE && !b->is_stopped)
            start_processing_lock(b, b->targets[next++], first);
        batch_set_current_target(b, NULL);
        loop_watch_outputs(&b->ctx.loop, b->waiting && !b->is_stopped);
        wake =
            b->open ? lock_poll_next(b->ctx.store, &b->ctx.loop, until_ms, &event) : WAKE_DEADLINE;
        if (wake == WAKE_DEADLINE)
            return;
        if (wake == WAKE_READY) {
            dispatch_event_to_lock(b, &event);
        } else if (!b->is_stopped) {
            b->is_stopped = true;
            until_ms = clock_now_ms() + STOP_GRACE_MS;
            for (unsigned i = 0; i < next; i++)
                if (lock_is_acquiring(&b->targets[i]->lock))
                    lock_cancel(&b->targets[i]->lock);
        }
    }
}

int batch_close(struct batch *b, enum outcome outcome, const struct error *why) {
    int status = end_interruptible_command(&b->ctx, &b->interrupt, outcome, why);

    for (unsigned i = 0; i < b->count; i++)
        free(b->targets[i]);
    free(b->targets);
    return status ? status : b->status;
}
