/* background.c - waits for the processes that the command has left running. */
#include "supervise/background.h"

#include <signal.h>
#include <unistd.h>

#include "base/clock.h"
#include "supervise/relay.h"

enum {
    /* Without a limit, a process that never ends would keep the lock for good, and under cron
     * nobody would notice that all later runs are skipped. */
    LIMIT_MS = 30000,
    TELL_AFTER_MS = 2000, /* when a terminal is told of the wait */
    /* The rest of the wait after Ctrl-C or a hang-up, in which we see what that has ended. */
    INTERRUPTED_MS = 250,
    POLL_MS = 50,          /* no signal announces that a process has become a daemon */
    DAEMONS_MS = 60000,    /* --wait-children warns after only daemons have remained this long */
    DAEMONS_POLL_MS = 2000 /* how often it checks whether only daemons remain */
};

/* Returns true if we wait even without --wait-children. An inner run leaves that to the outer. */
static bool waits_by_default(const struct supervised *s) {
    return supervised_is_responsible_for_lease(s) && !role_rows[s->role].leaves_background &&
           !s->options->leave_children && !s->options->stop_children && !s->leaves_work;
}

void background_begin_wait(struct supervised *s, bool may_have_any) {
    char names[NAMES_BYTES] = "";

    if (supervised_is_interrupted(s) ||
        !(s->options->wait_children || (may_have_any && waits_by_default(s))))
        return;
    /* If no signal killed the command, it took any SIGHUP or SIGQUIT as a request to reload. */
    if (s->end.status <= EXIT_SIGNAL_BASE)
        guard_clear_reload_signals(s->guard);
    else if (guard_received_termination_signal(s->guard, true))
        s->end.was_stopped = true;
    if (s->end.was_stopped)
        return;
    s->background.is_awaited = true;
    s->background.since_ms = clock_now_ms();
    s->background.until_ms = s->background.since_ms + LIMIT_MS;
    if (s->messages->verbose)
        tree_format_names(s->tree, names, sizeof names);
    if (*names)
        message_event(s->messages, "the command exited: waiting for %s", names);
}

/* A signal to the whole group is pending in the main process before we can reap a process that it
 * has ended. So a process that has failed for another reason, earlier, does not count. */
void background_check_reaped(struct supervised *s) {
    bool has_failed = s->child.has_failed_orphan || s->tree->has_failed_child;

    s->child.has_failed_orphan = s->tree->has_failed_child = false;
    if (has_failed && s->background.is_awaited && guard_received_termination_signal(s->guard, true))
        s->background.has_lost_work = true;
}

/* --wait-children: warns once if only daemons have remained for DAEMONS_MS. A daemon such as
 * gpg-agent would keep the lock for ever, and with -n every later run would be skipped. This must
 * poll, because no signal announces the exit of the last other process. */
static void warn_if_only_daemons_left(struct supervised *s) {
    pid_t session = guard_main_process_sid(s->guard);
    int64_t now_ms = clock_now_ms();
    char names[NAMES_BYTES];

    s->background.daemon_poll_at_ms = now_ms + DAEMONS_POLL_MS;
    tree_format_session_names(s->tree, session, names, sizeof names);
    if (*names || !s->background.daemons_ms)
        s->background.daemons_ms = *names ? 0 : now_ms;
    if (!s->background.daemons_ms || now_ms - s->background.daemons_ms < DAEMONS_MS)
        return;
    tree_format_daemon_names(s->tree, session, GUARD_NAME, names, sizeof names);
    if (!*names)
        return;
    s->background.daemon_poll_at_ms = CLOCK_NEVER;
    message_warning(
        s->messages,
        "for a minute --wait-children has waited only for %s, which may be a daemon that never "
        "ends: kill it to let this run finish, and start it before vlock next time",
        names);
}

