/* convert.h - puts each job of a crontab under `vlock run --once`, as vlock-crontab(1) describes.
 *
 * The conversion depends on the text and the terms alone. So each host makes the same names of the
 * same crontab, with every release: a name that changed would let a job run twice. */
#ifndef VLOCK_CLI_CRONTAB_CONVERT_H
#define VLOCK_CLI_CRONTAB_CONVERT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#include "base/outcome.h"

enum { CRONTAB_MAX_BYTES = 1 << 20, CRONTAB_MAX_LINES = 10000 };

struct crontab_terms {
    const char *vlock; /* its absolute path */
    const char *store; /* the options of the store, for a shell, each after a space */
    bool system;       /* a user follows each schedule */
    /* If only a user's own vlock.conf names the store: that user and HOME. Otherwise NULL. */
    const char *owner, *home;
};

enum crontab_fate {
    CRONTAB_CONVERTED, /* the text begins with the name */
    CRONTAB_LEFT,      /* it is meant to stay as it is; the text says why */
    CRONTAB_DOUBTED,   /* a variable that may change the jobs; the text says how, and what to do */
    CRONTAB_REFUSED    /* the text says why, and what to do */
};

/* What became of a line. */
struct crontab_report {
    unsigned line; /* from 1 on; 0 ends the list */
    enum crontab_fate fate;
    char text[sizeof((struct error *)NULL)->text];
};

/* Converts the `length` bytes at `text`, and writes the result to `to`.
 * The caller frees *reports, also after a failure; then what was written is of no use.
 * FAILED/65: this is no text that a cron can read, or it is too long. FAILED/78: a job would not
 * find its store. FAILED/71: no memory. */
enum outcome crontab_convert(const char *text, size_t length, const struct crontab_terms *terms,
                             FILE *to, struct crontab_report **reports, struct error *why);

#endif
