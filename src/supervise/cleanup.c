/* cleanup.c - kills the command and releases the lock after the guard was killed, and waits for the
 * --on-lost command. */
#include "supervise/cleanup.h"

#include <stdio.h>
#include <string.h>
#include <sys/wait.h>

#include "base/clock.h"
#include "base/duration.h"
#include "base/exits.h"
#include "lock/last_result.h"
#include "lock/lock_poll.h"
#include "supervise/success.h"
#include "supervise/verdict.h"

void cleanup_warn_not_released(const struct messages *of_run, const struct lock *lock,
                               const char *reason) {
    struct messages named = *of_run, *messages = &named;
    const struct lease *lease = &lock->fsm.lease;
    int64_t now_ms = clock_now_ms();
    const char *then = lock->job && lock->job->unless
                           ? ", and may then be paused (--pause-unless-done): see 'vlock status'"
                           : "";
    char left[DURATION_TEXT_BYTES];

    named.name = lock->name;
    if (lock->ttl_ms == TTL_NONE) {
        message_warning(messages, "%s: the lock never expires: use vlock break", reason);
        return;
    }
    if (lease->ends_ms == CLOCK_NEVER) { /* the lease lasts for as long as this process lives */
        duration_format_rounded(left, lock->ttl_ms);
        message_warning(messages, "%s: the lock lapses within %s%s", reason, left, then);
        return;
    }
    duration_format_rounded(left, lease->ends_ms > now_ms ? lease->ends_ms - now_ms : 0);
    message_warning(messages, "%s: the lock lapses in %s%s", reason, left, then);
}

void cleanup_warn_not_withdrawn(const struct messages *of_run, const struct lock *lock,
                                const struct error *why) {
    struct messages named = *of_run;

    named.name = lock->name;
    message_warning(
        &named,
        "the request for the lock could not be withdrawn: %s: if it was acquired after all, %s",
        why->text,
        lock->ttl_ms == TTL_NONE ? "it may never expire: see 'vlock status', and 'vlock break'"
        : lock->job && lock->job->unless
            ? "it may become paused (--pause-unless-done): see 'vlock status'"
            : "it expires by itself");
}

enum outcome cleanup_withdraw_acquire(const struct lock *lock, const char *id, struct loop *loop,
                                      int64_t deadline_ms, struct error *why) {
    enum { BACKOFF_MS = 250 };
    const struct request request = {.kind = REQ_WITHDRAW,
                                    .token = lock->token,
                                    .id = id,
                                    .ttl_ms = lock->ttl_ms,
                                    .limit = lock->limit};
    struct answer answer;

    if (strlen(id) != REQUEST_ID_BYTES)
        return DONE;
    while (lock_request_sync(lock->at, loop, &request, deadline_ms, &answer, why) != DONE) {
        if (lock->ttl_ms != TTL_NONE || why->status != EXIT_UNREACHABLE ||
            clock_now_ms() + BACKOFF_MS >= deadline_ms)
            return FAILED;
        loop_sleep(loop, clock_now_ms() + BACKOFF_MS);
    }
    return DONE;
}

static bool is_any_withdrawal_pending(const struct lock_set *locks) {
    for (unsigned i = 0; i < locks->all_count; i++)
        if (locks->all[i].lock.fsm.state == FSM_WITHDRAWING)
            return true;
    return false;
}

void cleanup_await_unchosen_withdrawals(struct lock_set *locks, struct loop *loop,
                                        const struct connect_options *connect,
                                        const struct messages *messages) {
    int64_t deadline_ms = connect_deadline_ms(connect);
    struct lock_event event;
    struct error why = {.text = "no answer"};

    if (locks->all_count >
        locks->count) /* otherwise no lock was chosen, and every reply was awaited */
        set_withdraw_again(locks);
    while (locks->all_count > locks->count && is_any_withdrawal_pending(locks) &&
           lock_poll_next(locks->all->lock.at->store, loop, deadline_ms, &event) == WAKE_READY) {
        set_on_event(locks, &event);
        if (event.type == LOCK_WITHDRAWN && event.by.outcome != DONE)
            why = event.by.why;
    }
    for (unsigned i = 0; i < locks->all_count; i++) {
        const struct lock *lock = &locks->all[i].lock;

        if (set_is_spare(locks, &locks->all[i]) &&
            (lock_end_is_unconfirmed(lock) || lock->fsm.state == FSM_WITHDRAWING)) {
            cleanup_warn_not_withdrawn(messages, lock, &why);
            if (lock->ttl_ms != TTL_NONE) /* one warning is enough: the others expire too */
                return;
        }
    }
}

