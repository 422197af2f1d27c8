/* reap.c - reaps the guard's children, records how the command has ended, and says what is left. */
#include <signal.h>

#include "supervise/internal.h"

struct verdict supervised_verdict(const struct supervised *s) {
    struct run_facts facts = s->facts;

    facts.is_lost = s->lease == LEASE_LOST;
    return verdict_decide(&facts, s->options);
}

static void read_command_end(struct supervised *s) {
    int signo = child_end_signal(&s->child);
    bool is_from_us = signo == SIGKILL ? s->stop.stage >= STAGE_KILLING
                                       : s->stop.signalled_ms && signo == s->options->signo;

    s->facts.has_ended = true;
    s->facts.status = child_exit_status(&s->child);
    s->facts.died_of = signo;
    s->facts.stopped_command = s->stop.stage != STAGE_RUNNING;
    s->crash_signo = is_from_us ? 0 : signo;
    relay_read_signals(&s->relay, &s->facts);
    if (s->facts.status || !s->facts.received)
        return;
    if (s->facts.unrelayed && !s->relay.has_targets) { /* we must know who has sent it */
        guard_await_signals(s->guard);
        relay_forward_signals(&s->relay);
    }
    guard_forget_own_signals(s->guard);
    relay_read_signals(&s->relay, &s->facts);
    /* Under a caller's lock we record no result, so only our status can report the cancel. */
    if (s->role != ROLE_OWNER && s->facts.received)
        s->facts.cancel_signo = guard_received_termination_signal(s->guard, true);
}

/* Returns true if a cancel or a crash has ended the command, whatever its status is. */
static bool was_command_interrupted(const struct supervised *s) {
    return s->relay.fatal_signo || verdict_is_interrupted(&s->facts, s->options) ||
           (s->facts.died_of && !s->options->leave_children) ||
           verdict_may_have_exited_on_hup_or_quit(&s->facts);
}

static void on_command_exit(struct supervised *s, bool has_children) {
    read_command_end(s);
    if (s->stop.stage > STAGE_STOPPING || !(has_children || tree_uses_tag(s->tree)))
        return;
    if (s->stop.stage == STAGE_RUNNING) {
        relay_find_fatal_signal(&s->relay);
        if (was_command_interrupted(s))
            background_interrupt(&s->background, ENDING_CANCEL,
                                 relay_cancel_came_ms(&s->relay, &s->facts));
    }
    background_begin_wait(&s->background);
    if (s->relay.has_targets)
        relay_begin_targets(&s->relay);
}

/* If the command was stopped or continued, does the same to the main process, so that the user's
 * shell sees it. */
bool supervised_reap(struct supervised *s) {
    int stopped = s->child.stopped;
    bool ended = s->child.ended, has_children = child_reap_and_check_if_any_left(&s->child);

    if (s->child.stopped != stopped)
        guard_stop_or_continue_main_process(s->guard, s->child.pid, s->child.stopped);
    if (s->child.ended && !ended)
        on_command_exit(s, has_children);
    if (!supervised_is_working(s)) { /* the main process needs the status if the guard is killed */
        struct verdict verdict = supervised_verdict(s);

        guard_state(s->guard)->outcome = verdict.outcome;
        guard_state(s->guard)->status = verdict.status;
        guard_state(s->guard)->status_known = true;
    }
    return has_children;
}

bool supervised_has_processes(struct supervised *s) {
    bool has_children = supervised_reap(s);

    if (has_children && !background_spares_any(&s->background))
        return true;
    return (has_children || tree_uses_tag(s->tree)) && tree_any_alive(s->tree);
}

const struct roster *supervised_scripts(struct supervised *s) {
    if (!s->has_scripts_open)
        s->scripts = roster_of_own_run();
    s->has_scripts_open = true;
    return &s->scripts;
}
