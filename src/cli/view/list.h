/* list.h - how `vlock list` prints the locks that it has found. */
#ifndef VLOCK_CLI_VIEW_LIST_H
#define VLOCK_CLI_VIEW_LIST_H

#include <stdbool.h>
#include <stdio.h>

#include "cli/view/lock_scan.h"

struct list {
    const struct lock_scan *scan; /* sorted, and without the locks that are not to be printed */
    const char *store;            /* the store's address, in a form that is safe to print */
    bool runs;                    /* --runs or --late: show last runs instead of holders */
    bool late;                    /* --late */
    bool partial;                 /* some lock could be read only in part: see struct answer */
    bool complete;                /* the scan has seen all locks */
};

/* Prints a table for people. On a terminal, fits the table to the terminal's width. */
void list_print_table(FILE *to, const struct list *list);

/* Prints the output of --json. */
void list_print_json(FILE *to, const struct list *list);

/* Prints the output of --names, one name per line. Omits names with a control character, which
 * could break the line. Returns the number of names omitted. */
unsigned list_print_names(FILE *to, const struct list *list);

/* Prints the output of --openmetrics. Omits locks whose name has a control character or is not
 * UTF-8: escaping could give two locks the same label, and the collector would then reject all
 * metrics. Returns the number of locks omitted. */
unsigned list_print_metrics(FILE *to, const struct list *list);

#endif