void cleanup_share_request_ids(struct guard_state *state, struct lock_set *locks) {
    for (unsigned i = 0; i < locks->all_count; i++)
        locks->all[i].lock.id_copy = state->grants[i].id;
}

void cleanup_share_held_locks(struct guard_state *state, const struct lock_set *locks) {
    for (unsigned i = 0; i < locks->all_count; i++) {
        const struct set_member *member = &locks->all[i];
        struct guard_grant *grant = &state->grants[i];
        bool was_armed = grant->armed;

        if (member->state != MEMBER_FREE && !was_armed)
            grant->fence = member->lock.fence;
        grant->armed = member->state != MEMBER_FREE && !member->lock.adopted;
        if (was_armed && !grant->armed)
            *grant->id = '\0';
    }
}

/* Reads from shared memory which locks the killed guard held, and sets them to MEMBER_HELD in the
 * main process's lock set. That process does not know when their leases end. The id of the guard's
 * acquire request tells that acquisition from others with the same token. It is copied in two cases
 * only: another process may have our token, or the run has several locks, one of which the command
 * may have released. */
static void load_held_locks_from_shared_memory(const struct cleanup *cleanup,
                                               const struct guard_state *state) {
    for (unsigned i = 0; i < cleanup->locks->all_count; i++) {
        struct set_member *member = &cleanup->locks->all[i];
        struct lock *lock = &member->lock;

        lock->fence = state->grants[i].fence;
        if (!state->grants[i].armed)
            continue;
        member->state = MEMBER_HELD;
        set_choose(cleanup->locks, member);
        lock->at->store->proven = true;
        lease_start(&lock->fsm.lease, lock->ttl_ms, clock_now_ms(), TTL_NONE, false);
        if (!cleanup->ours || cleanup->locks->count > 1)
            memcpy(lock->id, state->grants[i].id, sizeof lock->id);
    }
}

/* Returns true if the main process may keep the lock for the rest of --hold-for. That request
 * identifies the holder only by its token. So if another process may have the same token, this
 * first reads the lock, and compares its fence with the fence that the killed guard had
 * acquired. */
static bool is_lock_unchanged_since_acquire(const struct cleanup *cleanup,
                                            struct set_member *member, int64_t deadline_ms) {
    struct request request = {.kind = REQ_PEEK, .token = member->lock.token};
    struct store_event *peek = &member->released;

    if (cleanup->ours)
        return true;
    peek->outcome = lock_request_sync(member->lock.at, cleanup->loop, &request, deadline_ms,
                                      &peek->answer, &peek->why);
    if (peek->outcome == DONE)
        return peek->answer.fence == member->lock.fence;
    return peek->outcome == LOST && (peek->answer.grant.stopping || member->lock.limit > 1);
}

/* Withdraws the acquire requests that the killed guard had in flight. */
static void withdraw_pending_acquires(const struct cleanup *cleanup,
                                      const struct guard_state *state) {
    int64_t deadline_ms = connect_deadline_ms(cleanup->connect);

    for (unsigned i = 0; i < cleanup->locks->all_count; i++) {
        struct set_member *member = &cleanup->locks->all[i];

        if (!state->grants[i].armed)
            member->released.outcome =
                cleanup_withdraw_acquire(&member->lock, state->grants[i].id, cleanup->loop,
                                         deadline_ms, &member->released.why);
    }
}

