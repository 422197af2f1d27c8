/* loss.c - follows the renewals of the lease (lock/lock.c makes them), and applies --on-lost. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include "base/duration.h"
#include "lock/holder.h"
#include "supervise/internal.h"

/* Shortens an inner run's --kill-after if it does not fit into the rest of the lease. If the lease
 * has ended already, the command still gets TERM and some time before SIGKILL. */
int64_t loss_kill_at_ms(const struct supervised *s) {
    const struct lock_fsm *fsm = &s->locks->members->lock.fsm;
    int64_t last_ms = lease_kill_at(&fsm->lease), now_ms = clock_now_ms();

    if (!role_rows[s->role].watches_lock || fsm->state != FSM_LOST)
        return now_plus_kill_after_ms(s);
    return clock_earlier(now_plus_kill_after_ms(s),
                         last_ms > now_ms ? last_ms : now_ms + lease_kill_after_ms(&fsm->lease));
}

bool loss_is_ours_to_apply(struct supervised *s, struct step_event event) {
    enum stopper stopper = role_who_stops(s->role, s->lease, event);

    if (stopper == STOPPER_RELEASED && s->lease != LEASE_RELEASED) {
        const struct roster inner = roster_of_own_run();

        /* The inner runs of our command must no longer leave a loss to us. */
        steps_request_stop_and_check_if_any_left(&inner);
        step_unregister(&s->step);
        s->lease = LEASE_RELEASED;
    } else if (stopper == STOPPER_OTHERS) {
        s->lease = LEASE_DEFERRED;
    }
    return stopper == STOPPER_SELF;
}

/* Starts the command of --on-lost=exec (the hook). It is not part of the supervised process tree.
 * The main process waits for it before exiting: see cleanup_await_hook(). */
static void start_on_lost_hook(struct supervised *s, const char *name, const struct error *lost) {
    char pid[24] = "", text[NAME_MAX_BYTES + sizeof ": " + sizeof lost->text];
    bool several = set_count_names(s->locks) > 1; /* VLOCK_NAME may be another lock */
    pid_t hook = -1;

    tree_remove_tag(s->tree);
    /* After a long wait, another process may have the pid. */
    if (!s->background.since_ms && !s->awaits_delivery)
        snprintf(pid, sizeof pid, "%ld", (long)s->child.pid);
    snprintf(text, sizeof text, "%s%s%s", several ? name : "", several ? ": " : "", lost->text);
    if (setenv("VLOCK_LOST", text, 1) == 0 && setenv("VLOCK_PID", pid, 1) == 0)
        hook = child_start_sibling(s->options->hook, s->found, &s->loop->saved_mask);
    if (hook < 0)
        message_warning(s->messages, "the --on-lost command could not be started: %s",
                        strerror(errno));
    else
        guard_state(s->guard)->hook_pid = hook;
    /* Under gVisor the hook becomes our own child instead of a sibling, so exclude it from the
     * tree. The main process inherits it when we exit. */
    if (hook > 0 && waitpid(hook, NULL, WNOHANG) == 0)
        tree_exclude_child(s->tree, hook);
}

void loss_apply(struct supervised *s, const struct messages *messages, int64_t kill_at_ms,
                bool is_orderly) {
    bool warn = tolerates_loss(s), first = s->lease != LEASE_LOST;
    bool is_new = first || (!warn && s->stop.stage == STAGE_RUNNING);
    struct error error;

    s->lease = LEASE_LOST;
    watchdog_update(s);
    if (s->awaits_delivery) { /* the job is over, so there is nothing to stop */
        error_set(&error, LOST, EXIT_NOT_OWNED, "%s: the command's output had not been read yet",
                  s->loss.why.text);
        message_error(messages, &error);
        if (s->options->on_lost == LOST_EXEC && first)
            start_on_lost_hook(s, messages->name, &s->loss.why);
        return;
    }
    /* There is no time to ask a daemon that uses our lock to stop by itself. */
    if (!warn && (s->child.ended ? steps_any_running(supervised_scripts(s)) : !is_orderly))
        background_interrupt(&s->background, ENDING_STOP, CLOCK_NEVER);
    else if (!warn && !is_orderly)
        background_interrupt(&s->background, ENDING_LATE_STOP, CLOCK_NEVER);
    if (!warn)
        stop_job(s, kill_at_ms); /* before the warning, which may take long */
    watchdog_update(s);
    if (!is_new && set_count_names(s->locks) == 1) /* report once for all slots of one lock */
        return;
    if (warn) {
        message_warning(messages, "%s: the command goes on without it", s->loss.why.text);
    } else {
        error_set(&error, LOST, EXIT_NOT_OWNED, "%s: %s", s->loss.why.text,
                  s->child.ended && first ? "stopping the processes that the command left"
                                          : "stopping the command");
        message_error(messages, &error);
    }
    if (s->options->on_lost == LOST_EXEC && first)
        start_on_lost_hook(s, messages->name, &s->loss.why);
}

