/* queue_table.c - prints the waiters of a lock as a table. */
#include "cli/view/queue_table.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/duration.h"
#include "base/text.h"
#include "cli/view/abridge.h"
#include "cli/view/text_wrap.h"
#include "lock/holder.h"
#include "lock/report.h"
#include "lock/token.h"
#include "store/events.h"

enum { PLACE, WAITER, USER, WAITED, NOTE, COLUMNS };
enum { GAP = 2, MIN_NOTE_WIDTH = 12 };

struct row {
    char of[COLUMNS][ABRIDGE_BYTES];
    bool needs_long_name;
};

bool queue_is_same_waiter(const struct waiter *a, const struct waiter *b) {
    return a == b ||
           (a->limit > 1 && b->limit > 1 && token_is_unique(a->token) &&
            strcmp(event_holder_from_token(a->token), event_holder_from_token(b->token)) == 0);
}

static void fill_row(struct row *row, const struct waiter *waiter, unsigned place) {
    int64_t waited_ms = clock_wall_ms() - holder_waiting_since_ms(waiter);
    struct token_holder process = {.pid = 0};

    row->needs_long_name = !token_read(waiter->token, &process);
    text_format_decimal(row->of[PLACE], place);
    report_waiter_name(row->of[WAITER], waiter->token, NULL);
    text_printable(row->of[USER], ABRIDGE_BYTES, *waiter->user ? waiter->user : "-");
    duration_format_rounded(row->of[WAITED], waited_ms > 0 ? waited_ms : 0);
    text_printable(row->of[NOTE], ABRIDGE_BYTES, process.note);
}

static void fill_rows(struct row *rows, const struct waiter *waiters, unsigned count) {
    for (unsigned i = 0; i < count; i++) {
        fill_row(&rows[i], &waiters[i], i + 1);
        for (unsigned j = 0; j < i; j++)
            if (strcmp(rows[i].of[WAITER], rows[j].of[WAITER]) == 0 &&
                !queue_is_same_waiter(&waiters[i], &waiters[j]))
                rows[i].needs_long_name = rows[j].needs_long_name = true;
    }
    for (unsigned i = 0; i < count; i++)
        if (rows[i].needs_long_name)
            report_waiter_name(rows[i].of[WAITER], waiters[i].token, waiters[i].id);
}

/* On a terminal, only the note is shortened: the operator has to copy the name. */
static void measure_columns(const struct row *rows, unsigned count, unsigned room,
                            unsigned width[COLUMNS]) {
    unsigned before_note = 0, used;

    for (unsigned i = 0; i < COLUMNS; i++) {
        for (unsigned row = 0; row < count; row++) {
            text_fit_columns(rows[row].of[i], UINT32_MAX, &used);
            width[i] = used > width[i] ? used : width[i];
        }
        before_note += i < NOTE ? width[i] + GAP : 0;
    }
    if (room && before_note + width[NOTE] > room)
        width[NOTE] = room > before_note + MIN_NOTE_WIDTH ? room - before_note : MIN_NOTE_WIDTH;
}

bool queue_print_table(FILE *to, const struct waiter *waiters, unsigned count, unsigned waiting) {
    const struct text_wrap wrap = text_wrap_for_stdout(to);
    struct row *rows = calloc(count + 1, sizeof *rows);
    unsigned width[COLUMNS] = {0};

    if (!rows)
        return false;
    *rows = (struct row){.of = {"PLACE", "WAITER", "USER", "WAITED", "NOTE"}};
    fill_rows(rows + 1, waiters, count);
    measure_columns(rows, count + 1, wrap.columns, width);
    for (unsigned row = 0; row <= count; row++) {
        for (unsigned i = 0, blanks = 0; i < COLUMNS && *rows[row].of[i]; i++) {
            fprintf(to, "%*s", (int)blanks, "");
            blanks = width[i] + GAP -
                     abridge_print_keeping_differences(to, rows[row].of[i], width[i], NULL, 0);
        }
        putc('\n', to);
    }
    if (waiting > count)
        text_wrap_printf(&wrap, "  ", "(and %u more)", waiting - count);
    free(rows);
    return true;
}
