/* non_jobs.c - records how the comments and variables of a crontab affect the jobs below them. */
#include <ctype.h>
#include <string.h>

#include "base/text.h"
#include "cli/crontab/conversion.h"
#include "cli/crontab/directives.h"

enum { VARIABLE_BYTES = 80 };

/* Parses `line` as NAME=VALUE, where both parts may be quoted. Returns false if it is not an
 * assignment. */
static bool parse_assignment(const char *line, char name[VARIABLE_BYTES], char *value,
                             size_t size) {
    size_t quoted = *line == '"' || *line == '\'';
    size_t length = strcspn(line + quoted, quoted ? "\"'" : "=" CRONTAB_BLANKS);
    const char *at = line + quoted + length;

    text_copy(name, VARIABLE_BYTES, line + quoted, length);
    at += quoted && *at;
    at += strspn(at, CRONTAB_BLANKS);
    if (*at != '=')
        return false;
    at += 1 + strspn(at + 1, "\"'" CRONTAB_BLANKS);
    text_copy(value, size, at, strcspn(at, "\"'" CRONTAB_BLANKS));
    return true;
}

/* Returns true if the shell at `path` would parse a converted line differently from sh. */
static bool is_incompatible_shell(const char *path) {
    static const char *const names[] = {"csh",  "bsd-csh", "nu",   "elvish", "xonsh",
                                        "node", "tcsh",    "fish", "rbash",  "pwsh",
                                        "perl", "php",     "ruby", "python"};
    const char *name = text_basename(path);

    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (text_begins(name, names[i]) && !isalpha((unsigned char)name[strlen(names[i])]))
            return true;
    return false;
}

void conversion_record_directives(struct conversion *c, unsigned directives) {
    c->directives |= directives;
    c->distant_directives &= ~directives;
    if (directives & (DIRECTIVE_MISSPELT | DIRECTIVE_UNKNOWN))
        conversion_report(
            c, directives & DIRECTIVE_MISSPELT ? CRONTAB_ERROR : CRONTAB_WARNING, NULL,
            "its comment begins with 'vlock:', but is no known mark: write '" CRONTAB_EACH_HOST
            "' or '" CRONTAB_OVERLAP "', or begin it with another word");
}

static void record_cron_tz(struct conversion *c, const char *line, const char *value) {
    const struct crontab_zone *zone = &c->params->zone;

    c->zones.cron_tz_line = *value ? c->line : 0;
    text_copy(c->zones.cron_tz, sizeof c->zones.cron_tz, value, strlen(value));
    if (strchr(line, '#'))
        conversion_report(
            c, CRONTAB_WARNING, NULL,
            "cronie takes its comment for a part of the zone, and may then use UTC: move the "
            "comment to a line of its own");
    if (*value && zone->name && !zone->follows && strcmp(value, zone->name) != 0)
        conversion_report(
            c, CRONTAB_WARNING, NULL,
            "its CRON_TZ is not the zone of --zone, which is right for Debian's cron and "
            "BusyBox's: for cronie, use --zone CRON_TZ,%s; for supercronic, name the zone of "
            "the last such line",
            zone->name);
}

static void record_variable(struct conversion *c, const char *line, const char *name,
                            const char *value) {
    const char *home = c->params->home;

    if (text_is_in_list(
            name, "HOME LOGNAME VLOCK_CONFIG VLOCK_PREFIX VLOCK_PROFILE VLOCK_URL XDG_CONFIG_HOME"))
        c->store_line = c->line;
    if (strcmp(name, "TZ") == 0)
        c->zones.tz_line = c->line;
    else if (strcmp(name, "CRON_TZ") == 0)
        record_cron_tz(c, line, value);
    else if (strcmp(name, "SHELL") == 0)
        c->shell_line = is_incompatible_shell(value) ? c->line : 0;
    else if (strcmp(name, "XDG_CONFIG_HOME") == 0 ||
             (strcmp(name, "HOME") == 0 && home && strcmp(value, home) != 0))
        c->home_line = c->line;
    else if (strcmp(name, "VLOCK_URL") == 0 && !strstr(c->params->store, " -u "))
        conversion_report(
            c, CRONTAB_WARNING, NULL,
            "its VLOCK_URL overrides the store of vlock.conf, except under BusyBox's cron: "
            "remove it");
    else if (text_is_in_list(name, "VLOCK_NAME VLOCK_TOKEN VLOCK_TOKEN_FILE VLOCK_TTL"))
        conversion_report(
            c, CRONTAB_WARNING, NULL,
            "its %s does not count for a converted job's own calls of vlock: if they need it, "
            "give them the value as an argument",
            name);
    else if (strcmp(name, "BASH_ENV") == 0)
        conversion_report(
            c, CRONTAB_WARNING, NULL,
            "bash will read BASH_ENV twice, and also where a job is skipped: see that the file "
            "prints nothing, and does not set SHELL");
}

bool crontab_is_job(const char *line) {
    char name[VARIABLE_BYTES], value[CRONTAB_LINE_MAX + 1];

    return *line && *line != '#' && !parse_assignment(line, name, value, sizeof value);
}

void conversion_record_non_job(struct conversion *c, const char *line) {
    char name[VARIABLE_BYTES], value[CRONTAB_LINE_MAX + 1];

    if (!*line) {
        c->distant_directives = c->directives;
    } else if (*line == '#' && crontab_is_commented_out_job(line)) {
        c->disabled_directives |= c->directives;
        c->directives = c->distant_directives = 0;
    } else if (*line == '#') {
        conversion_record_directives(c, crontab_parse_directive_comment(line));
    } else if (!c->params->undoes && parse_assignment(line, name, value, sizeof value)) {
        crontab_variables_add(&c->variables, line);
        record_variable(c, line, name, value);
    }
}
