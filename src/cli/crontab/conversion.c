/* conversion.c - the reports and the output of a conversion, and what new and converted jobs share.
 */
#include "cli/crontab/conversion.h"

#include <stdarg.h>
#include <string.h>

#include "cli/crontab/directives.h"

struct crontab_report *conversion_report(struct conversion *c, enum crontab_report_kind kind,
                                         const char *command, const char *format, ...) {
    va_list arguments;

    c->report->line = c->line;
    c->report->kind = kind;
    if (command)
        crontab_summarize_command(command, c->report->outline);
    va_start(arguments, format);
    vsnprintf(c->report->text, sizeof c->report->text, format, arguments);
    va_end(arguments);
    return c->report++;
}

enum outcome conversion_open_buffer(struct line_buffer *buffer, struct error *why) {
    memset(buffer->text, 0, sizeof buffer->text);
    buffer->to = fmemopen(buffer->text, sizeof buffer->text - 1, "w");
    return buffer->to ? DONE : error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
}

enum outcome conversion_flush_buffer(struct conversion *c, struct line_buffer *buffer,
                                     struct error *why) {
    if (fclose(buffer->to) != 0 || strlen(buffer->text) > CRONTAB_LINE_MAX)
        return crontab_error_too_long(why);
    fprintf(c->to, "%s\n", buffer->text);
    return DONE;
}

enum outcome conversion_copy_line(struct conversion *c, const char *raw_line) {
    fprintf(c->to, "%s\n", raw_line);
    return DONE;
}

bool conversion_must_guess_users(const struct crontab_params *params) {
    return !params->system && !params->no_system && !params->undoes;
}

bool conversion_has_lock_wrapper(const struct conversion *c, const char *command) {
    char expanded[CRONTAB_LINE_MAX + 1];

    crontab_variables_expand(&c->variables, command, expanded);
    return crontab_has_lock_wrapper(expanded);
}

enum crontab_form conversion_choose_form(const struct conversion *c, const char *command) {
    if (c->directives & DIRECTIVE_OVERLAP)
        return CRONTAB_FORM_OVERLAPS;
    if (conversion_has_lock_wrapper(c, command))
        return CRONTAB_FORM_STOPS;
    return crontab_is_framework_scheduler(command) ? CRONTAB_FORM_OVERLAPS : CRONTAB_FORM_LOCKS;
}

void conversion_warn_if_needed_on_every_host(struct conversion *c, const char *command) {
    char task[CRONTAB_TASK_BYTES];

    if (crontab_find_per_host_maintenance(command, task))
        conversion_report(
            c, CRONTAB_WARNING, NULL,
            "%s usually belongs to each host, but will run on one only: if each host needs it, "
            "write '" CRONTAB_EACH_HOST "' above the line, and convert again",
            task);
}
