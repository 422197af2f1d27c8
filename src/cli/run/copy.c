/* copy.c - --keep-output in the main process: starts the copier, and waits for it at the end. */
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/run/run.h"
#include "proc/ancestors.h"

enum { STALL_AFTER_STOP_MS = 1000 };

/* Returns true if the run leaves its background processes to an outer run, which recognizes work by
 * its output. sudo and `su -` drop the outer run's variables. */
static bool leaves_work_to_outer_run(const struct run *run) {
    return run->options.leave_children &&
           (run->ctx.options->inherited.in_run || ancestors_has_between(1, GUARD_NAME));
}

void run_start_copier(struct run *run) {
    if (run->options.keeps_output && !run->ctx.connect.quorum && !run->options.overlap &&
        !run->ctx.options->value[OPT_OWNED] && !leaves_work_to_outer_run(run))
        copier_start(&run->copier, &run->ctx.found->title);
}

/* Returns how long to wait for a reader that takes nothing. Without a copier, the command itself
 * would wait for that reader, unless it was stopped. The exit of process 1 kills the copier, and so
 * loses the rest of the output. */
static int64_t stall_limit_ms(const struct guard_state *state) {
    bool has_ended_by_itself =
        state && !state->asked_to_end &&
        (state->crash_signo || (state->outcome && strcmp(state->outcome, "done") == 0));

    if (!has_ended_by_itself)
        return STALL_AFTER_STOP_MS;
    return getpid() == 1 ? CLOCK_NEVER : COPIER_STALL_MS;
}

static bool is_termination_signal(void *unused, const struct signalfd_siginfo *info) {
    (void)unused;
    return guard_is_termination_signal((int)info->ssi_signo);
}

void run_finish_copier(struct run *run, const struct guard_state *state) {
    const struct copier *copier = &run->copier;
    struct pollfd answer = {.events = POLLIN};
    struct loop *loop = &run->ctx.loop;
    int64_t latest_ms;

    if (!copier->pid)
        return;
    latest_ms = clock_after(clock_now_ms(), run->options.max_runtime_ms);
    answer.fd = copier_ask(copier, COPIER_END);
    loop_watch_outputs(loop, false);
    loop_catch_signals(loop, is_termination_signal, NULL, NULL);
    while (!copier_has_answered(copier, COPIER_END)) {
        int64_t ends_ms = clock_earlier(latest_ms, clock_after(copier_stalled_since_ms(copier),
                                                               stall_limit_ms(state)));

        if (clock_now_ms() >= ends_ms || loop_wait(loop, &answer, 1, ends_ms) == WAKE_STOP)
            return;
    }
    copier_reap(copier);
}
