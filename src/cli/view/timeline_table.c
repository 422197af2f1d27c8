/* timeline_table.c - prints a timeline as a table that fits the terminal. As in `vlock list`, a
 * lock name is never truncated: one that is too long gets a line above its row. */
#include <string.h>
#include <unistd.h>

#include "base/duration.h"
#include "base/terminal.h"
#include "base/text.h"
#include "cli/view/abridge.h"
#include "cli/view/text_wrap.h"
#include "cli/view/timeline.h"
#include "lock/holder.h"

enum { TIME, EVENT, HOST, USER, TOOK, RESULT, FENCE, NOTE, COLUMNS };
enum {
    GAP = 2,
    CELL_BYTES = ABRIDGE_BYTES,
    NAME_BYTES = 4 * KEY_MAX_BYTES + 1,
    MIN_WIDTH = 8,
    /* A cell that must be shortened keeps the part in which it differs from the other cells in a
     * block of so many rows. */
    BLOCK_ROWS = EVENTS_KEPT + FAILURES_KEPT
};

struct cells {
    char of[COLUMNS][CELL_BYTES];
};

struct table_view {
    const struct timeline *timeline;
    struct text_wrap wrap;
    unsigned name_width;     /* with the gap after it; 0: there is no such column */
    unsigned width[COLUMNS]; /* 0: the column is not printed */
    bool colours, has_brief_times;
    bool has_shown_failure;
    unsigned block_count;
    struct cells block[BLOCK_ROWS];
};

/* Formats `event` into `cells`. With `is_brief`, the time has no year and no seconds. */
static void fill_cells(struct cells *cells, const struct event *event, bool is_brief) {
    const struct token_holder actor = timeline_actor(event);
    char date[HOLDER_WHEN_BYTES], user[2 * USERNAME_BYTES + 2];

    for (unsigned i = 0; i < COLUMNS; i++)
        stpcpy(cells->of[i], "-");
    if (event->of.started_ms && holder_format_date(date, event->of.started_ms, false))
        snprintf(cells->of[TIME], CELL_BYTES, is_brief ? "%.11s" : "%s", date + (is_brief ? 5 : 0));
    stpcpy(cells->of[EVENT], event->is_unsure ? "holder" : event_words[event->kind]);
    text_printable(cells->of[HOST], CELL_BYTES, *actor.host ? actor.host : "-");
    snprintf(user, sizeof user, *event->sudo_user ? "%s(%s)" : "%s%s",
             *event->user ? event->user : "-", event->sudo_user);
    text_printable(cells->of[USER], CELL_BYTES, user);
    text_printable(cells->of[NOTE], CELL_BYTES, actor.note);
    if (timeline_has_duration(event))
        duration_format_rounded(cells->of[TOOK], event->of.duration_ms);
    timeline_format_result(cells->of[RESULT], event);
    if (event->of.fence)
        text_format_decimal(cells->of[FENCE], event->of.fence);
}

static const struct cells heads = {
    {"TIME", "EVENT", "HOST", "USER", "TOOK", "RESULT", "FENCE", "NOTE"}};

static unsigned total_width(const unsigned width[COLUMNS]) {
    unsigned total = 0;

    for (unsigned i = 0; i < COLUMNS; i++)
        total += width[i] ? GAP + width[i] : 0;
    return total - GAP;
}

static unsigned display_width(const char *text) {
    unsigned used;

    text_fit_columns(text, UINT32_MAX, &used);
    return used;
}

static void widen_columns(struct table_view *t, const char *name, const struct cells *cells) {
    char printable[NAME_BYTES];
    unsigned used;

    for (unsigned i = 0; i < COLUMNS; i++) {
        used = display_width(cells->of[i]);
        t->width[i] = used > t->width[i] ? used : t->width[i];
    }
    text_printable(printable, sizeof printable, name);
    used = display_width(printable) + GAP;
    if (t->timeline->has_names && used > t->name_width &&
        (!t->wrap.columns || used <= t->wrap.columns / 3))
        t->name_width = used;
}

static void measure_columns(struct table_view *t) {
    struct event event;

    widen_columns(t, "NAME", &heads);
    for (size_t i = 0; i < t->timeline->count; i++) {
        fill_cells(t->block, timeline_unpack(&t->timeline->rows[i], &event), false);
        widen_columns(t, t->timeline->rows[i].name, t->block);
    }
}

