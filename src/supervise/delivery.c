/* delivery.c - the last stage of a run whose output passes through a copier: the wait until the
 * reader has all of it. A lock may exist to keep the output of parallel runs apart. Without a
 * copier, the command itself would still be writing, under a lease that is renewed. So a signal,
 * --max-runtime and a lost lock have the same result here as for a command that is still running.
 */
#include "supervise/internal.h"

void delivery_begin(struct supervised *s) {
    s->awaits_delivery = s->copier && is_renewing_lease(s) && s->stop.stage != STAGE_STUCK &&
                         !verdict_is_interrupted(&s->facts, s->options) &&
                         clock_now_ms() < s->end_at_ms;
    if (s->awaits_delivery)
        loop_stop_on_process_exit(s->loop, copier_ask(s->copier, COPIER_DELIVERY));
}

int64_t delivery_ends_at_ms(const struct supervised *s) {
    return clock_earlier(copier_stalled_since_ms(s->copier) + COPIER_STALL_MS, s->end_at_ms);
}

/* Returns a termination signal that has come since the command's end, or 0. */
static int new_signal(const struct supervised *s) {
    unsigned signals = (unsigned)guard_state(s->guard)->asked_to_end & ~s->facts.received;

    return signals ? __builtin_ctz(signals) : 0;
}

/* A reader that keeps up only costs a moment, in which the run keeps the result of its command. */
static bool interrupt_if_due(struct supervised *s) {
    int signo = new_signal(s);

    if (!signo && clock_now_ms() < s->end_at_ms)
        return false;
    if (!copier_is_behind(s->copier))
        return true;
    s->facts.cancel_signo = signo;
    s->facts.timed_out = !signo;
    if (!signo)
        stop_report_timeout(s);
    s->facts.stopped_wait = true;
    supervised_reap(s); /* shares that result with the main process */
    return true;
}

bool delivery_is_over(struct supervised *s) {
    if (!s->awaits_delivery)
        return true;
    if (is_renewing_lease(s) && !s->orphaned && !interrupt_if_due(s) &&
        !copier_has_answered(s->copier, COPIER_DELIVERY) && clock_now_ms() < delivery_ends_at_ms(s))
        return false;
    s->awaits_delivery = false;
    loop_stop_on_process_exit(s->loop, -1);
    return true;
}
