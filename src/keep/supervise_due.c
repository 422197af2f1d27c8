/* supervise_due.c - when FRONT must kill GUARD, and when killing is given up: functions of the
 * lease, the stage and the time. When CMD must be stopped: lease_stop_at() in lock/lease.c, and
 * for --max-runtime end_at_ms in supervise.c. */
#include "base/clock.h"
#include "keep/supervise_internal.h"

int supervised_status(const struct supervised *s) {
    if (s->lease == LEASE_LOST)
        return EXIT_NOT_OWNED;
    if (s->timed_out)
        return EXIT_TIMED_OUT;
    return s->child.ended ? child_exit_status(&s->child) : EXIT_SYSTEM;
}

enum {
    OVERDUE_MS = 100,  /* if SIGKILL is later than this, GUARD is stuck */
    AT_WORK_MS = 1000, /* if GUARD is late already: the time to stop the command */
};

bool supervised_keeps(const struct supervised *s) {
    return s->lease == LEASE_KEPT;
}

/* Returns true if the lease has not expired yet: it is renewed, or a renewal has failed. */
static bool lease_runs(const struct supervised *s, int64_t now_ms) {
    return (supervised_keeps(s) || (s->lease == LEASE_LOST && !s->not_ours)) &&
           now_ms < lease_overdue_at(&s->lock->life.lease);
}

int64_t supervised_overdue_at(const struct supervised *s, int64_t now_ms) {
    bool warn = s->options->on_lost == LOST_WARN, lost = s->lease == LEASE_LOST;
    int64_t overdue_ms = lease_overdue_at(&s->lock->life.lease), due_ms = CLOCK_NEVER;

    if (warn && s->stage != STAGE_KILLING)
        return CLOCK_NEVER;
    if ((supervised_keeps(s) && s->stage != STAGE_KILLING) || (lease_runs(s, now_ms) && !warn))
        due_ms = overdue_ms;
    switch (s->stage) {
    case STAGE_RUNNING: /* if the lease has expired, GUARD is about to stop the command */
        return lost && !lease_runs(s, now_ms) ? clock_after(now_ms, AT_WORK_MS) : due_ms;
    case STAGE_STOPPING:
        if (lost)
            due_ms =
                clock_earlier(due_ms, clock_after(s->kill_at_ms > now_ms ? s->kill_at_ms : now_ms,
                                                  OVERDUE_MS));
        return due_ms;
    case STAGE_KILLING:
        due_ms = clock_earlier(due_ms, clock_after(now_ms, 2 * KILLED_WITHIN_MS));
        return due_ms > now_ms + OVERDUE_MS ? due_ms : now_ms + OVERDUE_MS;
    case STAGE_KILLED:
    case STAGE_STUCK:
        break;
    }
    return due_ms;
}

/* If the lease cannot be renewed, killing must end before it does: otherwise FRONT would take this
 * process for stuck. */
int64_t supervised_give_up_at(const struct supervised *s) {
    int64_t kill_at_ms = lease_kill_at(&s->lock->life.lease);
    int64_t overdue_at_ms = lease_overdue_at(&s->lock->life.lease);

    if (!lease_runs(s, clock_now_ms()) || kill_at_ms == CLOCK_NEVER)
        return s->give_up_at_ms;
    return clock_earlier(s->give_up_at_ms, kill_at_ms + (overdue_at_ms - kill_at_ms) / 2);
}
