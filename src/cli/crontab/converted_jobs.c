/* converted_jobs.c - updates or restores a job that was converted earlier. */
#include <string.h>

#include "cli/crontab/conversion.h"
#include "cli/crontab/directives.h"
#include "cli/crontab/users.h"

static enum outcome restore_original_line(struct conversion *c, const char *raw_line,
                                          const struct crontab_line *line) {
    if (!line->tail) {
        conversion_report(c, CRONTAB_ERROR, NULL,
                          "it has been edited, so its original is not known: restore it by hand");
        return conversion_copy_line(c, raw_line);
    }
    if (crontab_line_compare_schedules(raw_line, line) != CRONTAB_SAME_TICKS) {
        conversion_report(
            c, CRONTAB_ERROR, NULL,
            "its time fields differ from its --once '%s', so without vlock each try would run "
            "the job: write the same schedule in both places",
            line->once);
        return conversion_copy_line(c, raw_line);
    }
    crontab_line_write_original(c->to, raw_line, line);
    putc('\n', c->to);
    conversion_report(c, CRONTAB_RESTORED, line->command, "each host runs it again")
        ->stops_passing_store = !line->hides_store;
    return DONE;
}

/* Writes the new value for the line's --once into `once`. A zone already in the value is replaced
 * only if --zone gives one. */
static void compute_new_once_option(struct conversion *c, const struct crontab_line *line,
                                    char once[CRONTAB_LINE_MAX + 1]) {
    const char *schedule = crontab_line_once_schedule(line);
    bool has_zone = strchr(line->once, '=') != NULL;
    struct error why;

    if (crontab_format_once(&c->params->zone, &c->zones, schedule, once, &why) != DONE) {
        if (!has_zone || c->params->zone.name)
            conversion_report(c, CRONTAB_WARNING, NULL, "%s", why.text);
    } else if (strchr(once, '=')) {
        return;
    }
    memcpy(once, line->once, sizeof line->once);
}

/* Returns true if an update of the line must leave the value of --once unchanged. There are two
 * cases. First, the value is a period such as `day`, which cannot have a time zone. Second, the
 * value has a time zone, and its schedule differs from the line's cron fields. The cron fields then
 * only say when to retry, so the user may have chosen a different time zone on purpose. */
static bool must_keep_once_option(const char *raw_line, const struct crontab_line *line) {
    return !strpbrk(line->once, "@" CRONTAB_BLANKS) ||
           (strchr(line->once, '=') &&
            crontab_line_compare_schedules(raw_line, line) != CRONTAB_SAME_TICKS);
}

static const char *describe_update(const struct crontab_line *line, enum crontab_form form) {
    if (form == line->form)
        return line->hides_store ? "it has a new zone" : "it no longer inherits the line's store";
    if (form == CRONTAB_FORM_STOPS)
        return "it stops with its lock now";
    return form == CRONTAB_FORM_OVERLAPS ? "its runs may overlap now" : "'vlock stop' ends it now";
}

/* Writes a line that was converted earlier, with the options and the zone that a new conversion
 * would give it. FAILED/65 if that is impossible: the caller then copies the line unchanged. */
static enum outcome update_converted_line(struct conversion *c, const char *raw_line,
                                          const struct crontab_line *line, struct error *why) {
    /* A user may have chosen --overlap or `--on-lost stop` by hand. */
    bool keeps_form = line->form == CRONTAB_FORM_OVERLAPS ||
                      (line->form == CRONTAB_FORM_STOPS && !(c->directives & DIRECTIVE_OVERLAP));
    enum crontab_form form = keeps_form ? line->form : conversion_choose_form(c, line->command);
    char once[CRONTAB_LINE_MAX + 1];
    struct crontab_report *made;
    struct line_buffer buffer;

    if (must_keep_once_option(raw_line, line))
        memcpy(once, line->once, sizeof once);
    else
        compute_new_once_option(c, line, once);
    if (form == line->form && line->hides_store && strcmp(once, line->once) == 0) {
        made = conversion_report(c, CRONTAB_UNCHANGED, line->command, "it is converted already%s",
                                 form == CRONTAB_FORM_OVERLAPS ? ", with --overlap" : "");
        conversion_copy_line(c, raw_line);
    } else {
        if (conversion_open_buffer(&buffer, why) != DONE)
            return FAILED;
        crontab_line_rewrite(buffer.to, raw_line, line, form, once);
        if (conversion_flush_buffer(c, &buffer, why) != DONE)
            return FAILED;
        made =
            conversion_report(c, CRONTAB_UPDATED, line->command, "%s", describe_update(line, form));
        made->stops_passing_store = !line->hides_store;
        if (line->form == CRONTAB_FORM_OLD)
            conversion_warn_if_needed_on_every_host(c, line->command);
    }
    if (line->form == CRONTAB_FORM_OLD && conversion_must_guess_users(c->params) &&
        crontab_classify_first_word(line->command) != CRONTAB_IS_COMMAND)
        conversion_report(
            c, CRONTAB_WARNING, NULL,
            "its command seems to begin with a user: use --undo, and convert the result with "
            "--system; or else add --no-system");
    made->lacks_zone = !strchr(once, '=') && !must_keep_once_option(raw_line, line);
    made->has_other_store = !crontab_line_has_store_options(line, c->params->store);
    return DONE;
}

