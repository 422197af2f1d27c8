/* cmd_forget.c - vlock forget: deletes a lock's job history from the store. */
#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "cli/command.h"
#include "cli/operator/question.h"
#include "conf/plural.h"
#include "lock/last_result.h"
#include "lock/report.h"
#include "store/events.h"

#define RISK "the next run with --once is not held back, and any --serial is accepted"

struct forget_command {
    struct context ctx;
    struct interrupt interrupt;
    struct answer answer;
    struct last_result history;
    struct events events;
};

static void print_history_line_as_warning(void *arg, const char *label, const char *text) {
    message_warning(arg, "%s: %s", label, text);
}

static void print_forgotten_line(void *arg, const char *label, const char *text) {
    /* Put a state such as "is done until ..." into the past tense. */
    bool is_state = text_begins(text, "is ");

    message_note(arg, "forgotten: %s: %s%s", label, is_state ? "was " : "",
                 text + (is_state ? strlen("is ") : 0));
}

static void print_history(struct forget_command *f, last_result_line_fn *line) {
    last_result_print(&f->history, f->answer.holding > 0, isatty(STDERR_FILENO), line,
                      &f->ctx.messages);
    if (f->events.count)
        line(&f->ctx.messages, "history", "the events that 'vlock history' shows");
}

static enum outcome confirm_forget(struct forget_command *f, struct error *why) {
    print_history(f, print_history_line_as_warning);
    if (!question_is_possible(&f->ctx))
        return error_set(why, FAILED, EXIT_USAGE,
                         "there is no terminal to ask on: to forget this, use --yes. Then " RISK);
    message_warning(&f->ctx.messages, "if you forget this, " RISK);
    return question_ask(&f->ctx, &f->interrupt, "forget it?", "nothing was forgotten", why);
}

static enum outcome forget_history(struct forget_command *f, struct error *why) {
    const struct request peek = {.kind = REQ_PEEK,
                                 .peek = {.history = &f->history, .events = &f->events}};
    const struct request request = {.kind = REQ_FORGET};
    bool confirmed = f->ctx.options->value[OPT_YES] != NULL;
    enum outcome outcome = context_request(&f->ctx, &peek, &f->answer, why);
    struct answer now;

    if (outcome != DONE)
        return outcome;
    if (store_omits_history(&f->answer))
        return error_set(why, FAILED, EXIT_UNREACHABLE,
                         "nothing was forgotten, because the lock's slot is moving: retry soon");
    if (last_result_is_empty(&f->history) && !f->events.count && !f->events.damaged) {
        if (is_pattern_or_list(f->ctx.name) && report_lock_is_unknown(&f->answer, &f->history))
            return refuse_pattern_or_list(f->ctx.name, false, why);
        message_note(&f->ctx.messages, "there is nothing to forget on %s", f->ctx.address.display);
        return DONE;
    }
    if (!confirmed)
        outcome = confirm_forget(f, why);
    if (outcome == DONE)
        outcome = context_request(&f->ctx, &request, &now, why);
    if (outcome == DONE && confirmed)
        print_history(f, print_forgotten_line);
    else if (outcome == DONE)
        message_note(&f->ctx.messages, "forgotten");
    return outcome;
}

int cmd_forget(const struct options *options, const struct startup_state *found) {
    struct forget_command f = {.history.has_run = false};
    struct error why = {0};
    enum outcome outcome = context_init(&f.ctx, options, found, false, &why);

    if (outcome == DONE)
        outcome = context_open_store(&f.ctx, &why);
    if (outcome == DONE)
        outcome = forget_history(&f, &why);
    return end_interruptible_command(&f.ctx, &f.interrupt, outcome, &why);
}
