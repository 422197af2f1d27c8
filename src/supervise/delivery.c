/* delivery.c - the last stage of a run whose output passes through a copier: the wait until the
 * reader has all of it. A lock may exist to keep the output of parallel runs apart. Without a
 * copier, the command itself would still be writing, under a lease that is renewed. */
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

/* A signal that the command has outlived was a request to reload. */
static bool is_cancelled(const struct supervised *s) {
    return s->orphaned || (unsigned)guard_state(s->guard)->asked_to_end & ~s->facts.received;
}

bool delivery_is_over(struct supervised *s) {
    if (!s->awaits_delivery)
        return true;
    if (is_renewing_lease(s) && !is_cancelled(s) && clock_now_ms() < delivery_ends_at_ms(s) &&
        !copier_has_answered(s->copier, COPIER_DELIVERY))
        return false;
    s->awaits_delivery = false;
    loop_stop_on_process_exit(s->loop, -1);
    return true;
}
