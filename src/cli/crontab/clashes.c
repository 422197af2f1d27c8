/* clashes.c - reports mistakes in lines that were edited by hand, and jobs whose locks clash. */
#include <string.h>

#include "base/text.h"
#include "cli/crontab/conversion.h"
#include "cli/crontab/directives.h"

/* Reports a problem if an earlier line uses the same lock as the current line, but for a different
 * job or --once. Returns false if the shared lock would keep one of the jobs from ever running. A
 * line with the same job and --once is only a retry, and is not reported. */
static bool validate_unique_lock_name(struct conversion *c) {
    const struct crontab_edits *own = &c->edits[c->line];
    unsigned found = 0;
    bool is_lost = false;

    for (unsigned line = 1; line < c->line && !is_lost; line++) {
        const struct crontab_edits *other = &c->edits[line];

        if (other->lock != own->lock || (other->once == own->once && other->work == own->work))
            continue;
        found = line;
        is_lost = other->once == own->once && line > c->store_line && !other->is_conditional &&
                  !own->is_conditional;
    }
    if (found)
        conversion_report(
            c, is_lost ? CRONTAB_ERROR : CRONTAB_WARNING, NULL,
            "its lock has the same name as that of line %u, so one of the two jobs %s skipped: "
            "give the newer line another name, before its -c",
            found, is_lost ? "is" : "may be");
    return !is_lost;
}

bool conversion_validate_edits(struct conversion *c, const char *raw_line) {
    if (c->params->undoes || c->directives & DIRECTIVE_EACH_HOST ||
        !crontab_line_seems_converted(raw_line) ||
        !crontab_edits_read(raw_line, c->params->system, &c->edits[c->line]))
        return true;
    if (c->edits[c->line].runs_outside)
        conversion_report(
            c, CRONTAB_WARNING, NULL,
            "a command or a '>' outside the quotes of -c acts on each host, also where the job "
            "is skipped: move it inside the quotes");
    return validate_unique_lock_name(c);
}

void conversion_report_lost_common_lock(struct conversion *c, const char *line) {
    const char *user = crontab_skip_schedule(line);
    char expanded[CRONTAB_LINE_MAX + 1];

    crontab_variables_expand(&c->variables, line, expanded);
    crontab_find_lock_files(expanded,
                            c->params->system ? text_hash(user, strcspn(user, CRONTAB_BLANKS)) : 0,
                            c->edits[c->line].lock_files);
    crontab_edits_find_locks(line, &c->edits[c->line]);
    for (unsigned other = 1; other < c->line; other++)
        if (crontab_edits_depend_on_same_file(&c->edits[c->line], &c->edits[other])) {
            conversion_report(
                c, CRONTAB_ERROR, NULL,
                "it shares the file of flock or a similar wrapper with line %u, so on two "
                "hosts the jobs can overlap: give both a common lock with -l, and put any "
                "sleep in front of vlock, as 'A daily and a weekly job on one disk' in "
                "docs/cron.md shows",
                other);
            return;
        }
}
