/* step_request.c - stops the command of a step or inner run when the lock's owner asks for that. */
#include <signal.h>

#include "supervise/internal.h"
#include "supervise/step_stop.h"

bool step_request_must_poll(const struct supervised *s) {
    return (s->step.id || role_rows[s->role].registration != REGISTERS_NOWHERE) &&
           (s->lease != LEASE_LOST || s->stop.stage == STAGE_RUNNING) && !s->relay.is_for_release;
}

/* Returns which signal, if any, told the command to end before the release asked for that. HUP and
 * QUIT count only if they are recent, because they may have asked for a reload. */
static enum prior_signal find_prior_signal(const struct supervised *s) {
    unsigned pending, received = guard_termination_signals(s->guard, &pending);
    bool is_recent =
        s->relay.cancelled_ms && s->asked_ms - s->relay.cancelled_ms < s->options->kill_after_ms;

    if (guard_has_received(s->guard, s->options->signo))
        return PRIOR_OWN;
    return pending || received & (1U << SIGTERM | 1U << SIGINT) || is_recent ? PRIOR_OTHER
                                                                             : PRIOR_NONE;
}

/* A release waits for us, and we still renew the lease. Stops the command when that is due. */
static void stop_for_release(struct supervised *s) {
    struct step_stop stop;

    if (!s->asked_ms)
        s->asked_ms = clock_now_ms();
    s->lease = LEASE_KEPT;
    s->loss.is_taken = true; /* so that no --on-lost tolerates a loss during the wait */
    stop = step_stop_decide(s->options, find_prior_signal(s), step_count_outer_runs());
    if (clock_now_ms() < clock_after(s->asked_ms, stop.signal_after_ms))
        return;
    relay_record_ignored_signals(&s->relay);
    error_set(&s->loss.why, LOST, EXIT_NOT_OWNED, "its script is giving it up");
    loss_apply(s, s->messages,
               clock_earlier(clock_after(clock_now_ms(), stop.kill_after_ms),
                             clock_after(s->end_at_ms, s->options->kill_after_ms)),
               true);
    relay_begin_release(&s->relay);
}

/* Returns true if the lock is still held, even if we have left a request to stop to others. */
static bool still_holds_lock(const struct supervised *s) {
    return is_renewing_lease(s) ||
           (s->lease == LEASE_DEFERRED && role_rows[s->role].watches_lock && !*s->loss.why.text);
}

void step_request_stop_command_if_asked(struct supervised *s) {
    struct step_event polled = step_poll(&s->step, false);

    polled.is_asked |= s->asked_ms != 0; /* even if the asking process was killed since */
    if (!step_request_must_poll(s) || !loss_is_ours_to_apply(s, polled) ||
        !supervised_is_working(s))
        return;
    if (polled.is_asked && still_holds_lock(s) && s->stop.stage == STAGE_RUNNING) {
        stop_for_release(s);
        return;
    }
    if (polled.is_asked || !*s->loss.why.text) { /* otherwise, a deferred loss is due */
        error_set(&s->loss.why, LOST, EXIT_NOT_OWNED, "%s",
                  role_rows[s->role].registration == REGISTERS_ON_OUTER_RUN || !polled.is_asked
                      ? "released or lost: the caller that holds it has ended"
                      : "its script is giving it up");
        s->loss.is_taken = true;
    }
    loss_apply(s, s->messages, loss_kill_at_ms(s), false);
}
