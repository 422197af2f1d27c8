/* cmd_history.c - vlock history: the last events of one lock, or of all. */
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "cli/command.h"
#include "cli/operands.h"
#include "cli/operator/survey.h"
#include "cli/print.h"
#include "cli/view/timeline.h"
#include "conf/plural.h"
#include "conf/settings.h"
#include "lock/report.h"

struct history_command {
    struct survey survey; /* first, so that the scan's `arg` is also this struct */
    struct timeline timeline;
};

static enum outcome read_selection(struct history_command *h, struct error *why) {
    const struct options *options = h->survey.ctx.options;
    int64_t ms = -1, now_ms = clock_wall_ms();

    if (operands_check_match(options, why) != DONE ||
        settings_duration(options, OPT_SINCE, &ms, why) != DONE)
        return FAILED;
    h->timeline.has_names = !options->operand_count;
    h->timeline.only_failures = options->value[OPT_FAILED] != NULL;
    if (ms >= 0)
        h->timeline.since_ms = ms < now_ms ? now_ms - ms : 1;
    return DONE;
}

static void print_json(FILE *to, const struct history_command *h) {
    const struct context *ctx = &h->survey.ctx;

    fputs("{\"version\":1", to);
    if (!h->timeline.has_names) {
        json_string_member(to, "name", ctx->name);
        json_string_member(to, "key", ctx->key);
    }
    json_string_member(to, "store", ctx->address.display);
    if (h->timeline.has_names) {
        json_string_member(to, "prefix", ctx->prefix);
        report_members(to, ctx->address.display, &h->survey.scan.members);
        fprintf(to, ",\"complete\":%s", survey_is_complete(&h->survey) ? "true" : "false");
    }
    timeline_print_json(to, &h->timeline);
    fputs("}\n", to);
}

static void note_that_nothing_was_found(const struct history_command *h) {
    const struct context *ctx = &h->survey.ctx;
    const char *since = ctx->options->value[OPT_SINCE];

    message_note(&ctx->messages, "no %s%s%s%s is known on %s%s",
                 h->timeline.only_failures ? "failure" : "event",
                 ctx->options->value[OPT_MATCH] ? " of a lock that matches" : "",
                 since ? " in the last " : "", since ? since : "", ctx->address.display,
                 h->timeline.is_quorum ? ", but a quorum keeps no more than the last run" : "");
}

/* A search that finds nothing prints no table, so that cron sends no mail. */
static enum outcome print_timeline(const struct history_command *h, struct error *why) {
    const struct timeline *timeline = &h->timeline;
    bool is_search = timeline->has_names || timeline->only_failures || timeline->since_ms;
    struct print print;

    print_open_buffer(&print);
    if (print.to && h->survey.ctx.messages.json)
        print_json(print.to, h);
    else if (print.to && (timeline->count || !is_search))
        timeline_print_table(print.to, timeline);
    else if ((!timeline->has_names || survey_is_complete(&h->survey)) && isatty(STDERR_FILENO))
        note_that_nothing_was_found(h);
    return print_flush_to_stdout(&print, h->survey.ctx.found, why);
}

static bool add_lock(struct history_command *h, const char *name, const struct answer *answer,
                     const struct last_result *history, const struct events *events) {
    struct messages messages = h->survey.ctx.messages;

    messages.name = name;
    if (events->damaged) {
        live_line_erase(&h->survey.line);
        message_warning(&messages, "a part of the history is damaged, and is left out");
    }
    h->timeline.is_quorum = answer->members.count != 0;
    return timeline_add_lock(&h->timeline, name, events, history);
}

static enum outcome show_one_lock(struct history_command *h, struct error *why) {
    static struct events events;
    struct context *ctx = &h->survey.ctx;
    struct last_result history;
    const struct request peek = {.kind = REQ_PEEK,
                                 .peek = {.history = &history, .events = &events}};
    struct answer answer;
    enum outcome outcome = context_request(ctx, &peek, &answer, why);
    bool is_unknown;

    if (outcome != DONE)
        return outcome;
    if (store_omits_history(&answer))
        return error_set(why, FAILED, EXIT_UNREACHABLE,
                         "the history cannot be read while the lock's slot is moving: retry soon");
    is_unknown = report_lock_is_unknown(&answer, &history) && !events.count;
    if (is_unknown && strchr(ctx->name, '*'))
        return refuse_pattern_or_list(ctx->name, true, why);
    if (!add_lock(h, ctx->name, &answer, &history, &events))
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    if (is_unknown)
        message_note(&ctx->messages,
                     "%s has never seen this lock, or not for 36 days: check the name, the store "
                     "and the prefix",
                     ctx->address.display);
    else if (answer.holding)
        message_note(&ctx->messages, "the lock is held or paused now: see 'vlock status'");
    return print_timeline(h, why);
}

static bool on_events(void *arg, const char *key, const struct answer *answer,
                      const struct last_result *history, const struct events *events) {
    struct history_command *h = arg;

    h->survey.partial += store_omits_history(answer);
    return add_lock(h, key + strlen(h->survey.ctx.prefix), answer, history, events);
}

/* Prints the events found so far even if a signal interrupts the scan. */
static enum outcome show_all_locks(struct history_command *h, struct error *why) {
    struct survey *survey = &h->survey;
    const char *pattern = survey->ctx.options->value[OPT_MATCH];
    enum outcome outcome;

    survey->scan = (struct lock_scan){.pattern = pattern ? pattern : "*",
                                      .only_failed = h->timeline.only_failures,
                                      .on_events = on_events};
    outcome = survey_run(survey, why);
    if (outcome != FAILED) {
        h->timeline.is_quorum = survey->scan.members.count != 0;
        timeline_sort(&h->timeline);
        outcome = print_timeline(h, why);
    }
    survey_warn_of_unread_locks(survey);
    survey_report_gaps(survey);
    return outcome;
}

int cmd_history(const struct options *options, const struct startup_state *found) {
    struct history_command h = {.timeline.count = 0};
    struct context *ctx = &h.survey.ctx;
    struct error why = {0};
    enum outcome outcome = options->operand_count
                               ? context_init(ctx, options, found, false, &why)
                               : context_init_without_name(ctx, options, found, &why);

    if (outcome == DONE)
        outcome = read_selection(&h, &why);
    if (outcome == DONE)
        outcome = context_open_store(ctx, &why);
    if (outcome == DONE)
        outcome = options->operand_count ? show_one_lock(&h, &why) : show_all_locks(&h, &why);
    timeline_free(&h.timeline);
    return survey_end(&h.survey, outcome, &why);
}
