/* directives.h - directives: comments with which a user controls how a job is converted.
 * vlock-crontab(1) and the messages call them marks. */
#ifndef VLOCK_CLI_CRONTAB_DIRECTIVES_H
#define VLOCK_CLI_CRONTAB_DIRECTIVES_H

#include <stdbool.h>

#define CRONTAB_EACH_HOST "# vlock: each host"
#define CRONTAB_OVERLAP   "# vlock: overlap"

enum crontab_directive {
    DIRECTIVE_EACH_HOST = 1,
    DIRECTIVE_OVERLAP = 2,
    DIRECTIVE_MISSPELT = 4, /* the comment is close to one of the two directives above */
    DIRECTIVE_UNKNOWN = 8   /* the comment begins with "vlock:", but resembles no directive */
};

/* Checks whether `comment`, which starts at its '#', is an instruction to vlock such as "# vlock:
 * overlap". Returns its DIRECTIVE_* value, or 0 for an ordinary comment. Case and blanks are
 * ignored, and an explanation may follow the instruction. */
unsigned crontab_parse_directive_comment(const char *comment);

/* Returns the DIRECTIVE_* bits of all trailing comments on a job's line. */
unsigned crontab_find_directives(const char *line);

/* Returns true if `comment` is a commented-out job. Directives above it belong to that job, and not
 * to the next active one. */
bool crontab_is_commented_out_job(const char *comment);

#endif
