/* survey.h - what `list` and `history` share: a scan of all locks (lock_scan.h) that shows its
 * progress, ends at a signal, and says which part of the store it could not read. */
#ifndef VLOCK_CLI_OPERATOR_SURVEY_H
#define VLOCK_CLI_OPERATOR_SURVEY_H

#include "base/terminal.h"
#include "cli/context/context.h"
#include "cli/view/lock_scan.h"
#include "proc/interrupt.h"

struct survey {
    struct context ctx;
    struct lock_scan scan; /* the caller sets `pattern`, and what is to be read */
    struct interrupt interrupt;
    struct live_line line;
    enum outcome outcome; /* of the scan */
    unsigned hidden;      /* number of other users' locks that we may not read */
    unsigned partial;     /* number of locks that could be read only in part; the caller counts */
    int status;           /* exit status of the last failure, such as a damaged lock */
};

/* Scans the open store of `ctx`. Returns what lock_scan_run() does. The survey is the `arg` of the
 * scan's callbacks. */
enum outcome survey_run(struct survey *s, struct error *why);

/* Returns true if the scan has read all locks. */
bool survey_is_complete(const struct survey *s);

/* Prints an error, and makes its status that of the command. */
void survey_fail(struct survey *s, const struct error *why);

/* Warns of each quorum member that did not answer, cannot read a lock, or has a foreign client's
 * key. */
void survey_warn_of_members(struct survey *s);

/* Warns of the members, and of the locks that could not be read. Does not change the exit status,
 * because the rest is still useful. */
void survey_warn_of_unread_locks(struct survey *s);

/* Reports the files and servers whose locks are not even known by name, as errors. */
void survey_report_gaps(struct survey *s);

/* Frees the scan, ends the command as context_end() does, and returns the exit status. */
int survey_end(struct survey *s, enum outcome outcome, const struct error *why);

#endif
