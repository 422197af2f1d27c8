/* last_result.c - describes the last run under a lock. */
#include "lock/last_result.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/duration.h"
#include "lock/holder.h"
#include "lock/note.h"
#include "lock/token.h"

enum { TIME_BYTES = HOLDER_WHEN_BYTES + DURATION_TEXT_BYTES + 8 };

static const struct shape shape = {
    sizeof(struct last_result),
    {SHAPE_STRING(struct last_result, last.who), SHAPE_STRING(struct last_result, last.by),
     SHAPE_STRING(struct last_result, blocked_by), SHAPE_STRING(struct last_result, once),
     SHAPE_STRING(struct last_result, superseder), SHAPE_STRING(struct last_result, dead),
     SHAPE_STRING(struct last_result, step.who)}};

static enum run_ending classify_ending(const char *outcome, int status) {
    if (strcmp(outcome, "busy") == 0)
        return RUN_NOT_BEGUN;
    return status == 0 && strcmp(outcome, "done") == 0 ? RUN_SUCCEEDED : RUN_FAILED;
}

void last_result_set_end(struct run_end *end, const char *outcome, int status) {
    *end = (struct run_end){.outcome = outcome,
                            .status = status,
                            .ending = classify_ending(outcome, status)};
}

void last_result_set_no_run(struct run_end *end) {
    last_result_set_end(end, "busy", -1);
}

bool last_result_is_success(const struct run_result *run) {
    return classify_ending(run->outcome, run->status) == RUN_SUCCEEDED;
}

void last_result_format_end(char text[LAST_RESULT_END_BYTES], const struct run_result *run) {
    if (run->status < 0)
        snprintf(text, LAST_RESULT_END_BYTES, "%s", *run->by ? "taken away" : run->outcome);
    else if (strcmp(run->outcome, "done") == 0)
        snprintf(text, LAST_RESULT_END_BYTES, "exit %d", run->status);
    else
        snprintf(text, LAST_RESULT_END_BYTES, "%s, exit %d", run->outcome, run->status);
}

const struct failed_step *last_result_failed_step(const struct last_result *history) {
    bool is_run =
        history->has_run && history->last.fence == history->step.fence && !*history->last.by;

    return history->step.status && !is_run ? &history->step : NULL;
}

void last_result_format_step(char text[LAST_RESULT_STEP_BYTES], const char *how, int status) {
    snprintf(text, LAST_RESULT_STEP_BYTES, "%s%sstep exit %d", how, *how ? ", " : "", status);
}

const char *last_result_end_after_step(const struct last_result *history) {
    const struct failed_step *step = &history->step;

    if (history->has_run && history->last.fence == step->fence)
        return "taken away";
    if (!step->is_over)
        return "";
    return history->died && strcmp(history->dead, step->who) == 0 ? "died" : "released";
}

const char *last_result_author(const struct run_result *run) {
    return *run->by ? run->by : run->who;
}

bool last_result_is_empty(const struct last_result *history) {
    return !history->has_run && !history->stale && !history->died && !history->success_ms &&
           !history->once_until_ms && !history->due_ms && !history->held_back_ms &&
           !history->skips && !history->superseded_ms && !history->has_serial;
}

int64_t last_result_skip_until_ms(const struct last_result *history) {
    return history->due_ms ? clock_earlier(history->once_until_ms, history->due_ms)
                           : history->once_until_ms;
}

bool last_result_is_due_despite_success(const struct last_result *history) {
    return history->due_ms && history->success_ms >= history->due_ms &&
           history->success_ms > history->once_ms;
}

/* This is a heuristic, because no store records whether a holder was a run. All runs of a job have
 * the same note, and a scheduled job is due from the time when one of its runs gets the lock. */
bool last_result_is_expired_pause(const struct last_result *history) {
    struct token_holder dead = {.pid = 0}, last = {.pid = 0};
    bool has_own_note;

    if (!history->died ||
        (token_read(history->dead, &dead) && token_read(history->last.who, &last) &&
         /* `vlock break` may have ended a pause instead of a run */
         strcmp(dead.note, last.note) == 0 && !*history->last.by))
        return false;
    has_own_note = *dead.note && !note_looks_default(dead.note);
    if (history->due_ms)
        return has_own_note || history->died_since_ms < history->due_ms;
    return has_own_note && note_looks_default(last.note) &&
           strcmp(history->blocked_by, history->dead) == 0;
}

/* ---- text for people ---- */

struct line_printer {
    last_result_line_fn *line;
    void *arg;
    bool zone;
};

__attribute__((format(printf, 3, 4))) static void print_line(const struct line_printer *t,
                                                             const char *label, const char *format,
                                                             ...) {
    char text[2 * HOLDER_BYTES];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    t->line(t->arg, label, text);
}

static void print_last_run(const struct line_printer *t, const struct run_result *run) {
    char when[HOLDER_WHEN_BYTES], took[DURATION_TEXT_BYTES], end[LAST_RESULT_END_BYTES];
    struct token_holder holder = {.host = HOLDER_UNNAMED}, author = {.pid = 0};
    char who[HOLDER_BYTES];

    token_read(run->who, &holder);
    token_read(last_result_author(run), &author);
    holder_format_past(when, run->started_ms, t->zone);
    duration_format_rounded(took, run->duration_ms);
    last_result_format_end(end, run);
    print_line(t, "last run", "%s, %s, took %s, %s%s%s%s%s%s", holder.host, when, took, end,
               *run->by ? " by " : "", *run->by ? author.host : "", *author.note ? " (" : "",
               author.note, *author.note ? ")" : "");
    holder_format_name(who, sizeof who, run->who);
    /* If another client ended the run, name the former holder, which may still be running. */
    if (*run->by)
        print_line(t, "taken from", "%s", who);
}

