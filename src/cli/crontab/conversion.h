/* conversion.h - the state of one call of crontab_convert(), for the files that handle its lines.
 */
#ifndef VLOCK_CLI_CRONTAB_CONVERSION_H
#define VLOCK_CLI_CRONTAB_CONVERSION_H

#include "cli/crontab/convert.h"
#include "cli/crontab/edits.h"
#include "cli/crontab/line.h"
#include "cli/crontab/names.h"
#include "cli/crontab/variables.h"

struct conversion {
    const struct crontab_params *params;
    FILE *to;
    struct crontab_report *report; /* the next unused entry of the array of reports */
    struct crontab_names names;
    bool is_recoded; /* textfile_decode() has changed the input */
    unsigned line;
    unsigned directives; /* DIRECTIVE_* bits that apply to the next job */
    /* The bits of `directives` whose comment is separated from the job by an empty line. */
    unsigned distant_directives;
    unsigned disabled_directives; /* directives of commented-out jobs since the last active job */
    struct crontab_zone_lines zones;
    struct crontab_variables variables;
    /* `shell_line` is the number of the line that has set SHELL to a shell that is incompatible
     * with sh. `home_line` is the number of the line that has changed HOME or XDG_CONFIG_HOME. Each
     * is 0 if there is no such line. */
    unsigned shell_line, home_line;
    /* The last line that sets a variable which may change the store or prefix. */
    unsigned store_line;
    /* The parsed parts of each line, indexed by line number. An entry is all zero unless its line
     * was converted earlier, except for `is_converted` and the result of
     * crontab_edits_find_locks(). */
    struct crontab_edits *edits;
};

/* A new line is built here before it is output, because it may turn out too long for cron. */
struct line_buffer {
    char text[2 * CRONTAB_LINE_MAX];
    FILE *to;
};

/* ---- conversion.c ---- */

/* Adds a report for the current crontab line, and returns the report. If `command` is not NULL, the
 * report also gets a short summary of that command without its secrets, which is shown in the list
 * of jobs. */
__attribute__((format(printf, 4, 5))) struct crontab_report *conversion_report(
    struct conversion *c, enum crontab_report_kind kind, const char *command, const char *format,
    ...);

/* Opens buffer->to. FAILED/71 if out of memory. */
enum outcome conversion_open_buffer(struct line_buffer *buffer, struct error *why);

/* Closes the buffer and writes its line to the output. FAILED/65 if the line is too long. */
enum outcome conversion_flush_buffer(struct conversion *c, struct line_buffer *buffer,
                                     struct error *why);

/* Writes the line unchanged, and returns DONE. */
enum outcome conversion_copy_line(struct conversion *c, const char *raw_line);

/* Returns true if no option says whether a user name follows each schedule. */
bool conversion_must_guess_users(const struct crontab_params *params);

/* Returns true if `command` calls flock or a similar wrapper, also through a variable. */
bool conversion_has_lock_wrapper(const struct conversion *c, const char *command);

/* The mark `# vlock: overlap` decides first, then a job's own lock wrapper, and last the guess that
 * the job is a scheduler. */
enum crontab_form conversion_choose_form(const struct conversion *c, const char *command);

void conversion_warn_if_needed_on_every_host(struct conversion *c, const char *command);

/* ---- non_jobs.c ---- */

/* Adds DIRECTIVE_* bits for the next job, and reports a mark that is not known. */
void conversion_record_directives(struct conversion *c, unsigned directives);

/* Returns false for an empty line, a comment and an assignment. `line` has no leading blanks. */
bool crontab_is_job(const char *line);

/* Records how an empty line, a comment or an assignment affects the jobs that follow. */
void conversion_record_non_job(struct conversion *c, const char *line);

/* ---- new_jobs.c ---- */

/* Converts or copies the line, and reports which. Fails as crontab_convert() does. */
enum outcome conversion_handle_new_job(struct conversion *c, const char *raw_line,
                                       struct error *why);

/* ---- converted_jobs.c ---- */

/* Restores, updates or copies a line that was converted earlier, and reports its problems.
 * `is_edited` means that only crontab_line_read_edited() recognised the line. */
enum outcome conversion_handle_converted_job(struct conversion *c, const char *raw_line,
                                             const struct crontab_line *line, bool is_edited,
                                             struct error *why);

/* ---- clashes.c ---- */

/* Reports mistakes that a user has made in editing or copying a converted line. Returns false if it
 * has reported an error, and true if at most a warning. */
bool conversion_validate_edits(struct conversion *c, const char *raw_line);

/* Reports an error if only a lock file has kept this job and an earlier one apart. */
void conversion_report_lost_common_lock(struct conversion *c, const char *line);

#endif