/* Shrinks columns in the order of `steps` until the table fits into `room` columns. */
static void fit_to_terminal(unsigned width[COLUMNS], unsigned room) {
    static const struct {
        unsigned column, min_width;
        bool is_cut; /* true: shrink only as far as needed; false: go straight to min_width */
    } steps[] = {{FENCE, 0, false},       {NOTE, 24, true},        {TIME, 11, false},
                 {HOST, 16, true},        {NOTE, 16, true},        {TOOK, 0, false},
                 {USER, MIN_WIDTH, true}, {HOST, MIN_WIDTH, true}, {NOTE, MIN_WIDTH, true},
                 {USER, 0, false},        {NOTE, 0, false},        {RESULT, MIN_WIDTH, true}};

    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        unsigned *column_width = &width[steps[i].column];

        while (total_width(width) > room && *column_width > steps[i].min_width)
            *column_width = steps[i].is_cut ? *column_width - 1 : steps[i].min_width;
    }
}

static void print_name(const struct table_view *t, const char *name) {
    char printable[NAME_BYTES];
    unsigned used;

    text_printable(printable, sizeof printable, name);
    used = display_width(printable);
    if (used + GAP > t->name_width)
        fprintf(t->wrap.to, "%s\n%*s", printable, (int)t->name_width, "");
    else
        fprintf(t->wrap.to, "%s%*s", printable, (int)(t->name_width - used), "");
}

static void print_row(const struct table_view *t, const char *name, const struct cells *cells,
                      bool is_red) {
    FILE *to = t->wrap.to;
    const char *others[BLOCK_ROWS];
    unsigned blanks = 0;

    fputs(is_red ? "\033[31m" : "", to);
    if (t->timeline->has_names)
        print_name(t, name);
    for (unsigned i = 0; i < COLUMNS; i++) {
        if (!t->width[i] || !*cells->of[i])
            continue;
        for (unsigned row = 0; row < t->block_count; row++)
            others[row] = t->block[row].of[i];
        fprintf(to, "%*s", (int)blanks, "");
        blanks = t->width[i] + GAP -
                 abridge_print_keeping_differences(to, cells->of[i], t->width[i], others,
                                                   t->block_count);
    }
    fputs(is_red ? "\033[39m\n" : "\n", to);
}

static void print_unseen_grants(const struct table_view *t, uint64_t grants) {
    if (grants && !t->timeline->only_failures)
        text_wrap_printf(&t->wrap, "  ",
                         "(%llu grant%s without an event, as of a session or an older vlock)",
                         (unsigned long long)grants, grants == 1 ? "" : "s");
}

/* Says which events of the row's lock are missing before that row. */
static void print_marks(const struct table_view *t, const struct timeline_row *row,
                        const struct event *event) {
    bool only_failures = t->timeline->only_failures;

    print_unseen_grants(t, event->unseen);
    if (event->dropped && !only_failures)
        text_wrap_printf(&t->wrap, "  ", "(%llu more, which the store has dropped%s)",
                         (unsigned long long)event->dropped,
                         t->timeline->has_names ? ", before this event"
                         : t->has_shown_failure ? ""
                                                : ", since the last failure");
    if (row->may_lack_older)
        text_wrap_printf(&t->wrap, "  ", "(the store keeps no older %s of this lock)",
                         only_failures ? "failures" : "events");
}

static void print_block(struct table_view *t, const struct timeline_row *rows, size_t count) {
    struct event event;

    t->block_count = count < BLOCK_ROWS ? (unsigned)count : BLOCK_ROWS;
    for (unsigned i = 0; i < t->block_count; i++)
        fill_cells(&t->block[i], timeline_unpack(&rows[i], &event), t->has_brief_times);
    for (unsigned i = 0; i < t->block_count; i++) {
        bool is_failure = event_is_failure(timeline_unpack(&rows[i], &event));

        t->has_shown_failure = t->has_shown_failure || is_failure;
        print_row(t, rows[i].name, &t->block[i], t->colours && is_failure);
        if (t->timeline->only_failures)
            text_wrap_quote(&t->wrap, event.output);
        print_marks(t, &rows[i], &event);
    }
}

void timeline_print_table(FILE *to, const struct timeline *timeline) {
    struct table_view t = {.timeline = timeline,
                           .wrap = text_wrap_for_stdout(to),
                           .colours = terminal_has_colours(STDOUT_FILENO)};
    unsigned full_time;

    measure_columns(&t);
    full_time = t.width[TIME];
    if (t.wrap.columns)
        fit_to_terminal(t.width, t.wrap.columns - t.name_width);
    t.has_brief_times = t.width[TIME] < full_time;
    print_row(&t, "NAME", &heads, false);
    print_unseen_grants(&t, timeline->unseen);
    for (size_t i = 0; i < timeline->count; i += BLOCK_ROWS)
        print_block(&t, timeline->rows + i, timeline->count - i);
    if (timeline->is_quorum)
        text_wrap_printf(&t.wrap, "  ", "(a quorum keeps no more than the last run)");
}
