/* job.h - one job of a crontab: its parts, and whether it does the same under `vlock run -c`.
 *
 * A converted line must work under every cron, and they read a command differently:
 *
 *   - Debian's cron and cronie end it at a % that has no backslash, and drop the backslash of \%.
 *     Debian's also makes \ of \\. Quotes mean nothing to them.
 *   - BusyBox's cron ends it at the first #, wherever that stands, and joins a line that ends with
 *     a backslash to the next. It keeps the backslash of \%, and so does supercronic.
 *
 * Single quotes around the command change none of these readings, unless a cron would cut off the
 * closing quote. Such a line is refused. */
#ifndef VLOCK_CLI_CRONTAB_JOB_H
#define VLOCK_CLI_CRONTAB_JOB_H

#include <stdbool.h>

#include "base/outcome.h"
#include "lock/schedule.h"

enum { CRONTAB_LINE_MAX = 998 }; /* bytes; Debian's cron takes no longer command */

#define CRONTAB_BLANKS     " \t"
#define CRONTAB_USE_SCRIPT "move the command into a script"

struct crontab_job {
    char when[CRONTAB_LINE_MAX + 1];    /* with one space between its fields */
    char user[CRONTAB_LINE_MAX + 1];    /* empty in a user's crontab */
    char command[CRONTAB_LINE_MAX + 1]; /* without the comment, and without blanks around it */
    const char *command_at;             /* where that begins in the line */
    struct schedule schedule;
};

/* Returns the word after the one at `at`, as cron splits a line. */
const char *crontab_next_word(const char *at);

/* Returns what follows the schedule of `line`. */
const char *crontab_skip_schedule(const char *line);

/* Writes the schedule of `line`, with one space between its fields. Returns false if the line ends
 * before that does, or is too long. */
bool crontab_copy_schedule(const char *line, char when[CRONTAB_LINE_MAX + 1]);

/* Returns true if the two day fields leave out no day. */
bool crontab_has_every_day(const struct schedule *schedule);

/* Returns the program for whose sake a job stays as it is: "vlock", "run-parts" or "anacron". NULL
 * if `command` calls none of them. `own` is a further name of vlock. */
const char *crontab_find_exempt_program(const char *command, const char *own);

/* Reads the job of `line`, which begins with no blank. With `system`, a user follows the schedule.
 * FAILED/65 if the job cannot be converted safely. The message shows nothing of the command. */
enum outcome crontab_job_read(const char *line, bool system, struct crontab_job *job,
                              struct error *why);

/* Always FAILED/65: the line is too long, or would be. */
enum outcome crontab_error_too_long(struct error *why);

#endif
