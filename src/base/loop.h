/* loop.h - sleeps until something happens. tests/project/sleeps.py lists what else may sleep.
 *
 * loop_wait() wakes up for everything that can happen while vlock waits: a reply, a deadline, a
 * signal, the end of the command or of a watched process, a pipe that has lost its reader.
 *
 * Signals arrive through a signalfd, so none of our code runs in a signal handler. loop_wait()
 * passes each signal to `on_signal`, which forwards it to the command or notes it, and tells
 * whether the current wait must end.
 *
 *     struct loop loop;
 *     loop_init(&loop);                        enough to wait for descriptors
 *     loop_take_signals(&loop, on_signal, arg, why);
 *     ... loop_wait() ...
 *
 * A loop lasts as long as its process.
 *
 * Deadlines are instants on CLOCK_BOOTTIME, in milliseconds. A timerfd on that clock keeps them, so
 * a deadline that passes during a suspend is noticed as soon as the machine wakes up. */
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
    WAKE_STOP /* `on_signal` said so, an output lost its reader, or the watched process ended */
};

/* Called for each signal that arrives. If it returns true, the current wait ends with WAKE_STOP. */
typedef bool loop_on_signal(void *arg, const struct signalfd_siginfo *info);

/* What the next sleep waits for. Before each sleep, every part of vlock that waits for something
 * adds its descriptors and its deadline. After the sleep it looks at the `revents` of its
 * descriptors. */
enum { POLLSET_MAX_FDS = 256 }; /* a cluster takes one for each primary that is in use */

struct sleeper {
    int64_t deadline_ms; /* when the sleep ends at the latest, or CLOCK_NEVER */
    unsigned count;
    struct pollfd fds[POLLSET_MAX_FDS]; /* the first `count` are in use */
};

/* Adds a descriptor with its `events` for poll(2). Returns its place, for sleeper_revents(). An fd
 * < 0 takes no place: poll(2) refuses more places than the process may have descriptors. If there
 * is no room, the sleep is short instead, and the owner looks at the descriptor by itself. */
unsigned sleeper_add(struct sleeper *sleeper, int fd, short events);

/* What poll(2) said of the descriptor at `index`; 0: nothing. */
short sleeper_revents(const struct sleeper *sleeper, unsigned index);

/* Makes the sleep end at `at_ms` at the latest. */
void sleeper_until(struct sleeper *sleeper, int64_t at_ms);

struct loop {
    int signals;         /* the signalfd; -1: signals have their default effect */
    bool takes_ignored;  /* set it before loop_take_signals(), to take the signals that are ignored,
                            too */
    int timer;           /* the timerfd on CLOCK_BOOTTIME; -1 until it is needed */
    sigset_t taken;      /* the signals that loop_take_signals() blocked */
    sigset_t mask_found; /* the signal mask before loop_take_signals() */
    loop_on_signal *on_signal;
    void *arg;
    bool signalled;       /* a signal has arrived, other than CHLD, WINCH, CONT and URG */
    bool watch_outputs;   /* end the wait when stdout or stderr has lost its reader */
    bool output_gone;     /* stdout or stderr lost its reader, which ended a wait */
    int watched;          /* the descriptor of loop_watch_end() or loop_poll_end(), or -1 */
    bool watched_gone;    /* the watched process has ended, which ended a wait */
    int64_t next_poll_ms; /* after loop_poll_end(): when to read `watched` next; else CLOCK_NEVER */
};

/* Prepares a loop that takes no signals. It opens descriptors only when it needs them. */
void loop_init(struct loop *loop);

/* Blocks the signals that end a wait or that the command must get (HUP INT QUIT TERM USR1 USR2
 * WINCH CHLD), and passes each one to `on_signal`, with `arg`. If `on_signal` is NULL, the signals
 * are dropped. A signal that is ignored now stays ignored, as nohup wants it, unless
 * `takes_ignored`. A second call only changes the handler. FAILED/71: the kernel has no descriptor
 * left, or refuses a call. */
enum outcome loop_take_signals(struct loop *loop, loop_on_signal *on_signal, void *arg,
                               struct error *why);

/* For a process that was made after loop_take_signals() and shares the signalfd: opens a signalfd
 * of its own, for the same signals and those in `extra`. The signals in `extra` arrive even if they
 * are ignored. FAILED/71. */
enum outcome loop_retake_signals(struct loop *loop, const sigset_t *extra,
                                 loop_on_signal *on_signal, void *arg, struct error *why);

/* Sets whether a wait ends when stdout or stderr is a pipe or socket that has lost its reader. */
void loop_watch_outputs(struct loop *loop, bool watch);

/* Watches `fd`, a descriptor that becomes readable for good when something ends (a pidfd). That
 * ends a single wait, the current or the next one: what vlock does after it must not be stopped
 * again. -1: watch nothing. The loop does not close `fd`. */
void loop_watch_end(struct loop *loop, int fd);

/* loop_watch_end() for a kernel without pidfds. `stat` is an open /proc/PID/stat, which the loop
 * reads ten times a second. */
void loop_poll_end(struct loop *loop, int stat);

/* In a forked process: makes the loop its own. It keeps the signalfd, which gives each process that
 * reads it the signals of that process. */
void loop_forked(struct loop *loop);

/* Sleeps until one of the `count` descriptors in `fds` is ready, the deadline has come, or a signal
 * ends the wait. `count` is at most POLLSET_MAX_FDS; an fd < 0 is skipped. If a signal and a
 * descriptor come together, the signal wins. */
enum wake loop_wait(struct loop *loop, struct pollfd *fds, unsigned count, int64_t deadline_ms);

/* loop_wait() for the descriptors and the deadline in `sleeper`. Sets their `revents`. */
enum wake loop_sleep_for(struct loop *loop, struct sleeper *sleeper);

/* Sleeps until the deadline. Returns WAKE_DEADLINE, or WAKE_STOP if the wait ended earlier. */
enum wake loop_sleep(struct loop *loop, int64_t deadline_ms);

/* Reads from `fd` to its end, or `size` bytes, and returns how many. Returns -1 with errno on
 * failure: ETIMEDOUT at the deadline, EINTR if the wait ended with WAKE_STOP. */
ssize_t loop_read(struct loop *loop, int fd, char *to, size_t size, int64_t deadline_ms);

/* Returns true if `fd` can be written to within `timeout_ms`. Signals wait until then. */
bool loop_writable(int fd, int timeout_ms);

#endif
