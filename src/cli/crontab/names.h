/* names.h - the names of the jobs of one crontab.
 *
 * A name depends on the job's schedule, user and command, and on the equal jobs before it. Each
 * release must make the same names: hosts with two names for a job would both run it. */
#ifndef VLOCK_CLI_CRONTAB_NAMES_H
#define VLOCK_CLI_CRONTAB_NAMES_H

#include <stddef.h>
#include <stdint.h>

#include "cli/crontab/job.h"

enum { CRONTAB_NAME_BYTES = 80 };

/* The names PROGRAM-HASH, PROGRAM-HASH-2 and so on are in use, up to this number. */
struct crontab_stem {
    uint64_t key; /* text_hash() of PROGRAM-HASH */
    unsigned long number;
};

struct crontab_names {
    struct crontab_stem *stems; /* the caller's, with room for one for each call below */
    size_t count;
};

/* If `line` was converted earlier, keeps a new job from getting its name: the two would count as
 * one. */
void crontab_name_reserve(struct crontab_names *names, const char *line);

/* Writes the job's name as a word for the shell. */
void crontab_name_make(struct crontab_names *names, const struct crontab_job *job,
                       char name[CRONTAB_NAME_BYTES]);

#endif
