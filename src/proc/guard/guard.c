/* guard.c - the code of the guard: its start-up, job control, and its communication with the main
 * process. */
#include "proc/guard/guard.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/procfile.h"
#include "proc/guard/internal.h"
#include "proc/kernel.h"
#include "proc/process.h"

enum {
    /* Polls of 1 ms each: the main process may be slow to handle a signal. */
    MAX_STOP_POLLS = 3000,
    REFUSED_MS = 50 /* poll interval if the kernel refuses sigtimedwait() */
};

bool guard_is_orphan(const struct guard *guard) {
    return getppid() != guard->main_pid;
}

bool guard_is_sent_by_main_process(const struct guard *guard, const struct signalfd_siginfo *info) {
    return info->ssi_pid == (uint32_t)guard->main_pid;
}

struct guard_state *guard_state(const struct guard *guard) {
    return &guard->shared->state;
}

static bool is_ignored(int signo) {
    struct sigaction found;

    return sigaction(signo, NULL, &found) == 0 && found.sa_handler == SIG_IGN;
}

/* Signal masks. SIGTERM and SIGINT always ask the command to exit. SIGHUP and SIGQUIT may do so,
 * but some commands only reload or print a report. */
enum {
    ENDING = 1 << SIGTERM | 1 << SIGINT,
    PERHAPS_ENDING = ENDING | 1 << SIGHUP | 1 << SIGQUIT,
};

bool guard_is_termination_signal(int signo) {
    return signo <= SIGTERM && PERHAPS_ENDING & 1 << signo && !is_ignored(signo);
}

/* A signal moves from pending to `reading` to recorded, so this order cannot miss it. */
unsigned guard_termination_signals(const struct guard *guard, unsigned *unrelayed) {
    unsigned arriving = (unsigned)(guard_pending_signals(guard->main_pid) << 1), received;

    arriving |= 1U << guard->shared->reading.ssi_signo % SIGNALS;
    atomic_thread_fence(memory_order_seq_cst);
    received = (unsigned)guard->shared->state.asked_to_end;
    for (int signo = SIGTERM; signo > 0; signo--)
        if (arriving >> signo & 1 && guard_is_termination_signal(signo))
            received |= 1U << signo;
    *unrelayed = (arriving | guard->shared->unrelayed) & received;
    return received;
}

int guard_received_termination_signal(const struct guard *guard, bool pending) {
    unsigned received = pending ? guard_termination_signals(guard, &(unsigned){0})
                                : (unsigned)guard->shared->state.asked_to_end;

    for (int signo = SIGTERM; signo > 0; signo--)
        if (received >> signo & 1)
            return signo;
    return 0;
}

bool guard_has_received(const struct guard *guard, int signo) {
    return signo > 0 && signo < SIGNALS &&
           (guard_is_signal_pending(guard->main_pid, (unsigned)signo) ||
            guard->shared->got >> signo & 1);
}

bool guard_is_main_process_killed(const struct guard *guard) {
    return guard_has_received(guard, SIGKILL) || guard_is_orphan(guard);
}

void guard_clear_reload_signals(const struct guard *guard) {
    guard->shared->state.asked_to_end &= ENDING;
}

void guard_forget_own_signals(const struct guard *guard) {
    unsigned unrelayed;

    guard_termination_signals(guard, &unrelayed);
    if (!guard->has_foreign_signal && !unrelayed)
        guard->shared->state.asked_to_end = 0;
}

pid_t guard_main_process_pgid(const struct guard *guard) {
    return getpgid(guard->main_pid);
}

/* Signals the main process to check the shared memory, unless it has died. */
static void wake_main_process(const struct guard *guard) {
    if (!guard_is_orphan(guard))
        kill(guard->main_pid, GUARD_WAKE);
}

/* Moves the guard into a process group in which it is alone, as a workaround for gVisor. Before
 * September 2026, the whole sandbox deadlocks if a process calls setsid() while it shares an
 * orphaned group with its child, as under cron. A group leader may not call setsid(), so a
 * short-lived child serves as the leader of the new group.
 *
 * The guard cannot just stay in the session: gVisor then miscounts the orphans that the guard
 * inherits, and may send SIGHUP to the caller of vlock. */
