/* step_stop_test.c - the signals of a step that a release waits for, with each choice of options
 * and each earlier signal. */
#include "supervise/step_stop.h"

#include <signal.h>

#include "base/clock.h"
#include "check.h"
#include "inherit/steps.h"

enum { SPAN_MS = 5000 };

static bool decides(struct run_options options, enum prior_signal prior, int64_t signal_after_ms,
                    int64_t kill_after_ms) {
    struct step_stop stop;

    options.kill_after_ms = SPAN_MS;
    stop = step_stop_decide(&options, prior, 0);
    return stop.signal_after_ms == signal_after_ms && stop.kill_after_ms == kill_after_ms;
}

int main(void) {
    const struct run_options plain = {.signo = SIGTERM};
    const struct run_options chosen = {.signo = SIGINT, .has_signal = true};
    const struct run_options kills = {.signo = SIGKILL, .has_signal = true};
    const struct run_options limited[] = {{.signo = SIGTERM, .has_kill_after = true},
                                          {.signo = SIGINT,
                                           .has_signal = true,
                                           .has_kill_after = true}};

    check(decides(plain, PRIOR_NONE, 0, CLOCK_NEVER) && decides(chosen, PRIOR_NONE, 0, CLOCK_NEVER),
          "a step gets its signal at once, and no KILL");
    check(decides(plain, PRIOR_OWN, CLOCK_NEVER, CLOCK_NEVER) &&
              decides(plain, PRIOR_OTHER, CLOCK_NEVER, CLOCK_NEVER),
          "a cancelled step gets no further signal");
    check(decides(chosen, PRIOR_OTHER, SPAN_MS, CLOCK_NEVER),
          "a --signal on the line comes some time after another signal");
    check(decides(chosen, PRIOR_OWN, CLOCK_NEVER, CLOCK_NEVER), "but it is not repeated");
    for (int i = 0; i < 2; i++) {
        check(decides(limited[i], PRIOR_NONE, 0, SPAN_MS), "--kill-after brings KILL");
        check(decides(limited[i], PRIOR_OWN, SPAN_MS, SPAN_MS / 2) &&
                  decides(limited[i], PRIOR_OTHER, SPAN_MS, SPAN_MS / 2),
              "after a cancel, it brings the signal, and KILL after half as long again");
    }
    check(decides(kills, PRIOR_NONE, 0, 0) && decides(kills, PRIOR_OTHER, 0, 0),
          "--signal KILL is never delayed");
    for (unsigned depth = 1; depth < 4; depth++)
        check(step_stop_decide(&plain, PRIOR_NONE, depth).signal_after_ms >
                  step_stop_decide(&plain, PRIOR_NONE, depth - 1).signal_after_ms + STEP_POLL_MS,
              "a nested step signals after the step around it has polled");
    return check_done();
}
