/* guard_front.c - FRONT's side: passes signals on, stops with its job, writes GUARD's messages, and
 * kills GUARD if it is overdue. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "proc/guard_internal.h"

enum {
    POLL_RETRY_MS = 10,
    WRITE_TIMEOUT_MS = 100,
    HELD_UP_MS = 300, /* if FRONT is later than this, it was stopped or suspended, not busy; */
    RECHECK_MS = 100, /* so may GUARD have been, which gets this time: the lease is over */
    DYING_MS = 10     /* for a killed GUARD to die, which may hang in the kernel */
};

struct front {
    struct shared *shared;
    const struct title *title;
    pid_t guard;
    int signals;
    sigset_t taken;        /* the signals for the command, from `signals` */
    int stops;             /* signalfd for SIGTSTP, or -1 */
    int64_t recheck_at_ms; /* GUARD was overdue, but so was FRONT: look again then; or 0 */
    int64_t give_up_at_ms; /* FRONT has killed GUARD, and waits for it until then; or 0 */
};

/* Returns how long poll(2) may sleep. In its first moments GUARD does not wake FRONT for a deadline
 * beyond FRONT_SLEEP_MS, so until then FRONT looks by itself. (A SIGSTOP of GUARD wakes FRONT
 * through SIGCHLD.) */
static int poll_timeout_ms(const struct front *front) {
    int64_t at_ms = front->shared->state.due_ms, left_ms;

    if (front->give_up_at_ms)
        at_ms = front->give_up_at_ms;
    else if (front->recheck_at_ms)
        at_ms = front->recheck_at_ms;
    if (at_ms == CLOCK_NEVER)
        return front->shared->ear_wanted ? -1 : FRONT_SLEEP_MS;
    left_ms = at_ms - clock_now_ms();
    return left_ms <= 0 ? 0 : left_ms < FRONT_SLEEP_MS ? (int)left_ms : FRONT_SLEEP_MS;
}

/* GUARD has woken FRONT: the run has lasted, there is a new deadline, or there are lines to write.
 * Writing them ends before GUARD's deadline. */
static void on_guard_wakeup(const struct front *front) {
    int left_ms = poll_timeout_ms(front);

    guard_start_ear(front->shared, front->title, &front->taken);
    guard_flush_stderr(front->shared,
                       left_ms < 0 || left_ms > WRITE_TIMEOUT_MS ? WRITE_TIMEOUT_MS : left_ms);
}

/* Reaps every child that has ended. FRONT may have children that it did not start: PID 1 inherits
 * orphans, and a shell with background jobs may have executed vlock. Returns true once GUARD has
 * ended. */
static bool reap_children(const struct front *front) {
    struct shared *shared = front->shared;
    pid_t pid;
    int status;

    while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
        if (pid == front->guard) {
            shared->state.killed_by = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
            return true;
        }
        if (pid == shared->ear)
            shared->ear = 0;
        if (pid == shared->state.hook_pid)
            shared->state.hook_pid = 0; /* another process may get the pid */
    }
    return false;
}

static void record_received_signal(const struct front *front, int signo) {
    front->shared->got |= 1U << signo;
    if (guard_is_termination_signal(signo))
        front->shared->state.asked_to_end |= 1 << signo;
}

/* GUARD looks for a signal among FRONT's pending ones, and then in the shared memory. So note it
 * before reading it: FRONT may be held up just after the read, while the command ends. */
static void record_pending_signals(const struct front *front) {
    sigset_t pending;

    if (sigpending(&pending) == 0)
        for (int signo = SIGTERM; signo > 0; signo--)
            if (sigismember(&pending, signo) && sigismember(&front->taken, signo))
                record_received_signal(front, signo);
}

/* Passes a signal on for GUARD to decide (guard_signals.c). Does not send the signal itself: the
 * kernel would merge it with the same signal if that is still pending in GUARD. A hangup only goes
 * to the process that leads the session. */
