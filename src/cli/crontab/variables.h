/* variables.h - the variables that a crontab sets, for recognising what a command does. With
 * `LOCK=flock -n /tmp/l`, the command `$LOCK backup` calls flock. */
#ifndef VLOCK_CLI_CRONTAB_VARIABLES_H
#define VLOCK_CLI_CRONTAB_VARIABLES_H

#include "cli/crontab/job.h"

enum { CRONTAB_VARIABLES_MAX = 256 };

/* The last lines that have set a variable. Begin with all zero. */
struct crontab_variables {
    const char *lines[CRONTAB_VARIABLES_MAX];
    unsigned count;
};

/* Remembers `line`, which has the form NAME=VALUE and must outlive `variables`. */
void crontab_variables_add(struct crontab_variables *variables, const char *line);

/* Copies as much of `text` as fits, with each $NAME and ${NAME} replaced by its value. HOME and the
 * variables that the crontab does not set are written as $NAME. */
void crontab_variables_expand(const struct crontab_variables *variables, const char *text,
                              char out[CRONTAB_LINE_MAX + 1]);

#endif
