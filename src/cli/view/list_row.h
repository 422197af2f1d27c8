/* list_row.h - what the table of `vlock list` says of one lock. */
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
    ROW_PLAIN, /* not for a terminal: scripts rely on these cells */
    ROW_FULL,
    ROW_BRIEF /* for a terminal that has no room for the full form */
};

/* All texts are safe to show. */
struct row {
    char cell[COLUMNS][CELL_BYTES];
    char remark[CELL_BYTES];    /* vlock's own words, which are never left out; or empty */
    size_t holder_suffix_bytes; /* how many bytes at the end of HOLDER are never cut */
    const char *colour;         /* of the whole row, or NULL */
    enum column red_column;     /* the cell that needs attention, or COLUMNS */
    enum row_form form;         /* set by the caller, */
    int64_t now_ms;             /* as is the wall clock */
};

/* Fills in the cells of the table that `list` asks for. */
void row_fill(struct row *row, const struct list *list, const struct surveyed *lock);

#endif
