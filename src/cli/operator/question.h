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

/* Returns DONE for y and yes. Any other answer is HELD/75, with `otherwise` in the message.
 * STOPPED: a signal has come, which *interrupt tells. */
enum outcome question_ask(struct context *ctx, struct interrupt *interrupt, const char *question,
                          const char *otherwise, struct error *why);

/* Does what context_end() does. After STOPPED the process dies of the signal instead. */
int question_end_command(struct context *ctx, struct interrupt *interrupt, enum outcome outcome,
                         const struct error *why);

#endif
