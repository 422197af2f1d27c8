/* plan.h - turns the options of acquire, run and pause into a plan (acquire/acquisition.h). */
#ifndef VLOCK_CLI_ACQUIRE_PLAN_H
#define VLOCK_CLI_ACQUIRE_PLAN_H

#include "acquire/acquisition.h"
#include "base/shelltext.h"
#include "cli/context/context.h"

/* Reads the options, and makes the token for plan->pid. The caller may then add to `terms` and
 * `job`. Returns FAILED/64 or 78 for a bad value, FAILED/71 if the kernel gives no random bits. */
enum outcome plan_read(struct plan *plan, struct context *ctx, struct error *why);

/* Once the store is open: completes the plan, and calls acquisition_bind(). */
enum outcome plan_bind(struct acquisition *acq, struct context *ctx, struct error *why);

/* Returns the first program of a run's command, for plan->program; empty if it has no name that may
 * be recorded (base/script.h). `name` is room for the result. */
const char *plan_program(const struct options *options, char name[SHELL_NAME_BYTES]);

/* Returns the time of -w, which plan_read() has checked. */
int64_t plan_wait_ms(const struct context *ctx);

/* Returns the messages for what concerns --once: with -l they name the operand, the job. */
struct messages plan_job_messages(const struct context *ctx);

/* Sleeps if the run has started just before its period. Returns DONE or STOPPED. */
enum outcome plan_sleep_until_period(const struct plan *plan, struct context *ctx,
                                     struct error *why);

#endif
