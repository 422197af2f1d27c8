/* cmd_history.c - vlock history: the last events of a lock. */
#include "cli/command.h"
#include "cli/context/context.h"
#include "cli/print.h"
#include "cli/view/timeline.h"
#include "lock/report.h"

static enum outcome show_history(struct context *ctx, struct error *why) {
    static struct events events;
    static struct timeline timeline;
    struct last_result history;
    const struct request peek = {.kind = REQ_PEEK,
                                 .peek = {.history = &history, .events = &events}};
    struct answer answer;
    struct print print;
    enum outcome outcome = context_request(ctx, &peek, &answer, why);

    if (outcome != DONE)
        return outcome;
    if (store_omits_history(&answer))
        return error_set(why, FAILED, EXIT_UNREACHABLE,
                         "the history cannot be read while the lock's slot is moving: retry soon");
    timeline_build(&timeline, &events, &history, &answer);
    if (events.damaged)
        message_warning(&ctx->messages, "a part of the history is damaged, and is left out");
    if (report_lock_is_unknown(&answer, &history) && !timeline.count)
        message_note(&ctx->messages,
                     "%s has never seen this lock, or not for 36 days: check the name, the store "
                     "and the prefix",
                     ctx->address.display);
    else if (answer.holding)
        message_note(&ctx->messages, "the lock is held or paused now: see 'vlock status'");
    print_open_buffer(&print);
    if (print.to && ctx->messages.json)
        timeline_print_json(print.to, &timeline, ctx->name, ctx->key, ctx->address.display);
    else if (print.to)
        timeline_print_table(print.to, &timeline);
    return print_flush_to_stdout(&print, ctx->found, why);
}

int cmd_history(const struct options *options, const struct startup_state *found) {
    struct context ctx = {0};
    struct error why = {0};
    enum outcome outcome = context_init(&ctx, options, found, false, &why);

    if (outcome == DONE)
        outcome = context_open_store(&ctx, &why);
    if (outcome == DONE)
        outcome = show_history(&ctx, &why);
    return context_end(&ctx, outcome, &why);
}
