/* edits.h - analyses a converted line that a user may have copied or extended by hand.
 *
 *     SCHEDULE [USER] BEFORE VLOCK run OPTIONS --once WHEN NAME -c COMMAND AFTER
 *
 * Cron's shell runs BEFORE and AFTER on every host, because a skipped run exits with 0. */
#ifndef VLOCK_CLI_CRONTAB_EDITS_H
#define VLOCK_CLI_CRONTAB_EDITS_H

#include <stdbool.h>
#include <stdint.h>

#include "cli/crontab/command.h"

enum { CRONTAB_LOCKS_MAX = 8 };

struct crontab_edits {
    /* Hashes, to compare two lines. */
    uint64_t lock;       /* NAME, and the options that select its store and prefix */
    uint64_t once;       /* the value of --once */
    uint64_t work;       /* the user, the command, and the text around the vlock call */
    bool is_conditional; /* a command precedes vlock, and may keep it from starting */
    /* True if a part of the line outside the vlock call runs a program or truncates a file. That
     * happens even on a host that skips the job. */
    bool runs_outside;
    bool is_converted;
    /* The locks of the line's first `vlock run`, also of a hand-written one. */
    uint64_t name, further_locks[CRONTAB_LOCKS_MAX + 1]; /* NAME; those of -l, then 0 */
    uint64_t lock_files[CRONTAB_LOCK_FILES_MAX + 1];     /* of crontab_find_lock_files(), then 0 */
};

/* Fills *edits from `raw_line`. Returns false if the line does not have the format above. With
 * `system`, the line has a USER field. */
bool crontab_edits_read(const char *raw_line, bool system, struct crontab_edits *edits);

/* Fills in `name` and `further_locks` from the line of any job. */
void crontab_edits_find_locks(const char *line, struct crontab_edits *edits);

/* Returns true if only a lock file keeps two jobs apart, and one of them may run on any host. */
bool crontab_edits_depend_on_same_file(const struct crontab_edits *a,
                                       const struct crontab_edits *b);

#endif
