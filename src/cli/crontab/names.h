/* names.h - the lock names for the jobs of one crontab.
 *
 * A name depends on the job's schedule, user and command, and on the number of identical jobs above
 * it. Every release must generate the same names: two hosts with different names for one job would
 * both run it. */
#ifndef VLOCK_CLI_CRONTAB_NAMES_H
#define VLOCK_CLI_CRONTAB_NAMES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "cli/crontab/job.h"

enum { CRONTAB_NAME_BYTES = 80 };

/* A generated lock name consists of the job's program and a hash of the job, as in backup-3fa2c1.
 * Identical jobs get a suffix: backup-3fa2c1-2, backup-3fa2c1-3. This struct records the highest
 * suffix in use for one such base name. */
struct crontab_base_name {
    uint64_t key; /* text_hash() of the base name */
    unsigned long number;
};

struct crontab_names {
    /* The base names in use. The caller allocates this array, with room for one entry per call of
     * crontab_name_reserve() or crontab_name_make(). */
    struct crontab_base_name *stems;
    size_t count;
};

/* If `line` was converted earlier, reserves its lock name. A new job with the same name would be
 * treated as the same job. */
void crontab_name_reserve(struct crontab_names *names, const char *line);

/* Generates an unused lock name for `job`, and writes it to `name` as a shell word. */
void crontab_name_make(struct crontab_names *names, const struct crontab_job *job,
                       char name[CRONTAB_NAME_BYTES]);

/* An fnmatch(3) pattern that all generated names match. */
#define CRONTAB_NAME_PATTERN "*-[0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f]*"

/* Returns true if `name` has the form of a name that is generated for a job of `program`. */
bool crontab_name_is_of_program(const char *name, const char *program);

#endif