static bool has_unescaped_percent(const char *raw_line) {
    for (const char *at = raw_line; *at; at += 1 + (*at == '\\' && at[1]))
        if (*at == '%')
            return true;
    return false;
}

static void report_if_flock_can_overlap(struct conversion *c, const struct crontab_line *line) {
    if (line->form == CRONTAB_FORM_LOCKS && conversion_has_lock_wrapper(c, line->once_at))
        conversion_report(
            c, CRONTAB_ERROR, NULL,
            "it has been edited, so after an outage its job can still overlap itself, which "
            "its flock or similar wrapper forbids: write --on-lost stop as its only --on-lost");
}

/* Reports what an update would have changed in a line that has been edited too much for one. */
static void report_missing_updates(struct conversion *c, const struct crontab_line *line) {
    if (!line->hides_store)
        conversion_report(
            c, CRONTAB_WARNING, NULL,
            "it has been edited, so its job still inherits the line's store and prefix: add "
            "--hide-store after 'run', which moves the job's own locks back");
    report_if_flock_can_overlap(c, line);
}

enum outcome conversion_handle_converted_job(struct conversion *c, const char *raw_line,
                                             const struct crontab_line *line, bool is_edited,
                                             struct error *why) {
    enum crontab_timing timing = crontab_line_compare_schedules(raw_line, line);

    if (timing == CRONTAB_OTHER_TICKS) {
        conversion_report(
            c, CRONTAB_ERROR, NULL,
            "its time fields differ from its --once '%s', so it may miss runs: write the same "
            "schedule in both places",
            line->once);
        return conversion_copy_line(c, raw_line);
    }
    if (!c->params->undoes &&
        (c->distant_directives & DIRECTIVE_EACH_HOST ||
         (c->distant_directives & DIRECTIVE_OVERLAP && line->form != CRONTAB_FORM_OVERLAPS)))
        conversion_report(
            c, CRONTAB_WARNING, NULL,
            "a mark above an empty line counts for it: if that mark is left from a deleted job, "
            "remove it from the input, and convert that again");
    if (c->params->undoes || c->directives & DIRECTIVE_EACH_HOST)
        return restore_original_line(c, raw_line, line);
    if (timing == CRONTAB_MAY_BE_RETRIES)
        conversion_report(
            c, CRONTAB_WARNING, NULL,
            "its time fields differ from its --once '%s', so they only say when to try: if the job "
            "should run each time, write the same schedule in both places",
            line->once);
    if (c->directives & DIRECTIVE_MISSPELT)
        return conversion_copy_line(c, raw_line);
    if (is_edited) {
        report_missing_updates(c, line);
        return conversion_handle_new_job(c, raw_line, why);
    }
    if (!line->tail) /* its command is not known, as with a redirection after the quotes */
        report_if_flock_can_overlap(c, line);
    if (has_unescaped_percent(line->command)) {
        conversion_report(c, CRONTAB_ERROR, NULL,
                          "its command has a %% without a backslash, where most crons end the "
                          "line: " CRONTAB_USE_SCRIPT);
        return conversion_copy_line(c, raw_line);
    }
    if (update_converted_line(c, raw_line, line, why) == DONE)
        return DONE;
    if (why->status != EXIT_DATA)
        return FAILED;
    conversion_report(c, CRONTAB_ERROR, NULL, "it is not brought up to date, because %s",
                      why->text);
    return conversion_copy_line(c, raw_line);
}
