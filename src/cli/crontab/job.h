/* job.h - parses one job of a crontab, and checks that it behaves the same under `vlock run -c`.
 *
 * A converted line must work under every cron, and crons read a command differently:
 *
 *   - Debian's cron and cronie end it at a % that has no backslash, and drop the backslash of \%.
 *     Debian's also turns \\ into \. Both ignore quotes.
 *   - BusyBox's cron ends it at the first #, wherever that is, and joins a line that ends with a
 *     backslash to the next. It keeps the backslash of \%, and so does supercronic.
 *
 * Putting the command in single quotes changes none of this, unless a cron would cut off the
 * closing quote. Such a line is refused. */
#ifndef VLOCK_CLI_CRONTAB_JOB_H
#define VLOCK_CLI_CRONTAB_JOB_H

#include <stdbool.h>

#include "base/outcome.h"
#include "lock/schedule.h"

enum { CRONTAB_LINE_MAX = 998 }; /* the longest command that Debian's cron accepts, in bytes */

#define CRONTAB_BLANKS     " \t"
#define CRONTAB_USE_SCRIPT "move the command into a script"

struct crontab_job {
    char when[CRONTAB_LINE_MAX + 1];    /* the schedule, with one space between its fields */
    char user[CRONTAB_LINE_MAX + 1];    /* empty in a user's crontab */
    char command[CRONTAB_LINE_MAX + 1]; /* without the comment, and without blanks around it */
    const char *command_at;             /* where the command begins in the line */
    struct schedule schedule;
};

/* Returns the word after the one at `at`, as cron splits a line. */
const char *crontab_next_word(const char *at);

/* Returns what follows the schedule of `line`. */
const char *crontab_skip_schedule(const char *line);

/* Copies the schedule of `line` to `when`, with one space between its fields. Returns false if
 * fields are missing, or if the schedule is too long. */
bool crontab_copy_schedule(const char *line, char when[CRONTAB_LINE_MAX + 1]);

/* Returns true if the day-of-month and day-of-week fields together match every day. */
bool crontab_fires_every_day(const struct schedule *schedule);

/* Returns "vlock", "run-parts" or "anacron" if `command` calls that program, which exempts the job
 * from conversion. Otherwise returns NULL. `vlock_file_name` is another file name that counts as
 * vlock. */
const char *crontab_find_program_that_prevents_conversion(const char *command,
                                                          const char *vlock_file_name);

/* Parses `line`, which must not begin with a blank. With `system`, a user name follows the
 * schedule. FAILED/65 if the job cannot be converted safely. The error message never quotes the
 * command. */
enum outcome crontab_job_read(const char *line, bool system, struct crontab_job *job,
                              struct error *why);

/* Sets the error for a line that is, or would become, too long for cron. Returns FAILED/65. */
enum outcome crontab_error_too_long(struct error *why);

#endif
