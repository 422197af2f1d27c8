/* ending.h - puts the ending of an acquisition into words, a status and a line of the log.
 *
 *     outcome = ending_explain(acq, ctx, acquisition_acquire(acq, why), why);
 *     ... further steps, which may fail ...
 *     status = ending_report(acq, ctx, outcome, why); */
#ifndef VLOCK_CLI_ACQUIRE_ENDING_H
#define VLOCK_CLI_ACQUIRE_ENDING_H

#include "cli/acquire/plan.h"

/* Completes `why` for the `outcome` of an acquisition. Returns that outcome, but FAILED in place of
 * SPENT and UNSURE. */
enum outcome ending_explain(const struct acquisition *acq, const struct context *ctx,
                            enum outcome outcome, struct error *why);

/* Prints the message of `why`, unless `outcome` is DONE, and returns the exit status. */
int ending_report(const struct acquisition *acq, const struct context *ctx, enum outcome outcome,
                  struct error *why);

/* Writes how it went into a line of the log (event_log.h) for one of the locks. */
void ending_log(const struct acquisition *acq, const struct lock *lock, struct log_entry *entry);

/* log_outcome(), or "already-done" or "superseded". */
const char *ending_outcome(const struct acquisition *acq, enum outcome outcome, int status);

/* Returns true if the store has declined the run because of a greater serial. */
bool ending_has_lower_serial(const struct acquisition *acq);

/* Warns that acquisition_drop_once_if_clock_ahead() has returned `ahead_ms`, which is not 0. */
void ending_warn_of_future_period(const struct acquisition *acq, const struct context *ctx,
                                  int64_t ahead_ms);

/* Warns if the line loses or doubles ticks. */
void ending_check_ticks(const struct acquisition *acq, const struct context *ctx,
                        enum outcome outcome);

#endif