static void forward_to_guard(const struct front *front, const struct signalfd_siginfo *info) {
    bool alone = info->ssi_signo == SIGHUP && getsid(0) == getpid();

    record_received_signal(front, (int)info->ssi_signo);
    if (guard_is_termination_signal((int)info->ssi_signo))
        front->shared->state.interrupted = front->shared->state.hook_pid != 0;
    guard_enqueue_signal(&front->shared->front_signals,
                         &(struct signal_record){.signo = (int)info->ssi_signo,
                                                 .sender = (pid_t)info->ssi_pid,
                                                 .terminal = info->ssi_code == SI_KERNEL && !alone,
                                                 .hang_up = info->ssi_code == SI_KERNEL && alone});
    kill(front->guard, GUARD_WAKE);
}

/* Tells GUARD whether FRONT is stopped. */
static void notify_stopped(const struct front *front, bool stopped) {
    front->shared->stopped = stopped;
    kill(front->guard, GUARD_FRONT_STOPS);
}

/* Handles Ctrl-Z. FRONT takes SIGTSTP so that a run that still waits does not start its command in
 * a stopped job. (A command that runs is stopped by the terminal itself or, if it has a group of
 * its own, by GUARD, which goes on renewing.)
 *
 * FRONT has not read the signal, and leaves its effect to the kernel. The kernel does not stop a
 * process that no shell could continue, and it drops the signal if a SIGCONT comes first. */
static void suspend_front(const struct front *front) {
    sigset_t stops;

    notify_stopped(front, true);
    sigemptyset(&stops);
    sigaddset(&stops, SIGTSTP);
    sigprocmask(SIG_UNBLOCK, &stops, NULL); /* FRONT sleeps here until it is continued */
    sigprocmask(SIG_BLOCK, &stops, NULL);
    notify_stopped(front, false);
}

/* The job goes on. `fg` has given the terminal to FRONT's group. If the command had it for a group
 * of its own, as an interactive shell does, gives it back. */
static void on_continue(const struct front *front) {
    pid_t group = front->shared->state.foreground_group;
    int terminal = group ? open("/dev/tty", O_RDWR | O_NOCTTY | O_CLOEXEC) : -1;

    if (terminal >= 0 && tcgetpgrp(terminal) == getpgrp())
        tcsetpgrp(terminal, group);
    if (terminal >= 0)
        close(terminal);
    front->shared->state.foreground_group = 0;
    notify_stopped(front, false);
}

/* Has FRONT take GUARD_WAKE as well, and SIGCONT, which tells that its job goes on. */
static bool subscribe_wake_and_cont(const struct loop *loop) {
    sigset_t set = loop->taken;

    sigaddset(&set, GUARD_WAKE);
    sigaddset(&set, SIGCONT);
    return signalfd(loop->signals, &set, SFD_CLOEXEC | SFD_NONBLOCK) >= 0 &&
           sigprocmask(SIG_BLOCK, &set, NULL) == 0;
}

/* Has FRONT take Ctrl-Z as well, unless it is ignored. Returns the signalfd, or -1. It is made in
 * either case, as GUARD counts on its place: see arm_sigcont_on_exit(). */
static int open_sigtstp_fd(void) {
    struct sigaction found;
    bool takes = sigaction(SIGTSTP, NULL, &found) == 0 && found.sa_handler != SIG_IGN;
    sigset_t set, none;
    int fd;

    sigemptyset(&none);
    sigemptyset(&set);
    sigaddset(&set, SIGTSTP);
    fd = signalfd(-1, takes ? &set : &none, SFD_CLOEXEC | SFD_NONBLOCK);
    sigprocmask(takes && fd >= 0 ? SIG_BLOCK : SIG_UNBLOCK, &set, NULL);
    return fd;
}

/* GUARD has ended. If it was killed, FRONT has more urgent things to do than to write its lines. */
static void finish_after_guard(const struct front *front) {
    struct shared *shared = front->shared;

    guard_kill_ear(shared);
    if (front->stops >= 0)
        close(front->stops); /* what follows may need the descriptor */
    shared->state.overdue = front->give_up_at_ms != 0;
    if (shared->state.ended)
        guard_flush_stderr(shared, WRITE_TIMEOUT_MS);
}

/* ---- GUARD's deadline ---- */

/* Kills GUARD if it is overdue. Returns true if GUARD was killed but does not die: FRONT then stops
 * waiting for it. */
