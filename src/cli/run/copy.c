/* copy.c - --keep-output in the main process: starts the copier, and waits for it at the end. */
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/run/run.h"
#include "proc/ancestors.h"

enum {
    AFTER_STOP_MS = 1000,
    GRACE_MS = 5000, /* half of the time that Docker and supervisord allow between TERM and KILL */
    RECHECK_MS = 10
};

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

/* How long the main process waits: for a reader that takes nothing, and in all. */
struct patience {
    int64_t stall_ms, total_ms;
};

/* Without a copier, the command itself would wait for its reader, unless it was cut short. The exit
 * of process 1 kills the copier, and so loses the rest of the output. */
static struct patience choose_patience(const struct run *run, const struct guard_state *state,
                                       int status) {
    bool is_cancelled = state->asked_to_end & (1 << SIGTERM | 1 << SIGINT);
    bool is_done = state->crash_signo || (state->outcome && strcmp(state->outcome, "done") == 0);
    bool is_cut_short = !is_done && (status == EXIT_TIMED_OUT || status == EXIT_NOT_OWNED ||
                                     status > EXIT_SIGNAL_BASE);

    if (getpid() == 1)
        return (struct patience){is_cut_short ? GRACE_MS : CLOCK_NEVER, CLOCK_NEVER};
    if (is_cut_short)
        return (struct patience){CLOCK_NEVER, AFTER_STOP_MS};
    return (struct patience){COPIER_STALL_MS,
                             is_cancelled ? GRACE_MS : run->options.max_runtime_ms};
}

/* A loop_on_signal that stores SIGTERM or SIGINT in the int `arg`. */
static bool note_cancel(void *arg, const struct signalfd_siginfo *info) {
    int *cancel = arg, signo = (int)info->ssi_signo;

    if ((signo == SIGTERM || signo == SIGINT) && guard_is_termination_signal(signo))
        *cancel = signo;
    return *cancel != 0;
}

int run_finish_copier(struct run *run, const struct guard_state *state, int status) {
    const struct copier *copier = &run->copier;
    struct pollfd answer = {.events = POLLIN};
    struct loop *loop = &run->ctx.loop;
    struct patience patience;
    int64_t latest_ms;
    int signo = 0;

    if (!copier->pid)
        return 0;
    patience = choose_patience(run, state, status);
    latest_ms = clock_after(clock_now_ms(), patience.total_ms);
    answer.fd = copier_ask(copier, COPIER_END);
    loop_watch_outputs(loop, false);
    loop_catch_signals(loop, note_cancel, &signo, NULL);
    while (!copier_has_answered(copier, COPIER_END)) {
        int64_t ends_ms = clock_earlier(latest_ms, clock_after(copier_stalled_since_ms(copier),
                                                               patience.stall_ms));

        if (signo && copier_is_behind(copier))
            return signo;
        if (clock_now_ms() >= ends_ms)
            return 0;
        loop_wait(loop, &answer, 1, signo ? clock_now_ms() + RECHECK_MS : ends_ms);
    }
    copier_reap(copier);
    return 0;
}
