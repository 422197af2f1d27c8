/* internal.h - what the files that implement supervise.h share. Each calls only those below it.
 *
 *   supervise.c      the loop, signals, and the stop of what the command has left
 *   step_request.c   the stop of a step whose script gives up the lock
 *   delivery.c       the wait for the command's output
 *   loss.c           the lease: renewals, and what a lost lock means for the command
 *   stop.c           the tree: --signal and SIGKILL, and the watchdog's deadline for them
 *   reap.c           the command's end, and which processes are left */
#ifndef VLOCK_SUPERVISE_INTERNAL_H
#define VLOCK_SUPERVISE_INTERNAL_H

#include "base/clock.h"
#include "supervise/supervise.h"

/* Returns the lease that ends first, which determines all deadlines. */
static inline const struct lease *earliest_lease(const struct supervised *s) {
    return &set_first_lock_to_expire(s->locks)->fsm.lease;
}

static inline bool is_renewing_lease(const struct supervised *s) {
    return s->lease == LEASE_KEPT;
}

static inline bool is_responsible_for_lease(const struct supervised *s) {
    return s->lease == LEASE_KEPT || s->lease == LEASE_LOST;
}

/* Returns true if --on-lost lets the command keep running after the lock is lost. */
static inline bool tolerates_loss(const struct supervised *s) {
    return s->options->on_lost == LOST_WARN ||
           (s->options->on_lost == LOST_STOP_IF_TAKEN && !s->loss.is_taken);
}

static inline int64_t now_plus_kill_after_ms(const struct supervised *s) {
    return clock_after(clock_now_ms(), s->options->kill_after_ms);
}

/* Returns true while we wait for the command, or for the processes that it has left. */
static inline bool supervised_is_working(const struct supervised *s) {
    return !s->child.ended || s->background.is_awaited;
}

/* ---- reap.c ---- */

/* Reaps all dead children, and handles the command's end. Returns false if no child is left. */
bool supervised_reap(struct supervised *s);

/* Returns true if any selected process (background.h) is left. */
bool supervised_has_processes(struct supervised *s);

/* Returns the roster on which the nested scripts that use our lock register (steps.h). */
const struct roster *supervised_scripts(struct supervised *s);

/* ---- loss.c ---- */

void loss_on_lock_event(struct supervised *s, const struct lock_event *event);

/* Updates the lease's state for `event`, and returns true if this run must apply its --on-lost. */
bool loss_is_ours_to_apply(struct supervised *s, struct step_event event);

/* Handles a lock that is lost or about to expire: stops the command unless --on-lost lets it run
 * on, reports the loss, and starts the hook. `messages` has the name of that lock. `is_orderly`:
 * the next holder waits for us, as after `vlock stop` or for a release. */
void loss_apply(struct supervised *s, const struct messages *messages, int64_t kill_at_ms,
                bool is_orderly);

/* Returns when to kill a command that is stopped now for its lock. */
int64_t loss_kill_at_ms(const struct supervised *s);

/* ---- stop.c ---- */

/* Sets the deadline at which the main process kills a stopped or stuck guard. */
void watchdog_update(const struct supervised *s);

/* Sends --signal to the selected processes, and schedules SIGKILL for `kill_at_ms`. If they are
 * being stopped already, this can only bring the SIGKILL forward. */
void stop_tree(struct supervised *s, int64_t kill_at_ms);

/* Like stop_tree(), but first selects what `vlock stop` or --max-runtime concerns. */
void stop_job(struct supervised *s, int64_t kill_at_ms);

/* Names the processes that stop_job() has ended with the command, and that may be daemons. */
void stop_warn_of_ended_daemons(const struct supervised *s);

/* Ends STAGE_STOPPING, so that the rest gets a stop of its own. A lost lock keeps its deadline. */
void stop_end(struct supervised *s);

/* Sends SIGKILL if that is due. */
void stop_advance(struct supervised *s);

/* Returns when stop_advance() must be called next. */
int64_t stop_next_action_at_ms(const struct supervised *s);

/* Kills all processes because the main process was killed. Also prints the warning, as no other
 * process is left to do so. */
void stop_for_dead_main_process(struct supervised *s);

/* Returns true if the lock is kept for a process that cannot be killed. */
bool stop_keeps_lock_while_stuck(const struct supervised *s);

/* Returns true if the lock is instead released WAIT_LIMIT_MS after --max-runtime. */
bool stop_releases_lock_while_stuck(const struct supervised *s);

/* ---- delivery.c ---- */

/* Begins the wait, if a job has ended by itself and its output passes through a copier. */
void delivery_begin(struct supervised *s);

/* Returns true, and ends the wait, if the output is delivered, the reader has stalled,
 * --max-runtime has expired, the lock is gone, or vlock has got SIGTERM or SIGINT. */
bool delivery_is_over(struct supervised *s);

/* Returns when delivery_is_over() must be called again, at the latest. */
int64_t delivery_ends_at_ms(const struct supervised *s);

/* ---- step_request.c ---- */

/* Returns true while another process can ask us to stop, or our outer run can end (steps.h). */
bool step_request_must_poll(const struct supervised *s);

/* Handles a request to stop from the script or run whose lock we use, and the end of that run. */
void step_request_stop_command_if_asked(struct supervised *s);

#endif