static void print_failed_step(const struct line_printer *t, const struct last_result *history) {
    const struct failed_step *step = &history->step;
    struct token_holder holder = {.host = HOLDER_UNNAMED};
    char when[HOLDER_WHEN_BYTES], end[LAST_RESULT_STEP_BYTES];

    token_read(step->who, &holder);
    holder_format_past(when, (int64_t)(step->fence / 1000), t->zone);
    last_result_format_step(end, last_result_end_after_step(history), step->status);
    print_line(t, "failed step", "%s, %s, %s%s%s%s", holder.host, when, end,
               *holder.note ? " (" : "", holder.note, *holder.note ? ")" : "");
}

static void print_missing_result(const struct line_printer *t, const struct last_result *history,
                                 bool held) {
    char who[HOLDER_BYTES], when[HOLDER_WHEN_BYTES];
    bool is_pause = last_result_is_expired_pause(history);

    if (history->stale)
        print_line(t, "no result", "from %s holder: it %s",
                   held               ? "a former"
                   : history->has_run ? "a later"
                                      : "the last",
                   is_pause        ? "has let its lease expire"
                   : history->died ? "has died"
                                   : "was no 'vlock run', or its command released the lock");
    if (!history->died)
        return;
    holder_format_name(who, sizeof who, history->dead);
    holder_format_past(when, history->died_since_ms, t->zone);
    print_line(t, is_pause ? "expired" : "died", "%s%s%s", who,
               history->died_since_ms ? ", the holder since " : "",
               history->died_since_ms ? when : "");
}

static void print_skips(const struct line_printer *t, const struct last_result *history) {
    char text[HOLDER_BYTES];

    holder_format_date(text, history->skip_ms, t->zone);
    print_line(t, "skipped", "%llu time%s, last %s", (unsigned long long)history->skips,
               history->skips == 1 ? "" : "s", text);
    holder_format_name(text, sizeof text, history->blocked_by);
    if (*history->blocked_by)
        print_line(t, "behind", "%s", text);
}

/* Writes "DATE (in 3h)" or "DATE (3h ago)". Returns true if that time is still to come. */
static bool format_relative_time(char text[TIME_BYTES], const struct line_printer *t,
                                 int64_t at_ms) {
    int64_t left_ms = at_ms - clock_wall_ms();
    char date[HOLDER_WHEN_BYTES], span[DURATION_TEXT_BYTES];

    holder_format_date(date, at_ms, t->zone);
    duration_format_rounded(span, left_ms > 0 ? left_ms : -left_ms);
    snprintf(text, TIME_BYTES, left_ms > 0 ? "%s (in %s)" : "%s (%s ago)", date, span);
    return left_ms > 0;
}

/* Prints the lines about --once. A terminal gets each fact only once. Other output also gets the
 * line "--once", which scripts may match. */
static void print_once_option_state(const struct line_printer *t,
                                    const struct last_result *history) {
    int64_t until_ms = last_result_skip_until_ms(history);
    char once[JOB_WHEN_BYTES], when[TIME_BYTES], until[TIME_BYTES];
    const char *state = format_relative_time(until, t, until_ms) ? "done until" : "due since";

    snprintf(once, sizeof once, "%s", history->once);
    for (char *tab = once; (tab = strchr(tab, '\t'));) /* crontab fields may be tab-separated */
        *tab = ' ';
    if (t->zone && until_ms && until_ms != history->due_ms)
        print_line(t, "once", "%s%s%s %s", once, *once ? ", " : "", state, until);
    else if (*once)
        print_line(t, "once", "%s", once);
    format_relative_time(when, t, history->due_ms);
    if (history->due_ms)
        print_line(t, "due", "%s", when);
    if (last_result_is_due_despite_success(history))
        print_line(t, "not counted", "the last success, because that run had no --once");
    holder_format_past(when, history->held_back_ms, t->zone);
    if (history->held_back_ms)
        print_line(t, "held back", "by --once, last %s", when);
    if (until_ms && !t->zone)
        print_line(t, "--once", "is %s %s", state, until);
}

static void print_superseded(const struct line_printer *t, const struct last_result *history) {
    char who[HOLDER_BYTES], when[HOLDER_WHEN_BYTES];

    holder_format_name(who, sizeof who, history->superseder);
    holder_format_past(when, history->superseded_ms, t->zone);
    print_line(t, "superseded", "by %s, last %s", *history->superseder ? who : "a newer run", when);
}

void last_result_print(const struct last_result *history, bool held, bool zone,
                       last_result_line_fn *line, void *arg) {
    const struct line_printer t = {.line = line, .arg = arg, .zone = zone};
    char when[HOLDER_WHEN_BYTES];

    if (history->has_run)
        print_last_run(&t, &history->last);
    if (last_result_failed_step(history))
        print_failed_step(&t, history);
    print_missing_result(&t, history, held);
    holder_format_past(when, history->success_ms, zone);
    if (history->success_ms)
        print_line(&t, "last success", "%s", when);
    print_once_option_state(&t, history);
    if (history->skips)
        print_skips(&t, history);
    if (history->superseded_ms)
        print_superseded(&t, history);
    if (history->has_serial)
        print_line(&t, "serial", "%llu", (unsigned long long)history->serial);
}

struct packed *last_result_pack(const struct last_result *history) {
    return packed_new(&shape, history);
}

struct last_result *last_result_unpack(const struct packed *packed, struct last_result *out) {
    return packed_unpack(&shape, packed, out);
}
