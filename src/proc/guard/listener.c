/* listener.c - the signal listener (lock-ear in ps): a process in the main process's group
 * that only records the signals it receives. From them, signals.c learns which signals were
 * sent to the whole group. */
#include <poll.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "proc/guard/internal.h"

/* Queues each received signal for the guard, until killed. The caller has blocked all signals. */
_Noreturn static void signal_listener_main(struct shared *shared, const sigset_t *taken,
                                           pid_t main_pid) {
    struct pollfd signals = {.events = POLLIN};
    struct signalfd_siginfo info;

    prctl(PR_SET_PDEATHSIG, SIGKILL);
    signals.fd = signalfd(-1, taken, SFD_CLOEXEC);
    if (getppid() != main_pid)
        _exit(EXIT_SYSTEM);
    while (signals.fd >= 0 && poll(&signals, 1, -1) > 0) {
        shared->listener_reading = true;
        if (read(signals.fd, &info, sizeof info) != sizeof info)
            break;
        if (info.ssi_signo < SIGNALS)
            guard_enqueue_signal(&shared->listener_signals,
                                 &(struct signal_record){.signo = (int)info.ssi_signo,
                                                         .sender = (pid_t)info.ssi_pid,
                                                         .at_ms = clock_now_ms()});
        shared->listener_reading = false;
    }
    _exit(EXIT_SYSTEM);
}

/* The main process forks the signal listener, because every child of the guard counts as a process
 * of the command. */
void guard_start_signal_listener(struct shared *shared, const struct title *title,
                                 const sigset_t *taken) {
    pid_t main_pid = getpid(), pid;
    sigset_t all, before;

    if (shared->listener_pid > 0 || !shared->listener_wanted)
        return;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, &before);
    pid = fork();
    if (pid == 0) {
        title_set(title, "lock-ear", "lock-ear");
        signal_listener_main(shared, taken, main_pid);
    }
    shared->listener_pid = pid > 0 ? pid : 0;
    sigprocmask(SIG_SETMASK, &before, NULL);
}

void guard_kill_signal_listener(struct shared *shared) {
    if (shared->listener_pid <= 0)
        return;
    kill(shared->listener_pid, SIGKILL);
    waitpid(shared->listener_pid, NULL, 0);
    shared->listener_pid = 0;
}
