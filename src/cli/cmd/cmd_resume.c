/* cmd_resume.c - vlock resume: an operator ends a pause, and nothing else. */
#include "cli/command.h"
#include "cli/context.h"
#include "lock/holder.h"
#include "lock/pause.h"

static void tell(const struct context *ctx, const struct answer *pause) {
    unsigned waiting = pause->queue.waiting;
    char text[HOLDER_BYTES];

    holder_describe(text, sizeof text, pause);
    if (pause->doubt == DOUBT_PARTIAL) /* the waiters are on another node */
        message_note(&ctx->messages, "resumed: it was %s", text);
    else
        message_note(&ctx->messages, "resumed, %u waiting: it was %s", waiting, text);
}

/* The store compares the token, so a job that has got the lock meanwhile keeps it. */
static enum outcome end_pause(struct context *ctx, const struct answer *pause, struct error *why) {
    const struct request request = {.kind = ASK_BREAK, .token = pause->holder};
    struct log_entry entry = {.event = "resume",
                              .wait_ms = -1,
                              .hold_ms = -1,
                              .fence = holder_fence(pause)};
    struct answer now;
    enum outcome outcome = context_ask(ctx, &request, &now, why);
    char text[HOLDER_BYTES];

    if (outcome == LOST && pause_read(now.holder, NULL)) {
        holder_describe(text, sizeof text, &now);
        error_set(why, LOST, EXIT_NOT_OWNED,
                  "the lock has just been %s: to end that pause too, run 'vlock resume' again",
                  text);
    } else if (outcome == DONE || outcome == LOST) {
        outcome = DONE;
        tell(ctx, pause);
    }
    entry.status = outcome == DONE ? EXIT_DONE : (int)why->status;
    context_log(ctx, &entry);
    return outcome;
}

static enum outcome resume(struct context *ctx, struct error *why) {
    struct waiter first;
    const struct request peek = {.kind = ASK_PEEK, .seals = true, .waiters = &first, .room = 1};
    struct answer seen;
    enum outcome outcome = context_ask(ctx, &peek, &seen, why);
    char text[HOLDER_BYTES];

    if (outcome != DONE)
        return outcome;
    if (pause_read(seen.holder, NULL))
        return end_pause(ctx, &seen, why);
    holder_describe(text, sizeof text, &seen);
    message_note(&ctx->messages, "there is no pause on %s: %s", ctx->address.shown, text);
    return DONE;
}

int cmd_resume(const struct options *options, const struct child_found *found) {
    struct context ctx = {0};
    struct error why = {0};
    enum outcome outcome = context_open(&ctx, options, found, false, &why);

    if (outcome == DONE)
        outcome = context_store(&ctx, &why);
    if (outcome == DONE)
        outcome = resume(&ctx, &why);
    return context_end(&ctx, outcome, &why);
}