static bool move_to_new_process_group(void) {
    pid_t leader = fork();
    bool joined;

    if (leader == 0)
        _exit(EXIT_DONE);
    if (leader < 0)
        return false;
    joined = setpgid(leader, leader) == 0 && setpgid(0, leader) == 0;
    kill(leader, SIGKILL); /* the child may have been stopped along with the old group */
    return waitpid(leader, NULL, 0) == leader && joined;
}

void guard_leave_group(struct guard *guard, pid_t command) {
    guard->command = command;
    if ((guard->on_gvisor && !move_to_new_process_group()) || setsid() < 0)
        setpgid(0, 0); /* fallback: at least avoid the signals sent to the main process's group */
}

/* Makes the kernel send SIGCONT to the main process when the guard exits. A stopped main process
 * must wake up if the guard is killed, to kill the rest of the command. The guard holds both ends
 * of a pipe. When the kernel closes one end, whichever comes first, the other end signals its
 * owner, the main process: see F_SETSIG in fcntl(2). The guard first closes the two signalfds
 * inherited from the main process, so the pipe needs no additional descriptors. */
static void arm_sigcont_on_exit(const struct guard *guard) {
    int ends[2];

    for (int i = 0; i < 2; i++)
        if (guard->main_fds[i] >= 0)
            close(guard->main_fds[i]);
    if (pipe2(ends, O_CLOEXEC) != 0)
        return;
    for (int i = 0; i < 2; i++)
        if (fcntl(ends[i], F_SETSIG, SIGCONT) == 0 &&
            fcntl(ends[i], F_SETOWN, guard->main_pid) == 0)
            fcntl(ends[i], F_SETFL, O_ASYNC);
}

void guard_start_monitoring(struct guard *guard) {
    if (guard->monitoring || guard_is_orphan(guard))
        return;
    arm_sigcont_on_exit(guard);
    guard->monitoring = true;
    guard->shared->listener_wanted = true;
    wake_main_process(guard);
}

/* The main process rereads `due_ms` at the old deadline, so it must be woken only for an earlier
 * one. Before guard_start_monitoring(), even that wake-up is saved, unless the main process could
 * sleep past the new deadline: the guard may hang in the kernel while it executes the command. */
void guard_set_deadline(const struct guard *guard, int64_t at_ms) {
    struct guard_state *state = guard_state(guard);
    bool sooner = at_ms < state->due_ms;

    state->due_ms = at_ms;
    if (sooner && (guard->monitoring || at_ms < clock_now_ms() + MAIN_SLEEP_MS))
        wake_main_process(guard);
}

/* If a descriptor was sent over a socket and not received yet, the socket's queue keeps it open.
 * The main process holds the other end of this socket and never reads from it. So it need not be
 * woken, and the queue lasts until it exits. */
bool guard_share_fd(void *guard, int fd) {
    const struct guard *self = guard;
    union {
        struct cmsghdr align;
        char bytes[CMSG_SPACE(sizeof fd)];
    } control = {0};
    char letter = 'k'; /* a message without data is not queued */
    struct iovec byte = {.iov_base = &letter, .iov_len = 1};
    struct msghdr message = {.msg_iov = &byte,
                             .msg_iovlen = 1,
                             .msg_control = control.bytes,
                             .msg_controllen = sizeof control.bytes};
    struct cmsghdr *header = CMSG_FIRSTHDR(&message);

    header->cmsg_level = SOL_SOCKET;
    header->cmsg_type = SCM_RIGHTS;
    header->cmsg_len = CMSG_LEN(sizeof fd);
    memcpy(CMSG_DATA(header), &fd, sizeof fd);
    return sendmsg(self->fd_socket, &message, MSG_DONTWAIT | MSG_NOSIGNAL) == 1;
}

bool guard_queue_stderr(const void *guard, const char *bytes, size_t length, bool needed) {
    const struct guard *self = guard;
    struct shared *shared = self->shared;
    unsigned put = shared->put, used = put - shared->taken;
    unsigned room = needed ? STDERR_RING_BYTES : STDERR_RING_BYTES / 2;

    if (guard_is_orphan(self)) {
        guard_flush_stderr(shared, 0);
        return false;
    }
    if (used > room || length > room - used)
        return true;
    for (size_t i = 0; i < length; i++)
        shared->stderr_ring[(put + i) % STDERR_RING_BYTES] = bytes[i];
    shared->put = put + (unsigned)length;
    if (self->monitoring)
        wake_main_process(self);
    return true;
}