/* Releases the locks, or keeps them until `hold_until`. */
static void release_locks(const struct cleanup *cleanup, const struct guard_state *state,
                          int64_t hold_until) {
    struct lock_set *locks = cleanup->locks;
    int64_t left_ms = hold_until > clock_now_ms() ? hold_until - clock_now_ms() : 0;
    int64_t deadline_ms = connect_deadline_ms(cleanup->connect);
    struct error why;

    loop_catch_signals(cleanup->loop, NULL, NULL, &why); /* no signal stops this */
    for (unsigned i = 0; i < locks->count && left_ms; i++)
        if (locks->members[i].state == MEMBER_HELD &&
            !is_lock_unchanged_since_acquire(cleanup, &locks->members[i], deadline_ms))
            locks->members[i].state = MEMBER_FREE;
    /* If later runs depend on this release, retry it. The main process does not know when the lease
     * ends, so it retries until the killed guard's watchdog deadline (due_ms), which is earlier. */
    if (job_affects_later_runs(cleanup->job, left_ms))
        success_release_and_record(locks, cleanup->loop, NULL, cleanup->messages, left_ms,
                                   success_deadline_ms(state->due_ms));
    else
        set_release_sync(locks, cleanup->loop, left_ms, deadline_ms, &why);
    withdraw_pending_acquires(cleanup, state);
}

/* Sets the result of the run. The guard's own counts if it is final, or if the lock has been safe
 * since. `is_lost`: the main process has found a lost lock. */
static void set_run_result(struct run_end *end, const struct guard_state *state, bool is_lost) {
    const struct run_facts facts = {.is_lost = is_lost || state->overdue,
                                    .killed_guard_status = EXIT_SIGNAL_BASE + state->killed_by};
    struct verdict verdict = {.outcome = state->outcome, .status = state->status};

    if (!state->tree_gone && (!state->status_known || facts.is_lost))
        verdict = verdict_decide(&facts, &(struct run_options){0}); /* no option matters here */
    last_result_set_end(end, verdict.outcome, verdict.status);
}

/* Warns that the guard was killed, and says whether the whole command could be stopped. */
static void report_guard_killed(const struct cleanup *cleanup, const struct guard_state *state,
                                bool is_command_gone) {
    enum { SHORT_TTL_MS = 100 }; /* even an idle machine can miss such a deadline */
    const struct messages *messages = cleanup->messages;
    int64_t ttl_ms = cleanup->locks->members->lock.ttl_ms;
    const char *left = is_command_gone ? "the whole command was stopped"
                                       : "part of the command could not be killed";

    if (is_command_gone && tree_uses_tag(cleanup->tree))
        left = "all that could be found of the command was stopped";
    if (state->overdue)
        message_warning(
            messages,
            "lock-guard missed its deadline and was killed (was it stopped, or the machine "
            "busy?): %s%s",
            left, ttl_ms != TTL_NONE && ttl_ms < SHORT_TTL_MS ? ": use a longer -t" : "");
    else
        message_warning(messages, "lock-guard was killed (signal %d): %s", state->killed_by, left);
}

/* Warns if the main process could not release a lock that the killed guard held. It does not know
 * when the lease ends, so the warning gives an upper bound. */
static void warn_if_not_released(const struct cleanup *cleanup, const struct guard_state *state,
                                 struct set_member *member, bool is_command_gone) {
    const struct store_event *released = &member->released;
    char kept[sizeof released->why.text + 32] = "not released";
    bool held_for = state->hold_until > clock_after(clock_now_ms(), member->lock.ttl_ms);

    if (is_command_gone && (released->outcome == DONE || released->outcome == LOST))
        return;
    if (is_command_gone)
        snprintf(kept, sizeof kept, "not released: %s", released->why.text);
    member->lock.fsm.lease.ends_ms = held_for ? state->hold_until : CLOCK_NEVER;
    cleanup_warn_not_released(cleanup->messages, &member->lock, kept);
}

/* Decides the run's result, and releases the locks so that they record it. If a lock was lost,
 * returns that lock, with the reason in *why; else NULL. The check for a lost lock is skipped once
 * `tree_gone` is set: the guard has decided the result by then, and may have released a lock
 * itself. */
