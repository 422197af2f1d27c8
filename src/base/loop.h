/* loop.h - the event loop. tests/project/sleeps.py lists the few other places that may block.
 *
 * loop_wait() wakes up for everything that can happen while vlock waits: a reply, a deadline, a
 * signal, the end of the command or of a watched process, a pipe that has lost its reader.
 *
 * Signals arrive through a signalfd, so none of our code runs in a signal handler. loop_wait()
 * passes each signal to `on_signal`, which forwards it to the command or records it, and returns
 * whether the current wait must end.
 *
 *     struct loop loop;
 *     loop_init(&loop);                        enough to wait for descriptors
 *     loop_catch_signals(&loop, on_signal, arg, why);
 *     ... loop_wait() ...
 *
 * A loop lasts as long as its process.
 *
 * Deadlines are instants on CLOCK_BOOTTIME, in milliseconds. They are implemented with a timerfd
 * on that clock, so a deadline that passes during a suspend is noticed as soon as the machine
 * wakes up. */
#ifndef VLOCK_BASE_LOOP_H
#define VLOCK_BASE_LOOP_H

#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/signalfd.h>
#include <sys/types.h>

#include "base/outcome.h"

enum wake {
    WAKE_READY,    /* a descriptor is ready: see its `revents` */
    WAKE_DEADLINE, /* the deadline has come */
    WAKE_STOP /* `on_signal` returned true, an output pipe broke, or the watched process exited */
};

/* Called for each signal that arrives. If it returns true, the current wait ends with WAKE_STOP. */
typedef bool loop_on_signal(void *arg, const struct signalfd_siginfo *info);

/* A pollset holds the descriptors and the deadline for the next poll(2). Before each wait, every
 * module adds its own descriptors and deadline. After the wait, each module checks the `revents` of
 * its descriptors. */
enum { POLLSET_MAX_FDS = 256 }; /* a cluster needs a socket per primary in use */

struct pollset {
    int64_t deadline_ms; /* when poll() must return at the latest, or CLOCK_NEVER */
    unsigned count;
    struct pollfd fds[POLLSET_MAX_FDS]; /* the first `count` are in use */
};

/* Adds a descriptor with its `events` for poll(2). Returns its index for pollset_revents(), or
 * POLLSET_MAX_FDS if it was not added. An fd < 0 is not added, because poll(2) rejects more entries
 * than RLIMIT_NOFILE. If the set is full, the wait is kept short instead, and the caller must check
 * the descriptor itself. */
unsigned pollset_add(struct pollset *pollset, int fd, short events);

/* Returns the `revents` of the descriptor at `index`, or 0 if `index` is not in use. */
short pollset_revents(const struct pollset *pollset, unsigned index);

/* Moves the pollset's deadline to `at_ms` if that is earlier than its current deadline. */
void pollset_wake_by(struct pollset *pollset, int64_t at_ms);

struct loop {
    int signals;          /* the signalfd; -1: signals have their default effect */
    bool catches_ignored; /* also catch ignored signals; set before loop_catch_signals() */
    int timer;            /* the timerfd on CLOCK_BOOTTIME; -1 until it is needed */
    sigset_t taken;       /* the signals that loop_catch_signals() blocked */
    sigset_t saved_mask;  /* the signal mask before loop_catch_signals() */
    loop_on_signal *on_signal;
    void *arg;
    bool signalled;     /* a signal other than CHLD, WINCH and CONT has arrived */
    bool watch_outputs; /* end the wait when stdout or stderr has lost its reader */
    bool output_gone;   /* stdout or stderr lost its reader, which ended a wait */
    int watched; /* the descriptor of loop_stop_on_process_exit() or loop_poll_for_process_exit(),
                    or -1 */
    bool watched_gone;    /* the watched process has ended, which ended a wait */
    int64_t next_poll_ms; /* when to read `watched` next, or CLOCK_NEVER if it is not polled */
};

/* Initializes a loop that catches no signals. The loop opens descriptors only when it needs
 * them. */
void loop_init(struct loop *loop);

/* Blocks the signals that end a wait or are forwarded to the command (HUP INT QUIT TERM USR1 USR2
 * ALRM PWR WINCH CHLD), and passes each one to `on_signal`, with `arg`. If `on_signal` is NULL, the
 * signals are dropped. A signal that is currently ignored, as under nohup, stays ignored unless
 * `catches_ignored` is set. A second call only changes the handler. Returns FAILED with exit status
 * 71 if no descriptor is left, or a system call failed. */
enum outcome loop_catch_signals(struct loop *loop, loop_on_signal *on_signal, void *arg,
                                struct error *why);

/* Opens a new signalfd in a child that was created after loop_catch_signals() and still shares its
 * parent's. The new signalfd receives the same signals plus those in `extra`, which arrive even if
 * they are ignored. Returns FAILED with exit status 71 if a system call failed. */
enum outcome loop_reopen_signals(struct loop *loop, const sigset_t *extra,
                                 loop_on_signal *on_signal, void *arg, struct error *why);

/* Sets whether a wait ends when stdout or stderr is a pipe or socket that has lost its reader. */
void loop_watch_outputs(struct loop *loop, bool watch);

/* Watches `fd`, which becomes and stays readable when a process exits (a pidfd, for example), or
 * when the copier answers. That ends only one wait with WAKE_STOP, the current or the next one, so
 * that the cleanup after it is not interrupted again. Pass -1 to stop watching. The loop does not
 * close `fd`. */
void loop_stop_on_process_exit(struct loop *loop, int fd);

/* Like loop_stop_on_process_exit(), for a kernel without pidfds. `stat` is an open /proc/PID/stat,
 * which the loop reads ten times a second. */
void loop_poll_for_process_exit(struct loop *loop, int stat);

/* Call it in the child after fork(): drops the parent's timerfd, and stops watching stdout and
 * stderr. The signalfd stays open, because each process reads its own signals from it. */
void loop_after_fork(struct loop *loop);

/* Sleeps until one of the `count` descriptors in `fds` is ready, the deadline has come, or a signal
 * ends the wait. `count` is at most POLLSET_MAX_FDS; an fd < 0 is skipped. If such a signal arrives
 * while a descriptor is ready, returns WAKE_STOP. */
enum wake loop_wait(struct loop *loop, struct pollfd *fds, unsigned count, int64_t deadline_ms);

/* Calls loop_wait() with the descriptors and the deadline in `pollset`. Sets their `revents`. */
enum wake loop_wait_pollset(struct loop *loop, struct pollset *pollset);

/* Sleeps until the deadline. Returns WAKE_DEADLINE, or WAKE_STOP if the wait ended earlier. */
enum wake loop_sleep(struct loop *loop, int64_t deadline_ms);

/* Reads from `fd` until end of file or `size` bytes, and returns the number of bytes. Returns -1
 * with errno on failure: ETIMEDOUT at the deadline, EINTR if the wait ended with WAKE_STOP. */
ssize_t loop_read(struct loop *loop, int fd, char *to, size_t size, int64_t deadline_ms);

/* Returns true if `fd` becomes writable within `timeout_ms`. Signals are not handled meanwhile. */
bool loop_writable(int fd, int timeout_ms);

#endif