/* ---- while the main process is stopped ---- */

/* Waits until the main process has handled its SIGTSTP. The terminal signals the processes one
 * after another, so the guard may receive the signal first. */
static void wait_until_main_process_stops(const struct guard *guard) {
    int polls = 0;

    do
        poll(NULL, 0, 1);
    while (++polls < MAX_STOP_POLLS && !guard->shared->stopped &&
           guard_is_signal_pending(guard->main_pid, GUARD_MAIN_PROCESS_STOPS));
}

/* Blocks until the main process is continued or killed. The guard pauses only here, where it holds
 * nothing that another process needs. (A real stop could come in the middle of a store
 * operation.) */
static void wait_while_main_process_stopped(const struct guard *guard) {
    /* Poll each second: a late SIGCONT discards the pending SIGTSTP by which the main process
     * notifies us. */
    struct timespec a_while = {.tv_sec = 1};
    sigset_t wakes;

    sigemptyset(&wakes);
    sigaddset(&wakes, GUARD_MAIN_PROCESS_STOPS);
    sigaddset(&wakes, GUARD_MAIN_PROCESS_GONE);
    while (guard->shared->stopped && !guard_is_orphan(guard))
        if (sigtimedwait(&wakes, NULL, &a_while) < 0 && errno != EAGAIN && errno != EINTR)
            poll(NULL, 0, REFUSED_MS);
    if (guard_is_orphan(guard))
        kill(guard->self, GUARD_MAIN_PROCESS_GONE); /* raise it again for the event loop */
}

bool guard_prepare_start(const struct guard *guard) {
    struct guard_state *state = guard_state(guard);
    struct timespec at_once = {0};
    sigset_t stops;

    sigemptyset(&stops);
    sigaddset(&stops, GUARD_MAIN_PROCESS_STOPS);
    for (;;) {
        if (sigtimedwait(&stops, NULL, &at_once) > 0)
            wait_until_main_process_stops(guard);
        state->running = true;
        if (guard_is_orphan(guard))
            return false;
        if (!guard->shared->stopped)
            return true;
        state->running = false;
        wait_while_main_process_stopped(guard);
    }
}

/* ---- the guard ---- */

/* Passes a signal to the job's handler. Returns true if the handler wants the event loop to stop
 * waiting. Drops a signal that was ignored when vlock started, as there is no command yet to
 * forward it to. */
static bool dispatch_signal(const struct guard *guard, const struct signalfd_siginfo *info) {
    return !is_ignored((int)info->ssi_signo) && guard->job->on_signal(guard->job->signal_arg, info);
}

/* Passes each signal that the main process has queued for the guard to the job's handler. Returns
 * true if the handler, for any of them, wants the event loop to stop waiting. */
static bool dispatch_queued_signals_and_check_wait_ended(struct guard *guard) {
    struct signal_queue *main_signals = &guard->shared->main_signals;
    struct signalfd_siginfo info = {0};
    struct signal_record record;
    bool stop = false;

    uint64_t lost;

    while (guard_dequeue_signal(main_signals, &record)) {
        info.ssi_signo = (uint32_t)record.signo;
        stop = dispatch_signal(guard, &info) || stop;
    }
    lost = guard_take_overflowed_signals(main_signals);
    for (uint32_t signo = 1; signo < SIGNALS; signo++) {
        info.ssi_signo = signo;
        if (lost >> signo & 1)
            stop = dispatch_signal(guard, &info) || stop;
    }
    return stop;
}

/* The guard's signal handler until the command starts. */
static bool on_signal(void *arg, const struct signalfd_siginfo *info) {
    struct guard *guard = arg;

    if (info->ssi_signo == GUARD_WAKE)
        return dispatch_queued_signals_and_check_wait_ended(guard);
    if (info->ssi_signo == GUARD_MAIN_PROCESS_GONE && !guard_is_orphan(guard))
        return false; /* an ordinary SIGCONT: the main process is alive */
    if (info->ssi_signo != GUARD_MAIN_PROCESS_STOPS)
        return dispatch_signal(guard, info);
    if (!guard_is_sent_by_main_process(guard, info))
        wait_until_main_process_stops(guard);
    wait_while_main_process_stopped(guard);
    return false;
}

