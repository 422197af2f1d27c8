/* cmd_break.c - vlock break: an operator frees a lock, or ends one share of it or its grace
 * period, at once. */
#include "cli/command.h"
#include "cli/operator/eviction.h"
#include "cli/operator/question.h"

static void tell(const struct eviction *e, const struct answer *now) {
    const struct messages *messages = &e->ctx.messages;
    char grace[HOLDER_WHO_BYTES];

    if (!e->spares)
        message_note(messages, "broken: it was %s", e->shown);
    if (!e->spares && e->seen.armed_ms)
        message_warning(messages, "this has dropped the pause of --pause-unless-done, so the next "
                                  "job may start: to keep it out, run 'vlock pause'");
    if (e->seen.grace.is_of_start) /* no break ends that */
        return;
    if (now->grace.left_ms)
        message_note(messages, "still blocked by %s: 'vlock break' without --fence ends that",
                     holder_grace(grace, now, false));
    else if (e->seen.grace.left_ms)
        message_warning(messages,
                        "the grace period has ended: the earlier holder may still be running");
}

static enum outcome break_lock(struct eviction *e, struct error *why) {
    enum outcome outcome = eviction_choose(e, why);
    struct answer now;

    if (outcome != DONE || (e->seen.ttl_ms == 0 && !e->spares))
        return outcome;
    outcome = eviction_confirm(e, why);
    if (outcome == DONE)
        outcome = eviction_send(e, &now, why);
    if (outcome == DONE)
        tell(e, &now);
    return outcome;
}

int cmd_break(const struct options *options, const struct child_found *found) {
    struct eviction e = {.kind = ASK_BREAK,
                         .verb = "break",
                         .done = "broken",
                         .risk = "the old command may still run when the next one starts"};
    struct error why = {0};
    enum outcome outcome = eviction_open(&e, options, found, &why);

    if (outcome == DONE)
        outcome = break_lock(&e, &why);
    return question_end(&e.ctx, &e.interrupt, outcome, &why);
}
