/* step_stop.c - decides when to signal and kill a step whose script gives up the lock. */
#include "supervise/step_stop.h"

#include <signal.h>

#include "base/clock.h"
#include "inherit/steps.h"

enum { OUTER_FIRST_MS = 3 * STEP_POLL_MS };

struct step_stop step_stop_decide(const struct run_options *options, enum prior_signal prior,
                                  unsigned depth) {
    int64_t span_ms = options->kill_after_ms;

    if (options->signo == SIGKILL)
        return (struct step_stop){0, 0};
    if (prior == PRIOR_NONE)
        return (struct step_stop){(int64_t)depth * OUTER_FIRST_MS,
                                  options->has_kill_after ? span_ms : CLOCK_NEVER};
    if (options->has_kill_after)
        return (struct step_stop){span_ms, span_ms / 2};
    if (options->has_signal && prior == PRIOR_OTHER)
        return (struct step_stop){span_ms, CLOCK_NEVER};
    return (struct step_stop){CLOCK_NEVER, CLOCK_NEVER};
}
