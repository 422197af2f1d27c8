/* step_stop.h - when to signal and kill a step whose script gives up the lock (inherit/steps.h).
 *
 * The release waits for the step, which still renews the lease, so nothing is urgent. But a closed
 * terminal, timeout(1), a CI service or the script's own kill may have told the step to end
 * already, and a second signal would cut its clean-up short. Times count from the first request:
 *
 *     the step                        gets --signal         and SIGKILL this much later
 *     has had no such signal          at once               --kill-after, if that is on its line
 *     has, and has --kill-after       after --kill-after    half of --kill-after
 *     has had another signal than     after the default     never
 *       the --signal on its line        of --kill-after
 *     has had any other               never                 never
 *
 * A step inside another run waits a moment longer for each run around it. If a script with two
 * keepers ends, both of its nested steps are asked to stop, and the outer one signals every process
 * below it. The inner one has then had its signal, and sends no second one.
 *
 * A service manager usually kills the script 10 s after its cancel. With half of the time,
 * `--kill-after 5s` lets the script's trap release the lock before that. `--signal KILL` is never
 * delayed. The function makes no system call. */
#ifndef VLOCK_SUPERVISE_STEP_STOP_H
#define VLOCK_SUPERVISE_STEP_STOP_H

#include "supervise/run_options.h"

enum prior_signal {
    PRIOR_NONE,
    PRIOR_OTHER, /* a cancel has reached the step, with another signal than its --signal */
    PRIOR_OWN    /* its --signal has reached it */
};

/* Both are durations, or CLOCK_NEVER. */
struct step_stop {
    int64_t signal_after_ms; /* from the request to --signal */
    int64_t kill_after_ms;   /* from --signal to SIGKILL */
};

/* `depth` is the number of runs around the step. */
struct step_stop step_stop_decide(const struct run_options *options, enum prior_signal prior,
                                  unsigned depth);

#endif
