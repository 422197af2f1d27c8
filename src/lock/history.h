/* history.h - how the last run under a lock has ended (struct history), in words for people. As
 * with holder.h, the texts may contain control characters. */
#ifndef VLOCK_LOCK_HISTORY_H
#define VLOCK_LOCK_HISTORY_H

#include <stdbool.h>
#include <stddef.h>

#include "base/packed.h"
#include "store/store.h"

enum { HISTORY_END_BYTES = RUN_OUTCOME_BYTES + 24 };

/* Notes in *end how a run has ended, and what that means. `outcome` is a word of the log. */
void history_run_end(struct run_end *end, const char *outcome, int status);

/* Sets *end for a release that records no run: the store keeps the lock's last result. */
void history_keep_last_result(struct run_end *end);

/* Returns true if the run has ended by itself, with the status 0. */
bool history_is_success(const struct run_result *run);

/* Writes how the run has ended: "exit 3", "stopped, exit 124", "taken away". */
void history_end(char text[HISTORY_END_BYTES], const struct run_result *run);

/* Returns true if the store knows nothing of any run. */
bool history_is_empty(const struct history *history);

/* Returns until when --once skips the runs of the job; 0: not known. That is earlier than the last
 * success says if the job has ticked more often since. */
int64_t history_until_ms(const struct history *history);

/* Returns true if a run without --once has succeeded since the job is due. That may be other work
 * under the same lock, so the job is still due. */
bool history_has_uncounted(const struct history *history);

/* Returns true if the holder whose lease has ended (`died`) seems to have paused a job, rather than
 * to be a run of it. It need not have died. */
bool history_has_expired_pause(const struct history *history);

/* Calls `line` for each fact, with a label of at most HISTORY_LABEL_COLUMNS:
 *     last run      web2, 2026-03-04 02:00:01 (6h ago), took 41s, exit 3 (root: backup)
 *     skipped       12 times, last 2026-03-04 02:00:01
 * `held`: the lock has a holder now. `zone`: for a terminal, where each time has its zone. */
enum { HISTORY_LABEL_COLUMNS = sizeof "last success" - 1 };
typedef void history_line(void *arg, const char *label, const char *text);
void history_tell(const struct history *history, bool held, bool zone, history_line *line,
                  void *arg);

/* Returns the name whose note belongs to the result: that of who has taken the lock away, else
 * that of the holder. It may be empty. */
const char *history_author(const struct run_result *run);

/* Returns a small copy, which the caller frees; NULL without memory. */
struct packed *history_copy(const struct history *history);

/* Writes the history that was copied to *out, and returns `out`. */
struct history *history_restore(const struct packed *packed, struct history *out);

#endif