static const struct lock *decide_result_and_release(const struct cleanup *cleanup,
                                                    const struct guard_state *state,
                                                    int64_t hold_until, struct error *why) {
    struct run_end *recorded = &cleanup->job->result, end;
    const struct lock *lost = NULL;

    if (state->status_known && !state->tree_gone)
        lost = set_find_lost_sync(cleanup->locks, cleanup->loop,
                                  connect_deadline_ms(cleanup->connect), why);
    if (lost)
        set_run_result(recorded, state, true);
    end = *recorded;
    if (lost)
        set_adjust_result_after_loss(cleanup->locks, recorded, &hold_until);
    if (!state->running && !state->tree_gone)
        set_omit_result_of_unstarted_run(cleanup->locks, recorded);
    release_locks(cleanup, state, hold_until);
    *recorded = end;
    return lost;
}

void cleanup_after_guard_killed(const struct cleanup *cleanup, const struct guard_state *state) {
    struct messages of_lost = *cleanup->messages;
    const struct lock *lost = NULL;
    int64_t hold_until = state->hold_until;
    bool is_command_gone = state->leaves_processes;
    struct error why;

    set_run_result(&cleanup->job->result, state, false);
    cleanup->job->delay_ms = state->delay_ms;
    if (state->hook_pid)
        tree_exclude_child(cleanup->tree, state->hook_pid);
    if (!is_command_gone) {
        tree_terminate_privileged(cleanup->tree, GUARD_NAME, state->due_ms);
        tree_kill_except(cleanup->tree, GUARD_NAME, state->due_ms);
        is_command_gone = tree_kill(cleanup->tree, clock_after(clock_now_ms(), KILLED_WITHIN_MS));
    }
    load_held_locks_from_shared_memory(cleanup, state);
    if (state->running)
        failure_prepare_pause(cleanup->failure, cleanup->job, &cleanup->locks->members->lock,
                              &hold_until);
    if (is_command_gone || cleanup->job->pause)
        lost = decide_result_and_release(cleanup, state, hold_until, &why);
    /* Print only after the release: stderr may be a full pipe that blocks. */
    report_guard_killed(cleanup, state, is_command_gone);
    if (lost) {
        of_lost.name = lost->name;
        message_error(&of_lost, &why);
    }
    for (unsigned i = 0; i < cleanup->locks->all_count; i++) {
        struct set_member *member = &cleanup->locks->all[i];

        if (state->grants[i].armed)
            warn_if_not_released(cleanup, state, member, is_command_gone || cleanup->job->pause);
        else if (member->released.outcome == FAILED)
            cleanup_warn_not_withdrawn(cleanup->messages, &member->lock, &member->released.why);
    }
    failure_report_pause(cleanup->failure, cleanup->messages, cleanup->locks->members);
    if (job_succeeded_with_once(cleanup->job))
        success_warn_if_unrecorded(cleanup->messages,
                                   is_command_gone ? &set_job_member(cleanup->locks)->released
                                                   : &(struct store_event){.outcome = FAILED});
}

/* A loop_on_signal. Sets *arg if the signal asks vlock to end. */
static bool on_hook_wait_signal(void *arg, const struct signalfd_siginfo *info) {
    bool *interrupted = arg;

    *interrupted = *interrupted || guard_is_termination_signal((int)info->ssi_signo);
    return true;
}

void cleanup_await_hook(const struct guard_state *state, struct loop *loop,
                        const struct messages *messages) {
    enum { HOOK_MS = 10000 };
    bool interrupted = state->interrupted;
    int64_t deadline_ms;

    if (!state->hook_pid)
        return;
    deadline_ms = clock_now_ms() + HOOK_MS;
    loop_catch_signals(loop, on_hook_wait_signal, &interrupted, NULL);
    while (!interrupted && waitpid(state->hook_pid, NULL, WNOHANG) == 0) {
        if (clock_now_ms() >= deadline_ms) {
            message_warning(messages,
                            "the --on-lost command is still running after %ds: vlock ends without "
                            "it",
                            HOOK_MS / 1000);
            break;
        }
        loop_sleep(loop, deadline_ms);
    }
    loop_catch_signals(loop, NULL, NULL, NULL);
}
