/* cmd_break.c - vlock break: immediately frees a lock, removes one of its several holders, or ends
 * its grace period. */
#include "cli/command.h"
#include "cli/operator/question.h"
#include "cli/operator/revocation.h"

static void print_break_result(const struct revocation *rev, const struct answer *now) {
    const struct messages *messages = &rev->ctx.messages;
    char grace[HOLDER_WHO_BYTES];

    if (!rev->grace_only)
        message_note(messages, "broken: it was %s", rev->description);
    if (!rev->grace_only && rev->seen.pause.armed_ms)
        message_warning(messages, "this has dropped the pause of --pause-unless-done, so the next "
                                  "job may start: to keep it out, run 'vlock pause'");
    if (rev->seen.grace.is_of_start) /* `break` cannot end the grace period after a server start */
        return;
    if (now->grace.left_ms)
        message_note(messages, "still blocked by %s: 'vlock break' without --fence ends that",
                     holder_format_server_grace_period(grace, now, false));
    else if (rev->seen.grace.left_ms)
        message_warning(messages,
                        "the grace period has ended: the earlier holder may still be running");
}

static enum outcome break_lock(struct revocation *rev, struct error *why) {
    enum outcome outcome = revocation_choose_holder(rev, why);
    struct answer now;

    if (outcome != DONE || (rev->seen.ttl_ms == 0 && !rev->grace_only))
        return outcome;
    outcome = revocation_confirm(rev, why);
    if (outcome == DONE)
        outcome = revocation_execute(rev, &now, why);
    if (outcome == DONE)
        print_break_result(rev, &now);
    return outcome;
}

int cmd_break(const struct options *options, const struct startup_state *found) {
    struct revocation rev = {.kind = REQ_BREAK,
                             .verb = "break",
                             .done = "broken",
                             .risk = "the old command may still run when the next one starts"};
    struct error why = {0};
    enum outcome outcome = revocation_open(&rev, options, found, &why);

    if (outcome == DONE)
        outcome = break_lock(&rev, &why);
    return end_interruptible_command(&rev.ctx, &rev.interrupt, outcome, &why);
}
