/* edits.h - what a converted line does after a user has copied it, or has added to it.
 *
 *     SCHEDULE [USER] BEFORE VLOCK run OPTIONS --once WHEN NAME -c COMMAND BEHIND
 *
 * Cron's shell runs BEFORE and BEHIND on each host, because a skipped run exits with 0. */
#ifndef VLOCK_CLI_CRONTAB_EDITS_H
#define VLOCK_CLI_CRONTAB_EDITS_H

#include <stdbool.h>
#include <stdint.h>

struct crontab_edits {
    /* Hashes, to compare two lines. */
    uint64_t lock;       /* NAME, and the options that say where it is */
    uint64_t once;       /* WHEN */
    uint64_t work;       /* USER, BEFORE, COMMAND and BEHIND */
    bool is_conditional; /* BEFORE has a command, which may keep vlock from starting */
    bool runs_outside;   /* a host that skips the job runs a program, or empties a file */
};

/* Returns false if `raw_line` does not have the parts above. With `system`, it has a USER. */
bool crontab_edits_read(const char *raw_line, bool system, struct crontab_edits *edits);

#endif
