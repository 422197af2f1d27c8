/* list_row.h - one row of the table of `vlock list`, which describes one lock. */
#ifndef VLOCK_CLI_VIEW_LIST_ROW_H
#define VLOCK_CLI_VIEW_LIST_ROW_H

#include <stddef.h>
#include <stdint.h>

#include "cli/view/list.h"

enum column {
    NAME,
    STATE,
    DUE,
    HOLDER,
    HELD_FOR,
    LEFT,
    WAITING,
    HOST,
    STARTED,
    TOOK,
    RESULT,
    SUCCESS,
    SKIPS,
    NOTE,
    COLUMNS
};

enum { CELL_BYTES = 4 * NAME_MAX_BYTES + 1 };

enum row_form {
    ROW_PLAIN, /* not for a terminal: with --runs, HOST and NOTE always describe the last run */
    ROW_FULL,
    ROW_BRIEF /* for a terminal that has no room for the full form */
};

/* All strings are already escaped for a terminal. */
struct row {
    char cell[COLUMNS][CELL_BYTES];
    /* Vlock's own comment on the lock, such as "(free)"; may be empty. Unlike the holder's note, it
     * is never dropped for lack of room. */
    char remark[CELL_BYTES];
    size_t holder_suffix_bytes; /* length of HOLDER's ":PID +N" suffix, which truncation keeps */
    const char *colour;         /* the escape sequence that colours the whole row, or NULL */
    enum column red_column;     /* the cell to print in red; COLUMNS: none */
    enum row_form form;         /* set by the caller */
    int64_t now_ms;             /* the wall time, set by the caller */
};

/* Fills in the row for `lock`: its last run if list->runs is set, otherwise its holder. */
void row_fill(struct row *row, const struct list *list, const struct scanned_lock *lock);

#endif
