/* delivery.c - the last stage of a run whose output passes through a copier: the wait until the
 * reader has all of it. A lock may exist to keep the output of parallel runs apart. Without a
 * copier, the command itself would still be writing, under a lease that is renewed. */
#include <signal.h>

#include "supervise/internal.h"

void delivery_begin(struct supervised *s) {
    s->awaits_delivery = s->copier && is_renewing_lease(s) && s->stop.stage != STAGE_STUCK &&
                         !verdict_is_interrupted(&s->facts, s->options);
    if (s->awaits_delivery)
        loop_stop_on_process_exit(s->loop, copier_ask(s->copier, COPIER_DELIVERY));
}

int64_t delivery_ends_at_ms(const struct supervised *s) {
    return clock_earlier(copier_stalled_since_ms(s->copier) + COPIER_STALL_MS, s->end_at_ms);
}

/* Returns true if SIGTERM or SIGINT has come since the command's end. Behind a slow reader, that
 * cancels the run, or the calling script would go on after Ctrl-C. SIGHUP may ask for a reload. */
static bool cancel_if_signalled(struct supervised *s) {
    unsigned signals = (unsigned)guard_state(s->guard)->asked_to_end & ~s->facts.received;
    int signo = signals & 1U << SIGINT ? SIGINT : signals & 1U << SIGTERM ? SIGTERM : 0;

    if (signo && copier_is_behind(s->copier)) {
        s->facts.cancel_signo = signo;
        supervised_reap(s); /* shares that result with the main process */
    }
    return signo != 0;
}

bool delivery_is_over(struct supervised *s) {
    if (!s->awaits_delivery)
        return true;
    if (is_renewing_lease(s) && !s->orphaned && !cancel_if_signalled(s) &&
        !copier_has_answered(s->copier, COPIER_DELIVERY) && clock_now_ms() < delivery_ends_at_ms(s))
        return false;
    s->awaits_delivery = false;
    loop_stop_on_process_exit(s->loop, -1);
    return true;
}
