/* marks.h - the comments with which a user tells the conversion how to treat a job. */
#ifndef VLOCK_CLI_CRONTAB_MARKS_H
#define VLOCK_CLI_CRONTAB_MARKS_H

#include <stdbool.h>

#define CRONTAB_EACH_HOST "# vlock: each host"
#define CRONTAB_OVERLAP   "# vlock: overlap"

enum crontab_directive {
    DIRECTIVE_EACH_HOST = 1,
    DIRECTIVE_OVERLAP = 2,
    DIRECTIVE_MISSPELT = 4, /* it is nearly one of these */
    DIRECTIVE_UNKNOWN = 8   /* it begins with "vlock:", and is none of the others */
};

/* Returns the mark that `comment` is, from its '#' on; or 0. Case and blanks do not count, and a
 * reason may follow. */
unsigned crontab_parse_directive(const char *comment);

/* Returns the marks at the end of a job's line, as bits. */
unsigned crontab_find_directives(const char *line);

/* Returns true if `comment` is a job that is commented out. The marks above it are its own. */
bool crontab_is_disabled_job(const char *comment);

#endif
