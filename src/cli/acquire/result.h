/* result.h - turns the result of an acquisition into a message, an exit status and an entry for
 * --log.
 *
 *     outcome = acquire_result_explain(acq, ctx, acquisition_acquire(acq, why), why);
 *     ... further steps, which may fail ...
 *     status = acquire_result_report(acq, ctx, outcome, why); */
#ifndef VLOCK_CLI_ACQUIRE_RESULT_H
#define VLOCK_CLI_ACQUIRE_RESULT_H

#include "cli/acquire/plan.h"

/* Writes or completes the message in `why` for the `outcome` of an acquisition. Returns `outcome`,
 * except that SPENT and UNSURE become FAILED. */
enum outcome acquire_result_explain(const struct acquisition *acq, const struct context *ctx,
                                    enum outcome outcome, struct error *why);

/* Prints the message of `why`, unless `outcome` is DONE, and returns the exit status. */
int acquire_result_report(const struct acquisition *acq, const struct context *ctx,
                          enum outcome outcome, struct error *why);

/* Fills in the --log entry (event_log.h) for `lock`, one of the acquisition's locks: the time
 * waited, the queue position, the holder that blocked us, and the serials. */
void acquire_result_fill_log(const struct acquisition *acq, const struct lock *lock,
                             struct log_entry *entry);

/* Returns the word that --log records as the outcome: "already-done", "superseded", "removed", or
 * the result of log_outcome(). */
const char *acquire_result_log_word(const struct acquisition *acq, enum outcome outcome,
                                    int status);

/* Returns true if the store has declined the run because another run has a greater --serial. */
bool acquire_result_has_lower_serial(const struct acquisition *acq);

/* Warns that --once is ignored because its period begins `ahead_ms` ahead of the store's clock.
 * `ahead_ms` is a nonzero result of acquisition_drop_once_if_clock_ahead(). */
void acquire_result_warn_clock_ahead(const struct acquisition *acq, const struct context *ctx,
                                     int64_t ahead_ms);

/* Warns if --once or --hold-for does not seem to match the job's schedule, so that scheduled runs
 * are skipped or run twice. */
void acquire_result_check_schedule(const struct acquisition *acq, const struct context *ctx,
                                   enum outcome outcome);

#endif
