/* list_table.c - prints the locks as a table.
 *
 * What it shows comes from other machines, so each text is made safe to show. If the table is wider
 * than the terminal, the notes are cut first, then the names, then the holders. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/duration.h"
#include "base/text.h"
#include "cli/view/list.h"
#include "cli/view/terminal.h"
#include "lock/holder.h"
#include "lock/token.h"

enum column { NAME, HOLDER, HELD_FOR, LEFT, WAITING, NOTE, COLUMNS };

enum { GAP = 2, CELL_BYTES = 4 * NAME_MAX_BYTES + 1 };

struct row {
    char cell[COLUMNS][CELL_BYTES];
    const char *colour; /* of the whole row, or NULL */
};

static const struct {
    const char *head;
    bool right;     /* aligned to the right */
    unsigned least; /* columns that it may be cut to; 0: never */
} columns[COLUMNS] = {{"NAME", false, 12}, {"HOLDER", false, 10}, {"HELD", true, 0},
                      {"LEFT", true, 0},   {"WAITING", true, 0},  {"NOTE", false, 4}};

/* Makes the text safe to show. */
static void write_cell(struct row *row, enum column column, const char *text) {
    text_printable(row->cell[column], CELL_BYTES, text);
}

static void fill_holder(struct row *row, const struct answer *answer, int64_t now_ms) {
    struct token_holder holder = {.pid = 0};
    char shortened[TOKEN_SHORT_BYTES], host[TOKEN_HOST_BYTES + 24], span[DURATION_TEXT_BYTES];
    int64_t since_ms = holder_since_ms(answer);
    const char *note = holder.note;

    if (token_read(answer->holder, &holder)) {
        long pid = holder_pid(&holder);

        snprintf(host, sizeof host, pid ? "%s:%ld" : "%s", holder.host, pid);
        write_cell(row, HOLDER, host);
    } else {
        token_shorten(shortened, answer->holder);
        write_cell(row, HOLDER, shortened);
        note = answer->fenced ? "(a vlock with --token)" : "(no vlock token)";
        row->colour = answer->fenced ? NULL : "\033[2m";
    }
    write_cell(row, NOTE, note);
    duration_span(span, now_ms - since_ms);
    write_cell(row, HELD_FOR, since_ms ? span : "-");
    duration_span(span, answer->ttl_ms);
    write_cell(row, LEFT, answer->ttl_ms == TTL_NONE ? "never" : span);
}

static void fill(struct row *row, const struct survey *survey, const struct surveyed *lock,
                 int64_t now_ms) {
    struct answer room;
    const struct answer *answer = holder_restore(lock->answer, &room);

    row->colour = NULL;
    write_cell(row, NAME, lock->key + strlen(survey->prefix));
    snprintf(row->cell[WAITING], CELL_BYTES, "%u", answer->waiting);
    if (answer->ttl_ms) {
        fill_holder(row, answer, now_ms);
        if (lock->string)
            write_cell(row, NOTE, "(a string: perhaps no lock)");
        return;
    }
    for (enum column i = HOLDER; i <= LEFT; i++)
        write_cell(row, i, "-");
    write_cell(row, NOTE, answer->waiting ? "(free: being handed over)" : "(free)");
}

/* Cuts the columns until the table is `most` wide. If that is not enough, leaves some out: their
 * width is 0. */
static void fit(unsigned width[COLUMNS], unsigned most) {
    static const enum column order[] = {NOTE, NAME, HOLDER}, dropped[] = {NOTE, HOLDER};
    unsigned total = (COLUMNS - 1) * GAP;

    for (enum column i = NAME; i < COLUMNS; i++)
        total += width[i];
    for (size_t i = 0; i < sizeof order / sizeof *order && total > most; i++) {
        unsigned least = columns[order[i]].least, over = total - most;
        unsigned room = width[order[i]] > least ? width[order[i]] - least : 0;

        width[order[i]] -= over < room ? over : room;
        total -= over < room ? over : room;
    }
    for (size_t i = 0; i < sizeof dropped / sizeof *dropped && total > most; i++) {
        total -= width[dropped[i]] + GAP;
        width[dropped[i]] = 0;
    }
}

static void put_cell(FILE *to, const char *text, enum column column, unsigned width) {
    unsigned all, used, mark;
    const char *cut = text_cut_mark(&mark);
    size_t length = strlen(text);

    text_fit(text, UINT32_MAX, &all);
    used = all;
    if (all > width) {
        length = text_fit(text, width - mark, &used);
        used += mark;
    }
    if (columns[column].right)
        fprintf(to, "%*s", (int)(width - used), "");
    fprintf(to, "%.*s%s", (int)length, text, all > width ? cut : "");
    if (!columns[column].right && column != COLUMNS - 1)
        fprintf(to, "%*s", (int)(width - used), "");
}

static void put_row(FILE *to, const struct row *row, const unsigned width[COLUMNS], bool colours) {
    bool red = colours && strcmp(row->cell[LEFT], "never") == 0;

    if (colours && row->colour)
        fputs(row->colour, to);
    for (enum column i = NAME; i < COLUMNS; i++) {
        if (!width[i])
            continue;
        if (i)
            fprintf(to, "%*s", GAP, "");
        if (i == LEFT && red)
            fputs("\033[31m", to);
        put_cell(to, row->cell[i], i, width[i]);
        if (i == LEFT && red)
            fputs("\033[39m", to);
    }
    if (colours && row->colour)
        fputs("\033[0m", to);
    putc('\n', to);
}

void list_table(FILE *to, const struct list *list, bool terminal) {
    const struct survey *survey = list->survey;
    int64_t now_ms = clock_wall_ms();
    struct row row = {.colour = NULL};
    bool colours = terminal && terminal_has_colours(STDOUT_FILENO);
    unsigned width[COLUMNS], used;

    for (enum column i = NAME; i < COLUMNS; i++) {
        width[i] = (unsigned)strlen(columns[i].head);
    }
    for (unsigned lock = 0; lock < survey->count; lock++) {
        fill(&row, survey, survey->locks[lock], now_ms);
        for (enum column i = NAME; i < COLUMNS; i++) {
            text_fit(row.cell[i], UINT32_MAX, &used);
            width[i] = used > width[i] ? used : width[i];
        }
    }
    if (terminal)
        fit(width, terminal_columns(STDOUT_FILENO));
    for (enum column i = NAME; i < COLUMNS; i++)
        write_cell(&row, i, columns[i].head);
    row.colour = NULL;
    put_row(to, &row, width, false);
    for (unsigned lock = 0; lock < survey->count; lock++) {
        fill(&row, survey, survey->locks[lock], now_ms);
        put_row(to, &row, width, colours);
    }
}
