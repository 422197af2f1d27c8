/* reason.h - the --note with which an operator gives the reason for a pause, resume, stop or break.
 */
#ifndef VLOCK_CLI_OPERATOR_REASON_H
#define VLOCK_CLI_OPERATOR_REASON_H

#include <string.h>

#include "cli/context/context.h"

/* Warns if --note is longer than `room` bytes and will be truncated. A note from the environment or
 * a configuration file gets no warning, because it applies to all commands, including cron jobs. */
static inline void reason_warn_if_truncated(const struct context *ctx, size_t room) {
    const char *note = ctx->options->value[OPT_NOTE];

    if (note && strlen(note) > room)
        message_warning(&ctx->messages,
                        "--note is cut, because it has %zu bytes and only %zu are kept: shorten "
                        "it, or put what matters first",
                        strlen(note), room);
}

#endif
