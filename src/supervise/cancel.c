/* cancel.c - decides when to stop a step. The functions make no system call. */
#include "supervise/cancel.h"

#include "base/clock.h"

enum { REPEATED_SIGNAL_MS = 1000 }; /* for a process that was started after the first signal */

/* A step that has had its --kill-after since the last signal is not cleaning up any more. */
static unsigned recent_signals(const struct cancel *cancel, const struct run_options *options,
                               int64_t at_ms) {
    return at_ms - cancel->signalled_ms < options->kill_after_ms ? cancel->signals : 0;
}

void cancel_record_signal(struct cancel *cancel, const struct run_options *options, int signo,
                          int64_t now_ms) {
    cancel->signals =
        recent_signals(cancel, options, cancel->asked_ms ? cancel->asked_ms : now_ms) | 1U << signo;
    cancel->signalled_ms = now_ms;
}

struct stop_times cancel_when_to_stop(const struct cancel *cancel,
                                      const struct run_options *options, unsigned pending) {
    unsigned signals = recent_signals(cancel, options, cancel->asked_ms) | pending;
    int64_t span_ms = options->kill_after_ms, due_ms = clock_after(cancel->asked_ms, span_ms);

    if (options->signo == SIGKILL)
        return (struct stop_times){cancel->asked_ms, cancel->asked_ms};
    if (!signals)
        return (struct stop_times){cancel->asked_ms, due_ms};
    if (cancel_has_signal(signals, options->signo) && !cancel->has_missed_some)
        span_ms = clock_earlier(span_ms, REPEATED_SIGNAL_MS);
    else if (cancel_has_signal(signals, SIGTERM))
        span_ms -= span_ms / 10;
    return (struct stop_times){due_ms, clock_after(due_ms, span_ms)};
}
