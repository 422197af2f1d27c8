/* line.h - a converted line: writes it, recognises it, and gives its original back.
 *
 *     LEAD VLOCK run -n -E 0 FORM --hide-store [STORE] --once 'WHEN' NAME -c 'COMMAND'TAIL
 *
 * LEAD and TAIL are all bytes of the original before and behind COMMAND, so the line alone is
 * enough for the way back. If a comment touches the command, as in `job;#why`, a ';' precedes it:
 * it would be a part of the quoted word otherwise.
 *
 * A line without STORE needs --hide-store, too. The run would turn the settings of vlock.conf into
 * variables, which override a --config, a VLOCK_PROFILE or a token file in the job. */
#ifndef VLOCK_CLI_CRONTAB_LINE_H
#define VLOCK_CLI_CRONTAB_LINE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#include "cli/crontab/convert.h"
#include "cli/crontab/job.h"

enum crontab_form {
    CRONTAB_FORM_LOCKS,    /* the job holds its lock */
    CRONTAB_FORM_OVERLAPS, /* it only claims its tick */
    CRONTAB_FORM_OLD       /* as 1.1.0 wrote it: `vlock stop` does not end the job */
};

/* The pointers are into the line. A user may have added options, and edited NAME and COMMAND. */
struct crontab_line {
    const char *call; /* VLOCK */
    const char *form_at, *form_end;
    const char *once_at, *once_end; /* 'WHEN' */
    const char *tail;               /* NULL if the line does not end as above any more */
    enum crontab_form form;
    bool hides_store; /* no line of 1.1.0 or 1.2.0 does */
    char once[CRONTAB_LINE_MAX + 1];
    char command[CRONTAB_LINE_MAX + 1]; /* empty without `tail` */
};

/* Writes the converted form of `raw_line`, the line from which `job` was read. */
void crontab_line_write(FILE *to, const char *raw_line, const struct crontab_job *job,
                        const struct crontab_terms *terms, enum crontab_form form, const char *once,
                        const char *name);

/* Returns true if the job of `raw_line` is a converted one, with or without a user. */
bool crontab_line_read(const char *raw_line, struct crontab_line *line);

/* For a line that this does not read: returns true if it was converted, and has been edited since.
 * Only `once` and `hides_store` are filled in. */
bool crontab_line_read_edited(const char *raw_line, struct crontab_line *line);

/* Returns true if `raw_line` has the options that some release wrote, whatever surrounds them. */
bool crontab_line_seems_converted(const char *raw_line);

enum crontab_timing {
    CRONTAB_SAME_TICKS,
    CRONTAB_MAY_BE_RETRIES, /* the fields tick more often, or the two cannot be compared */
    CRONTAB_OTHER_TICKS
};

/* Compares the time fields of `raw_line` with its --once, apart from the zone. */
enum crontab_timing crontab_line_compare_schedules(const char *raw_line,
                                                   const struct crontab_line *line);

/* Returns true if the line has `store`, the options of struct crontab_terms. */
bool crontab_line_has_store_options(const struct crontab_line *line, const char *store);

/* Returns the schedule in line->once, behind its zone if it has one. */
const char *crontab_line_once_schedule(const struct crontab_line *line);

/* Writes `raw_line` with another form, another value of --once, and --hide-store. */
void crontab_line_rewrite(FILE *to, const char *raw_line, const struct crontab_line *line,
                          enum crontab_form form, const char *once);

/* Writes the original of `raw_line`, which has a `tail`. */
void crontab_line_write_original(FILE *to, const char *raw_line, const struct crontab_line *line);

#endif
