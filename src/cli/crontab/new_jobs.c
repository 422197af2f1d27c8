/* new_jobs.c - converts a job that is not converted yet, or says why it stays as it is. */
#include <string.h>
#include <strings.h>

#include "cli/crontab/conversion.h"
#include "cli/crontab/directives.h"
#include "cli/crontab/users.h"

/* Refuses an otherwise valid job if its user field, or a variable set above it, would keep the
 * converted line from working. */
static enum outcome check_user_and_variables(const struct conversion *c,
                                             const struct crontab_job *job, struct error *why) {
    const char *owner = c->params->owner;

    if (crontab_is_shell_keyword_or_builtin(job->user))
        return error_set(why, FAILED, EXIT_DATA,
                         "'%s' is a word of the shell, and no user: leave out --system", job->user);
    if (c->shell_line)
        return error_set(why, FAILED, EXIT_DATA,
                         "the SHELL of line %u does not read a line as sh does: " CRONTAB_USE_SCRIPT
                         ", and remove that line",
                         c->shell_line);
    if (owner && (c->home_line || (*job->user && strcmp(job->user, owner) != 0)))
        return error_set(why, FAILED, EXIT_CONFIG,
                         "only your own vlock.conf names the store, and the job of line %u has "
                         "another %s: use -u, --config, or /etc/vlock/vlock.conf",
                         c->line, c->home_line ? "HOME or XDG_CONFIG_HOME" : "user");
    return DONE;
}

/* Returns true if crons disagree on the days of `schedule`. If a day field is a star with a step,
 * most crons require both day fields to match, but BusyBox's requires only one. */
static bool has_ambiguous_day_fields(const struct schedule *schedule) {
    return schedule->needs_both_days && schedule->values[FIELD_DAY] != 0xfffffffe &&
           schedule->values[FIELD_WEEKDAY] != 0x7f;
}

static void report_converted(struct conversion *c, const struct crontab_job *job, const char *name,
                             const char *once) {
    bool overlaps = conversion_choose_form(c, job->command) == CRONTAB_FORM_OVERLAPS;

    conversion_report(c, overlaps ? CRONTAB_OVERLAPS : CRONTAB_CONVERTED, job->command, "%s%s",
                      name,
                      has_ambiguous_day_fields(&job->schedule)
                          ? ", only on days that match both day fields, also under BusyBox's cron"
                          : "")
        ->lacks_zone = strcmp(once, job->when) == 0;
    c->edits[c->line].is_converted = true;
    conversion_warn_if_needed_on_every_host(c, job->command);
    if (c->disabled_directives &
        (overlaps ? DIRECTIVE_EACH_HOST : DIRECTIVE_EACH_HOST | DIRECTIVE_OVERLAP))
        conversion_report(
            c, CRONTAB_WARNING, NULL,
            "the mark above it belongs to a job that is commented out: if this job needs the "
            "mark, repeat it directly above the line, and convert again");
    if (conversion_must_guess_users(c->params) &&
        crontab_classify_first_word(job->command) == CRONTAB_MAY_BE_USER)
        conversion_report(
            c, CRONTAB_WARNING, NULL,
            "'%.*s' is taken for a command, but may be a user: add --system for a file of "
            "/etc/cron.d, which would not run like this, or else --no-system",
            (int)strcspn(job->command, CRONTAB_BLANKS), job->command);
}

/* Writes the converted line of a job. FAILED/65 if the job cannot be converted: the caller then
 * copies the line unchanged. */
static enum outcome convert_job(struct conversion *c, const char *raw_line, struct error *why) {
    char name[CRONTAB_NAME_BYTES], once[JOB_WHEN_BYTES];
    struct crontab_job job;
    struct line_buffer buffer;

    if (crontab_job_read(raw_line + strspn(raw_line, CRONTAB_BLANKS), c->params->system, &job,
                         why) != DONE ||
        check_user_and_variables(c, &job, why) != DONE)
        return FAILED;
    /* Allocate the name even if the job is refused below, so that the numeric suffix of an
     * identical later job does not depend on the refusal. */
    crontab_name_make(&c->names, &job, name);
    if (c->directives & DIRECTIVE_MISSPELT)
        return error_set(why, FAILED, EXIT_DATA, "its mark is not known: correct that");
    if (crontab_format_once(&c->params->zone, &c->zones, job.when, once, why) != DONE ||
        conversion_open_buffer(&buffer, why) != DONE)
        return FAILED;
    crontab_line_write(buffer.to, raw_line, &job, c->params, conversion_choose_form(c, job.command),
                       once, name);
    if (conversion_flush_buffer(c, &buffer, why) != DONE)
        return FAILED;
    report_converted(c, &job, name, once);
    return DONE;
}

/* Warns if a directive contradicts a line whose call of vlock was written by hand. Directives have
 * no effect on such a line. */
static void warn_of_ignored_directives(struct conversion *c, const char *line) {
    if (c->directives & DIRECTIVE_EACH_HOST
            ? strstr(line, " --once") != NULL
            : c->directives & DIRECTIVE_OVERLAP && !strstr(line, " --overlap"))
        conversion_report(
            c, CRONTAB_WARNING, NULL,
            "its mark has no effect, because 'vlock crontab' has not written this line: edit "
            "the line itself");
}

/* If the job must not be converted, reports the reason and returns true. */
static bool report_if_job_not_to_convert(struct conversion *c, const char *line,
                                         const char *command) {
    const char *called =
        crontab_find_program_that_prevents_conversion(command, strrchr(c->params->vlock, '/') + 1);

    if (called && strcmp(called, "vlock") == 0) {
        conversion_report(c, CRONTAB_UNCHANGED, command, "it calls vlock already");
        warn_of_ignored_directives(c, line);
    } else if (c->directives & DIRECTIVE_EACH_HOST) {
        conversion_report(c, CRONTAB_UNCHANGED, command, "each host runs it, as its comment says");
    } else if (strncasecmp(line, "@reboot", strlen("@reboot")) == 0) {
        conversion_report(c, CRONTAB_UNCHANGED, command, "each host runs it at @reboot");
    } else if (called) {
        conversion_report(c, CRONTAB_UNCHANGED, command, "each host runs it, because it calls %s",
                          called);
    } else {
        return false;
    }
    return true;
}

enum outcome conversion_handle_new_job(struct conversion *c, const char *raw_line,
                                       struct error *why) {
    const char *line = raw_line + strspn(raw_line, CRONTAB_BLANKS),
               *words = crontab_skip_schedule(line);
    const char *command = c->params->system ? crontab_next_word(words) : words;

    if (c->params->undoes) {
        if (strstr(line, " --once"))
            conversion_report(c, CRONTAB_UNCHANGED, command, "'vlock crontab' has not written it");
    } else if (!report_if_job_not_to_convert(c, line, command)) {
        if (convert_job(c, raw_line, why) == DONE)
            return DONE;
        if (why->status != EXIT_DATA)
            return FAILED;
        conversion_report(c, CRONTAB_REFUSED, command, "%s", why->text);
    }
    return conversion_copy_line(c, raw_line);
}