static bool enforce_guard_deadline(struct front *front) {
    int64_t now_ms = clock_now_ms();
    int64_t late_ms = now_ms - front->shared->state.due_ms;

    if (front->give_up_at_ms)
        return now_ms >= front->give_up_at_ms;
    if (late_ms < 0) {
        front->recheck_at_ms = 0;
        return false;
    }
    if (late_ms > HELD_UP_MS && !front->recheck_at_ms)
        front->recheck_at_ms = now_ms + RECHECK_MS;
    if (now_ms < front->recheck_at_ms)
        return false;
    kill(front->guard, SIGKILL);
    front->give_up_at_ms = now_ms + DYING_MS;
    return false;
}

/* Runs until GUARD has ended, or was killed. Reads one signal each time that poll() reports one:
 * reading until none is left would cost a failing call. */
static void run_front_loop(struct front *front) {
    while (!enforce_guard_deadline(front)) {
        struct pollfd fds[] = {{.fd = front->signals, .events = POLLIN},
                               {.fd = front->stops, .events = POLLIN}};
        struct signalfd_siginfo info;

        int ready = poll(fds, 2, poll_timeout_ms(front));

        if (ready < 0 && errno != EINTR) { /* RLIMIT_NOFILE was lowered, or there is no memory */
            poll(NULL, 0, POLL_RETRY_MS);
            fds[0].revents = POLLIN; /* reading works even so */
            fds[1].revents = 0;
            ready = 1;
            if (reap_children(front))
                return;
        }
        if (ready <= 0)
            continue;
        if (fds[1].revents)
            suspend_front(front);
        record_pending_signals(front);
        if (!fds[0].revents || read(front->signals, &info, sizeof info) != sizeof info)
            continue;
        if (info.ssi_signo == GUARD_WAKE)
            on_guard_wakeup(front);
        else if (info.ssi_signo == SIGCONT)
            on_continue(front);
        else if (info.ssi_signo != SIGCHLD)
            forward_to_guard(front, &info);
        else if (reap_children(front))
            return;
    }
}

/* ---- making GUARD ---- */

/* Maps the memory that FRONT and GUARD share, and makes the socket of guard_keep(). FRONT holds
 * both ends of the socket. */
static bool create_shared_state(struct front *front, struct guard *guard, bool keeps) {
    int ends[2] = {-1, -1};
    void *room = mmap(NULL, sizeof(struct shared), PROT_READ | PROT_WRITE,
                      MAP_SHARED | MAP_ANONYMOUS, -1, 0);

    if (room == MAP_FAILED ||
        (keeps && socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0))
        return false;
    front->shared = guard->shared = room;
    guard->fd_socket = ends[0];
    front->shared->state.due_ms = CLOCK_NEVER;
    return true;
}

enum outcome guard_run(struct loop *loop, const struct guard_job *job,
                       const struct guard_told **state, struct error *why) {
    struct front front = {.title = job->title, .guard = -1};
    struct guard guard = {.front = getpid(), .loop = loop, .job = job};
    enum outcome outcome;

    loop->takes_ignored = true; /* the command may handle them */
    outcome = loop_take_signals(loop, job->on_signal, job->signal_arg, why);
    if (outcome != DONE)
        return outcome;
    front.signals = loop->signals;
    front.taken = loop->taken;
    sigdelset(&front.taken, SIGCHLD);
    if (!create_shared_state(&front, &guard, job->keeps) || !subscribe_wake_and_cont(loop))
        return error_set(why, FAILED, EXIT_SYSTEM, "cannot prepare to start a process: %s",
                         strerror(errno));
    front.stops = open_sigtstp_fd();
    guard.front_fds[0] = front.signals;
    guard.front_fds[1] = front.stops;
    front.guard = fork();
    if (front.guard == 0)
        guard_main(&guard);
    if (front.guard < 0)
        return error_set(why, FAILED, EXIT_SYSTEM, "cannot start a process: %s", strerror(errno));
    run_front_loop(&front);
    finish_after_guard(&front);
    *state = &front.shared->state;
    if (!*front.shared->why.text)
        return DONE;
    *why = front.shared->why;
    return FAILED;
}
