/* plan.h - turns the options of acquire, run and pause into a plan (acquire/acquisition.h). */
#ifndef VLOCK_CLI_ACQUIRE_PLAN_H
#define VLOCK_CLI_ACQUIRE_PLAN_H

#include "acquire/acquisition.h"
#include "base/shelltext.h"
#include "cli/context/context.h"

/* Fills in *plan from the options, and puts the token for plan->pid into ctx->token. The caller may
 * then adjust plan->terms and plan->job. Returns FAILED/64 or 78 for a bad value, and FAILED/71 if
 * the kernel provides no random bytes. */
enum outcome plan_read(struct plan *plan, struct context *ctx, struct error *why);

/* Copies the store, the event loop and other handles from `ctx` into the plan, and calls
 * acquisition_init_locks(). The store must be open. */
enum outcome plan_init_locks(struct acquisition *acq, struct context *ctx, struct error *why);

/* Returns the name of the first program in a run's command, for plan->program. The result is empty
 * if no name is safe to record (base/progname.h). `name` is a buffer for the result. */
const char *plan_program_name(const struct options *options, char name[SHELL_NAME_BYTES]);

/* Returns how long to wait for the lock (-w), or 0 for -n. plan_read() has already validated the
 * value. */
int64_t plan_wait_ms(const struct context *ctx);

/* Returns a copy of ctx->messages for messages about --once. With -l, the copy names the job's own
 * lock (the NAME operand) instead of the current lock. */
struct messages plan_job_messages(const struct context *ctx);

/* If the run has started just before its --once period, sleeps until the period begins. Returns
 * DONE, or STOPPED after a signal. */
enum outcome plan_sleep_until_once_period_begins(const struct plan *plan, struct context *ctx,
                                                 struct error *why);

#endif
