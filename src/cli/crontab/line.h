/* line.h - writes a converted crontab line, parses it, and restores its original.
 *
 *     LEAD VLOCK run -n -E 0 FORM --hide-store [STORE] --once 'WHEN' NAME -c 'COMMAND'TAIL
 *
 * LEAD and TAIL are the exact bytes of the original line before and after COMMAND, so the original
 * can be restored from the converted line alone. If a comment directly follows the command, as in
 * `job;#why`, a ';' is inserted before TAIL. The '#' would otherwise be part of the quoted word.
 *
 * --hide-store is needed even without STORE options. Without it, `vlock run` would export the
 * settings of vlock.conf as variables, which would override a --config, a VLOCK_PROFILE or a token
 * file in the job. */
#ifndef VLOCK_CLI_CRONTAB_LINE_H
#define VLOCK_CLI_CRONTAB_LINE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#include "cli/crontab/convert.h"
#include "cli/crontab/job.h"

/* Which options of `vlock run` a converted line has in the place of FORM. */
enum crontab_form {
    CRONTAB_FORM_LOCKS, /* the job holds its lock while it runs */
    /* As above, and the job is also stopped if an outage outlasts its lease. This is for a job with
     * flock(1) or a similar wrapper, which must never overlap itself. */
    CRONTAB_FORM_STOPS,
    /* --overlap: the job is marked as started for this period, and runs without the lock. */
    CRONTAB_FORM_OVERLAPS,
    /* --on-lost warn, which is only read: `vlock stop` does not end such a job. */
    CRONTAB_FORM_OLD
};

/* A parsed converted line. The pointers point into its text. A user may have added options, and
 * edited NAME and COMMAND. */
struct crontab_line {
    const char *call; /* where vlock's path begins */
    const char *form_at, *form_end;
    const char *once_at, *once_end; /* start and end of the quoted value of --once */
    /* The text after the quoted command. NULL if a user has edited the end of the line so that it
     * is no longer recognised. */
    const char *tail;
    enum crontab_form form;
    bool hides_store; /* the line has --hide-store, which some stored lines lack */
    char once[CRONTAB_LINE_MAX + 1];
    /* The job's command, without its quotes. Empty if the end of the line was not recognised. */
    char command[CRONTAB_LINE_MAX + 1];
};

/* Writes the converted form of `raw_line`, the line from which `job` was read. */
void crontab_line_write(FILE *to, const char *raw_line, const struct crontab_job *job,
                        const struct crontab_params *params, enum crontab_form form,
                        const char *once, const char *name);

/* Parses `raw_line`, with or without a user field, into *line. Returns false if it is not a
 * converted line. */
bool crontab_line_read(const char *raw_line, struct crontab_line *line);

/* Fallback for a line that crontab_line_read() rejects: returns true if the line was converted and
 * then edited by hand. Fills in only `form`, `once` and `hides_store`. */
bool crontab_line_read_edited(const char *raw_line, struct crontab_line *line);

/* Returns true if `raw_line` contains the options that any release of `vlock crontab` has written,
 * whatever text surrounds them. */
bool crontab_line_seems_converted(const char *raw_line);

/* How the time fields of a converted line compare with the schedule in its --once option. */
enum crontab_timing {
    CRONTAB_SAME_TICKS,
    /* The time fields fire more often than --once, or cannot be compared with it. */
    CRONTAB_MAY_BE_RETRIES,
    CRONTAB_OTHER_TICKS
};

/* Compares the time fields of `raw_line` with the schedule in its --once, ignoring the zone. */
enum crontab_timing crontab_line_compare_schedules(const char *raw_line,
                                                   const struct crontab_line *line);

/* Returns true if the line contains `store`, the store options from struct crontab_params. */
bool crontab_line_has_store_options(const struct crontab_line *line, const char *store);

/* Returns the schedule in line->once, skipping a leading CRON_TZ= or TZ=. */
const char *crontab_line_once_schedule(const struct crontab_line *line);

/* Writes an updated copy of the already converted `raw_line`. `form` selects its `vlock run`
 * options, and `once` is the new value of --once. Adds --hide-store if
 * it is missing. */
void crontab_line_rewrite(FILE *to, const char *raw_line, const struct crontab_line *line,
                          enum crontab_form form, const char *once);

/* Writes the line as it was before the conversion. The text after the quoted command must have been
 * recognised, that is, line->tail must not be NULL. */
void crontab_line_write_original(FILE *to, const char *raw_line, const struct crontab_line *line);

#endif