/* Adds the guard's three internal signals to the loop: GUARD_WAKE, GUARD_MAIN_PROCESS_STOPS and
 * GUARD_MAIN_PROCESS_GONE. Blocks all other signals except faults, because they could end or stop
 * the guard: an outer program may signal a whole process tree, and using the terminal from another
 * group raises SIGTTIN or SIGTTOU. (The command gets the original mask, which the loop has
 * saved.) */
static enum outcome set_up_signals(struct guard *guard, struct error *why) {
    static const int faults[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS, SIGABRT};
    sigset_t quiet, extra;

    sigfillset(&quiet);
    for (size_t i = 0; i < sizeof faults / sizeof *faults; i++)
        sigdelset(&quiet, faults[i]);
    sigprocmask(SIG_BLOCK, &quiet, NULL);
    sigemptyset(&extra);
    sigaddset(&extra, GUARD_WAKE);
    sigaddset(&extra, GUARD_MAIN_PROCESS_GONE);
    sigaddset(&extra, GUARD_MAIN_PROCESS_STOPS);
    return loop_reopen_signals(guard->loop, &extra, on_signal, guard, why);
}

/* Makes the kernel signal the guard when the main process dies. This also proves that
 * PR_SET_PDEATHSIG works, which the command needs too (child.h). */
static enum outcome set_parent_death_signal(const struct guard *guard, struct error *why) {
    if (prctl(PR_SET_PDEATHSIG, GUARD_MAIN_PROCESS_GONE) != 0)
        return kernel_refusal_error("prctl(PR_SET_PDEATHSIG)", why);
    /* Our parent is not the main process: either that has died, or fork() has put us into another
     * pid namespace. */
    if (guard_is_orphan(guard))
        return error_set(why, FAILED, EXIT_SYSTEM,
                         "child processes would be in another pid namespace: use unshare --fork");
    return DONE;
}

void guard_process_main(struct guard *guard) {
    static struct signal_evidence evidence; /* large, and only touched if a signal comes */
    struct guard_state *state = guard_state(guard);

    guard->evidence = &evidence;
    guard->self = getpid();
    guard->on_gvisor = kernel_is_gvisor();
    title_set(guard->job->title, GUARD_NAME, GUARD_NAME);
    if (set_up_signals(guard, &guard->shared->why) != DONE ||
        set_parent_death_signal(guard, &guard->shared->why) != DONE) {
        state->ended = true;
        _exit(EXIT_SYSTEM);
    }
    state->status = guard->job->work(guard, guard->job->arg);
    /* A main process that was killed, but has not died yet, writes nothing more. */
    if (guard->shared->put != guard->shared->taken && guard_is_main_process_killed(guard))
        guard_flush_stderr(guard->shared, 0);
    state->ended = true;
    _exit(EXIT_DONE);
}

/* Returns the foreground process group of the main process's terminal; -1 if it has none. */
static pid_t foreground_group_of(pid_t main_pid) {
    char text[512];
    const char *group;

    process_read(main_pid, "stat", text, sizeof text);
    group = procfile_stat_field(text, STAT_FOREGROUND);
    if (!group ||
        *procfile_stat_field(text, STAT_TERMINAL) == '0') /* gVisor has 0 in both fields */
        return -1;
    return (pid_t)strtol(group, NULL, 10);
}

void guard_stop_or_continue_command_group(const struct guard *guard, pid_t command) {
    pid_t group = getpgid(command), main_pid = guard->main_pid;

    if (group > 0 && group != getpgid(main_pid) && getsid(command) == getsid(main_pid))
        kill(-group, guard->shared->stopped ? SIGSTOP : SIGCONT);
}

void guard_stop_or_continue_main_process(const struct guard *guard, pid_t command, int signo) {
    pid_t main_pid = guard->main_pid, group;

    /* Ctrl-Z has already stopped the main process. */
    if (guard_is_orphan(guard) || (signo && guard->shared->stopped))
        return;
    group = foreground_group_of(main_pid);
    if (group < 0)
        return;
    if (signo)
        guard_state(guard)->foreground_group = group == getpgid(command) ? group : 0;
    kill(main_pid, signo ? signo : SIGCONT);
}
