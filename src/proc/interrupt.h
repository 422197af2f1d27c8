/* interrupt.h - ends a wait early when a signal arrives, or when the reader of an output has gone.
 *
 * The handler only records the signal and stops the wait. The subcommand cleans up in its normal
 * flow, and then gets its exit status from interrupt_status(). */
#ifndef VLOCK_PROC_INTERRUPT_H
#define VLOCK_PROC_INTERRUPT_H

#include <stdbool.h>
#include <sys/signalfd.h>

#include "base/loop.h"

struct interrupt {
    int signo; /* the signal that ended the wait, or 0 if no signal did */
};

/* Signal callback for the event loop of a process that waits and runs no command yet. `arg` is a
 * struct interrupt. */
bool interrupt_on_signal(void *arg, const struct signalfd_siginfo *info);

/* Returns the exit status for an interrupted wait: 128 plus the number of the signal, which is
 * SIGPIPE if the reader of the output has gone. */
int interrupt_status(const struct interrupt *interrupt, const struct loop *loop);

#endif