static void report_renewal(const struct messages *messages, const struct lease *lease) {
    char left[DURATION_TEXT_BYTES];

    duration_format_rounded(left, lease->ends_ms - clock_now_ms());
    if (lease->ends_ms == CLOCK_NEVER)
        message_event(messages, "renewed");
    else
        message_event(messages, "renewed, %s left", left);
}

/* Saves the error of a failed renewal. Reports only the first of several failures in a row, and
 * only with -v, because nothing is lost yet. */
static void record_failed_renewal(struct supervised *s, const struct messages *messages,
                                  const struct lock_event *event) {
    if (!s->loss.unrenewed_lock) {
        message_event(messages, "the lease could not be renewed yet: %s", event->by.why.text);
        s->loss.unrenewed_lock = event->lock;
    }
    s->loss.renewal_error = event->by.why;
}

/* Handles the store's reply that we no longer hold the lock. A deliberate release is not a loss,
 * unless the lock was adopted from the caller. */
static void on_loss_reported_by_store(struct supervised *s, const struct messages *messages,
                                      const struct lock *lock, const struct answer *answer) {
    char holder[HOLDER_BYTES];
    const struct step_event event = step_poll(&s->step, true);

    if (answer->loss_reason == LOSS_REASON_RELEASED || event.own_release != OWN_RELEASE_NONE)
        step_publish_end(lock->name, GRANT_RELEASED);
    if (answer->loss_reason == LOSS_REASON_RELEASED &&
        !lock->adopted) { /* by the command, or another process */
        if (is_renewing_lease(s) && !set_has_state(s->locks, MEMBER_HELD))
            s->lease = LEASE_RELEASED;
        return;
    }
    s->loss.is_taken = s->loss.is_taken || lock_was_taken_away(lock, answer, clock_now_ms());
    holder_describe_loss(holder, sizeof holder, answer, lock_has_expired(lock, clock_now_ms()));
    /* The store tells only the process that acquired a lock whether it was released on purpose. */
    error_set(&s->loss.why, LOST, EXIT_NOT_OWNED, "%s%s",
              lock->adopted && !answer->grant.stopping ? "released or lost: " : "", holder);
    if (loss_is_ours_to_apply(s, event))
        loss_apply(s, messages, loss_kill_at_ms(s), answer->grant.stopping);
    /* This lets a second `vlock script` line go on, so the script must have its signal first. */
    step_publish_end(lock->name, GRANT_LOST);
}

/* Handles a lease that could not be renewed in time. `last_error` is why the last renewal failed,
 * or empty. */
static void on_renewal_timeout(struct supervised *s, const struct messages *messages,
                               const struct lock *lock, const struct error *last_error) {
    step_publish_end(lock->name, GRANT_LOST);
    if (!*last_error->text && s->loss.unrenewed_lock)
        last_error = &s->loss.renewal_error;
    error_set(&s->loss.why, LOST, EXIT_NOT_OWNED, "the lease was not renewed in time");
    if (*last_error->text)
        error_set(&s->loss.why, LOST, EXIT_NOT_OWNED, "the lease could not be renewed: %s",
                  last_error->text);
    if (loss_is_ours_to_apply(s, step_poll(&s->step, true)))
        loss_apply(s, messages, lease_kill_at(&lock->fsm.lease), false);
}

void loss_on_lock_event(struct supervised *s, const struct lock_event *event) {
    const struct lock *lock = event->lock;
    struct messages messages = *s->messages;

    set_on_event(s->locks, event);
    messages.name = lock->name;
    if (lock == s->loss.unrenewed_lock && event->type == LOCK_RENEWED)
        s->loss.unrenewed_lock = NULL;
    if (event->type == LOCK_RENEWED)
        report_renewal(&messages, &lock->fsm.lease);
    if (event->type == LOCK_NOT_RENEWED)
        record_failed_renewal(s, &messages, event);
    if (event->type != LOCK_LOST)
        return;
    if (event->by.type == STORE_ANSWERED && event->by.outcome == LOST)
        on_loss_reported_by_store(s, &messages, lock, &event->by.answer);
    else
        on_renewal_timeout(s, &messages, lock, &event->by.why);
}
