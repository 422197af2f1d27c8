/* list.h - how `vlock list` prints the locks that it has found. */
#ifndef VLOCK_CLI_VIEW_LIST_H
#define VLOCK_CLI_VIEW_LIST_H

#include <stdbool.h>
#include <stdio.h>

#include "cli/view/survey.h"

struct list {
    const struct survey *survey; /* sorted, and without the locks that are not to be printed */
    const char *store;           /* its address, as it may be shown */
    bool runs;                   /* --runs, or --late */
    bool late;                   /* --late */
    bool partial;                /* an answer was: see struct answer */
    bool complete;               /* the survey has seen all locks */
};

/* Prints a table for people. On a terminal it is as wide as that. */
void list_table(FILE *to, const struct list *list);

/* --json */
void list_json(FILE *to, const struct list *list);

/* --names: one a line. A name with a control character is left out: it could break the line.
 * Returns how many are left out. */
unsigned list_names(FILE *to, const struct list *list);

/* --openmetrics: also without such names, and without those that are not UTF-8. If they were
 * escaped, two locks could get the same label, and the reader would refuse all metrics. Returns how
 * many are left out. */
unsigned list_metrics(FILE *to, const struct list *list);

#endif