/* Returns true while a process is left for which the limited wait keeps the lock. */
static bool is_job_still_working(struct supervised *s) {
    struct background *wait = &s->background;
    bool tells = !wait->has_told && clock_now_ms() - wait->since_ms >= TELL_AFTER_MS;
    char names[NAMES_BYTES];

    if (!supervised_is_responsible_for_lease(s)) /* the command has released the lock */
        return false;
    tree_format_session_names(s->tree, guard_main_process_sid(s->guard), names, sizeof names);
    if (!*names && !steps_any_running(supervised_scripts(s)))
        return false;
    if (tells && isatty(STDERR_FILENO))
        message_progress(s->messages, "the command exited: waiting up to %ds for %s",
                         LIMIT_MS / 1000, *names ? names : "a script under its lock");
    wait->has_told = wait->has_told || tells;
    return true;
}

/* After Ctrl-C or a hang-up, a process that handles the signal may take its time to give up. Only
 * its exit status shows that, so it keeps the usual limit. */
static bool is_time_up(struct supervised *s) {
    int64_t now_ms = clock_now_ms();

    return now_ms >= s->background.since_ms + LIMIT_MS ||
           (now_ms >= s->background.until_ms &&
            !relay_any_handles_group_signal(s, guard_received_termination_signal(s->guard, false)));
}

/* If the wait is over, this also checks the main process's pending signals: a signal to the whole
 * group may have killed the processes before the main process has read it. */
static struct wait_facts gather_facts(struct supervised *s, bool any_left) {
    struct wait_facts facts = {.is_unlimited = s->options->wait_children,
                               .has_failed = s->end.status != 0};

    facts.is_working = any_left && (facts.is_unlimited || is_job_still_working(s));
    facts.is_over = !facts.is_working || (!facts.is_unlimited && is_time_up(s));
    background_check_reaped(s); /* a look at the tree reaps, too */
    facts.has_lost_work = s->background.has_lost_work;
    facts.signo = guard_received_termination_signal(s->guard, facts.is_over);
    return facts;
}

/* Ends the wait. The run is no success if that is because of the signal `cut_by`. */
static void end_wait(struct supervised *s, int cut_by) {
    s->background.is_awaited = false;
    s->cut_by = cut_by;
    s->end.was_stopped = cut_by != 0;
}

void background_poll(struct supervised *s, bool any_left) {
    const struct wait_facts facts = gather_facts(s, any_left);
    struct background *wait = &s->background;

    s->orphaned = guard_is_orphan(s->guard);
    switch (s->orphaned ? WAIT_CANCELLED : verdict_decide_wait(&facts)) {
    case WAIT_GOES_ON:
        if (facts.is_unlimited && clock_now_ms() >= wait->daemon_poll_at_ms)
            warn_if_only_daemons_left(s);
        break;
    case WAIT_ENDS_SOON:
        wait->until_ms = clock_earlier(wait->until_ms, clock_now_ms() + INTERRUPTED_MS);
        break;
    case WAIT_CANCELLED:
        end_wait(s, s->orphaned ? SIGKILL : facts.signo);
        break;
    case WAIT_LOST_WORK:
        end_wait(s, facts.signo);
        wait->is_abandoned = facts.is_working;
        message_warning(s->messages,
                        "the command exited, but signal %d has ended one of its background "
                        "processes: the run does not count as a success",
                        facts.signo);
        break;
    case WAIT_ENDED:
        end_wait(s, 0);
        wait->is_abandoned = facts.is_working;
        break;
    case WAIT_STOPS_WORK:
        end_wait(s, 0);
        s->leaves_work = true;
        break;
    }
}

int64_t background_next_poll_ms(const struct supervised *s) {
    return s->options->wait_children ? s->background.daemon_poll_at_ms : clock_now_ms() + POLL_MS;
}

void background_warn_if_abandoned(struct supervised *s) {
    char names[NAMES_BYTES] = "";

    if (s->background.is_abandoned)
        tree_format_session_names(s->tree, guard_main_process_sid(s->guard), names, sizeof names);
    if (*names)
        message_warning(s->messages,
                        "the command exited but left %s running, which goes on without the lock: "
                        "add --wait-children to wait for it, or --leave-children not to wait",
                        names);
}
