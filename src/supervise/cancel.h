/* cancel.h - when to stop a step whose script gives up its lock.
 *
 * A closed terminal, timeout(1) and some CI services cancel a script with one signal to its process
 * group. The step begins to clean up, and the script's keeper or trap then asks it to stop
 * (inherit/steps.h). A second signal would cut the clean-up short, so the step first gets its
 * --kill-after undisturbed. The time until --signal counts from the first request to stop:
 *
 *     the step's process group has just had       --signal after    SIGKILL this much later
 *     no termination signal                       no delay          --kill-after
 *     any, but --signal is KILL                   no delay          no delay
 *     --signal, and so have all its processes     --kill-after      at most 1 s
 *     SIGTERM                                     --kill-after      90 % of --kill-after
 *     only others, such as SIGHUP                 --kill-after      --kill-after
 *
 * A service manager follows its SIGTERM with SIGKILL, usually after 10 s, and the script's trap
 * must have released the lock by then. That is why less time is left after a SIGTERM.
 *
 * A process in a group of its own, as under timeout(1), has missed the signal, unless its parent
 * has passed it on. vlock cannot know that, so it waits, and then allows time for --signal. */
#ifndef VLOCK_SUPERVISE_CANCEL_H
#define VLOCK_SUPERVISE_CANCEL_H

#include <signal.h>

#include "supervise/run_options.h"

/* Times are CLOCK_BOOTTIME ms. A mask has bit N for the termination signal N. */
struct cancel {
    unsigned signals;     /* the recent signals to the command's whole process group */
    int64_t signalled_ms; /* when the last of them came */
    int64_t asked_ms;     /* when the step was first asked to stop; 0: not yet */
    bool has_missed_some; /* a process of the command is in another group */
};

struct stop_times {
    int64_t signal_at_ms, kill_at_ms;
};

static inline bool cancel_has_signal(unsigned mask, int signo) {
    return signo <= SIGTERM && mask >> signo & 1;
}

/* Records that the whole process group got the termination signal `signo`. */
void cancel_record_signal(struct cancel *cancel, const struct run_options *options, int signo,
                          int64_t now_ms);

/* Decides by the table above, for a step that was asked to stop and still holds its lock. `pending`
 * are the signals that vlock has not handled yet, which may have gone to the group. */
struct stop_times cancel_when_to_stop(const struct cancel *cancel,
                                      const struct run_options *options, unsigned pending);

#endif
