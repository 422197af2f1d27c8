/* question.h - asks an operator to confirm what cannot be undone.
 *
 *     if (!question_is_possible(ctx))
 *         ... fail, and name --yes
 *     ... warn of what will happen
 *     outcome = question_ask(ctx, &interrupt, "break it?", "the lock was not broken", why); */
#ifndef VLOCK_CLI_OPERATOR_QUESTION_H
#define VLOCK_CLI_OPERATOR_QUESTION_H

#include <stdbool.h>

#include "cli/context/context.h"
#include "proc/interrupt.h"

/* Returns true if a person at a terminal can read the question and answer it. */
bool question_is_possible(const struct context *ctx);

/* Asks `question` on the terminal. Returns DONE for "y" or "yes". Any other answer gives HELD/75,
 * with the error message "not confirmed: " followed by `declined_message`. Returns STOPPED if a
 * signal arrives, and records the signal in *interrupt. */
enum outcome question_ask(struct context *ctx, struct interrupt *interrupt, const char *question,
                          const char *declined_message, struct error *why);

/* Closes the context, and returns the exit status. Prints `why` after a failure. If `outcome` is
 * STOPPED, prints nothing and returns the status for the signal in *interrupt; a SIGINT is raised
 * again. */
int end_interruptible_command(struct context *ctx, struct interrupt *interrupt,
                              enum outcome outcome, const struct error *why);

#endif
