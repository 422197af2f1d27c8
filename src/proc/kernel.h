/* kernel.h - finds out, before a lock is asked for, whether the kernel does what vlock relies on.
 *
 * Most code does not look at the result of a call that cannot fail on Linux, such as kill(2) of a
 * child. But a filter of system calls or an emulator may refuse any call. Then vlock would hang, or
 * release a lock while its command runs, and at that point nothing could be done about it. So each
 * such call is tried once beforehand, with arguments that have no effect. A trial takes a fraction
 * of a microsecond. tests/run/kernel.bats refuses every call in turn. */
#ifndef VLOCK_PROC_KERNEL_H
#define VLOCK_PROC_KERNEL_H

#include <stdbool.h>

#include "base/outcome.h"

enum kernel_need {
    KERNEL_FOR_LOCKS, /* the calls needed to request a lock and wait for it */
    KERNEL_FOR_RUN    /* the calls for locks, and also those to supervise a command */
};

/* Fails with exit status 71, with the name of the call, if the kernel refuses one that is
 * needed. */
enum outcome kernel_check(enum kernel_need need, struct error *why);

/* Sets `why` to say that the kernel has just refused `call` with errno, and returns FAILED with
 * exit status 71. */
enum outcome kernel_refusal_error(const char *call, struct error *why);

/* Returns true if the kernel is gVisor's imitation of Linux. */
bool kernel_is_gvisor(void);

#endif
