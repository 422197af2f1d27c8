/* last_result.h - describes for people how the last run under a lock ended (struct last_result). As
 * with holder.h, the texts may contain control characters. */
#ifndef VLOCK_LOCK_LAST_RESULT_H
#define VLOCK_LOCK_LAST_RESULT_H

#include <stdbool.h>
#include <stddef.h>

#include "base/packed.h"
#include "store/store.h"

enum {
    LAST_RESULT_END_BYTES = RUN_OUTCOME_BYTES + 24,
    LAST_RESULT_STEP_BYTES = LAST_RESULT_END_BYTES + 24
};

/* Sets *end from a run's outcome and exit status, and classifies the run as succeeded, failed or
 * not begun. `outcome` is a word from log_outcome(). */
void last_result_set_end(struct run_end *end, const char *outcome, int status);

/* Sets *end for a release that records no run: the store keeps the lock's last result. */
void last_result_set_no_run(struct run_end *end);

/* Returns true if the run has ended by itself, with the status 0. */
bool last_result_is_success(const struct run_result *run);

/* Writes how the run has ended: "exit 3", "stopped, exit 124", "taken away". */
void last_result_format_end(char text[LAST_RESULT_END_BYTES], const struct run_result *run);

/* Returns the failed step of the last holder, or NULL. A `vlock run` has none, because its own
 * result counts. */
const struct failed_step *last_result_failed_step(const struct last_result *history);

/* Writes "step exit 2", after `how` the grant has ended, as in "released, step exit 2". `how` may
 * be empty. */
void last_result_format_step(char text[LAST_RESULT_STEP_BYTES], const char *how, int status);

/* Returns how the grant with the failed step has ended; empty if it has not. */
const char *last_result_end_after_step(const struct last_result *history);

/* Returns true if the store knows nothing of any run. */
bool last_result_is_empty(const struct last_result *history);

/* Returns until when --once skips the job's runs; 0: not known. This is the end of the last
 * success's period, or the due time if the job has since run on a more frequent schedule. */
int64_t last_result_skip_until_ms(const struct last_result *history);

/* Returns true if a run without --once has succeeded since the job became due. That run may have
 * been other work under the same lock, so the job is still due. */
bool last_result_is_due_despite_success(const struct last_result *history);

/* Returns true if the holder whose lease expired (history->died) seems to have taken the lock only
 * to keep a job from running, and not to run it. Such a holder may have let the lease expire on
 * purpose. */
bool last_result_is_expired_pause(const struct last_result *history);

/* Calls `line` for each fact, with a label of at most LAST_RESULT_LABEL_COLUMNS:
 *     last run      web2, 2026-03-04 02:00:01 (6h ago), took 41s, exit 3 (root: backup)
 *     skipped       12 times, last 2026-03-04 02:00:01
 * `held`: the lock has a holder now. `zone`: for a terminal, where each time has its zone. */
enum { LAST_RESULT_LABEL_COLUMNS = sizeof "last success" - 1 };
typedef void last_result_line_fn(void *arg, const char *label, const char *text);
void last_result_print(const struct last_result *history, bool held, bool zone,
                       last_result_line_fn *line, void *arg);

/* Returns the process name whose note is displayed with the result: the client that broke or
 * stopped the run if there is one, else the holder. It may be empty. */
const char *last_result_author(const struct run_result *run);

/* Returns a compact copy, which the caller frees; NULL if out of memory. */
struct packed *last_result_pack(const struct last_result *history);

/* Expands a copy from last_result_pack() into *out, and returns `out`. */
struct last_result *last_result_unpack(const struct packed *packed, struct last_result *out);

#endif
