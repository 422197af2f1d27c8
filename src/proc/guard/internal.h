/* internal.h - types and functions that the files of this folder share.
 *
 * main_process.c runs in the main process and forks the guard. guard.c runs in the guard, and
 * signals.c decides which signals the guard forwards. listener.c is the signal
 * listener, a process that records the signals sent to the process group. shared.c has the
 * queues between the three. */
#ifndef VLOCK_PROC_GUARD_INTERNAL_H
#define VLOCK_PROC_GUARD_INTERNAL_H

#include "proc/guard/guard.h"

enum {
    STDERR_RING_BYTES = 8192, /* the size of stderr_ring; must be a power of two */
    SIGNALS = 32,             /* greater than the number of every forwarded signal */
    SIGNAL_QUEUE_SIZE = 64,   /* records in a signal_queue; must be a power of two */
    SENDERS = 4,              /* senders that are tracked for each signal */
    /* The main process's longest sleep while there is a deadline, because the clock of poll() stops
     * during a system suspend. */
    MAIN_SLEEP_MS = 5000,
    /* The main process and the guard send each other this signal to say "check the shared memory".
     * Other processes ignore it by default. */
    GUARD_WAKE = SIGURG
};

/* One received signal, with its sender. */
struct signal_record {
    int signo;
    pid_t sender;  /* the sender's pid; 0 for the kernel or a process outside our pid namespace */
    bool terminal; /* the terminal sent the signal to its foreground process group */
    /* SIGHUP from a closed terminal, sent only to the main process as session leader. */
    bool hang_up;
    bool is_early; /* the main process received the signal before it started the signal listener */
    int64_t at_ms; /* when the signal listener received the signal (CLOCK_BOOTTIME) */
};

/* A ring buffer of signals, with one writing and one reading process. If it is full, a signal only
 * sets its bit in `lost`. */
struct signal_queue {
    _Atomic unsigned put, taken;
    _Atomic uint64_t lost;
    struct signal_record record[SIGNAL_QUEUE_SIZE];
};

/* The memory that the main process, the guard and the signal listener share. */
struct shared {
    struct guard_state state;
    _Atomic bool stopped; /* the main process is stopped, or about to stop */
    /* The guard wants the main process to start the signal listener. */
    _Atomic bool listener_wanted;
    /* The signal listener may have read a signal from its signalfd, but not queued it yet. */
    _Atomic bool listener_reading;
    /* The pid of the signal listener; 0 if it is not running. */
    _Atomic pid_t listener_pid;
    /* Bit N is set once the main process has received signal N. */
    _Atomic unsigned got;
    /* The same, until the guard has handled the signal. */
    _Atomic unsigned unrelayed;
    /* The main process reads each signal into this, so the guard sees it before it is recorded. */
    struct signalfd_siginfo reading;
    /* The total numbers of bytes written to `stderr_ring` and read from it. */
    _Atomic unsigned put, taken;
    struct error why; /* why the guard failed to start */
    /* The signals that the main process has received, queued for the guard. */
    struct signal_queue main_signals;
    /* The signals that the signal listener has received, queued for the guard. */
    struct signal_queue listener_signals;
    /* Lines that the main process must write to stderr. */
    char stderr_ring[STDERR_RING_BYTES];
};

/* Counts how often the guard or the signal listener has received one signal from one sender.
 * signals.c matches these deliveries with those to the main process, to tell whether the
 * whole process group was signalled. */
struct sender_count {
    pid_t sender;
    unsigned count;
    int64_t at_ms;
};
struct signal_senders {
    struct sender_count of[SENDERS];
};

/* For each signal number, the recent senders, by which process received their signal. */
struct signal_evidence {
    struct signal_senders guard_signals[SIGNALS];    /* received by the guard */
    struct signal_senders listener_signals[SIGNALS]; /* received by the signal listener */
    /* The senders whose next signal to the signal listener is to be ignored. */
    struct signal_senders listener_to_ignore[SIGNALS];
    /* The senders whose signal was not forwarded to the command, because the signal listener had
     * received it too, so that it seemed to have gone to the whole process group. */
    struct signal_senders suppressed[SIGNALS];
};

struct guard {
    struct shared *shared;
    pid_t self, main_pid, command;
    /* The Unix socket over which guard_share_fd() sends descriptors, or -1. Nobody receives them: a
     * descriptor stays open while it is in the socket's queue. */
    int fd_socket;
    /* The main process's signalfds, which the guard has inherited; or -1. */
    int main_fds[2];
    struct loop *loop;
    const struct guard_job *job;
    bool on_gvisor;
    bool monitoring; /* guard_start_monitoring() was called */
    /* The recent senders of each signal. guard_process_main() sets this pointer. */
    struct signal_evidence *evidence;
    /* Bit mask of signals that are still to be forwarded to the command, because they were wrongly
     * suppressed or did not fit into a table or queue. */
    uint64_t late_signals;
    /* Bit mask of the signals that were sent to the whole process group. */
    uint64_t for_group;
    /* A termination signal has come that the command has not sent to its own process group. */
    bool has_foreign_signal;
    /* The guard reads the queue `main_signals` only up to this index, and then returns to its event
     * loop. */
    unsigned handle_up_to;
    /* The guard limits how long it waits for the signal listener in each time window.
     * `waits_from_ms` is the start of the current window, and `waited_ms` the time waited in it. */
    int64_t waits_from_ms;
    int64_t waited_ms;
};

/* Returns the pending signals of a process, with bit N - 1 for signal N; 0 if they cannot be seen.
 */
uint64_t guard_pending_signals(pid_t pid);

/* Returns true if the signal is pending for the process; false also if that cannot be seen. */
bool guard_is_signal_pending(pid_t pid, unsigned signo);

/* Appends a signal to the queue. If an equal record is still unread, only updates its time, as the
 * kernel merges pending signals. */
void guard_enqueue_signal(struct signal_queue *queue, const struct signal_record *record);

/* Removes the oldest record from the queue. Returns false if the queue is empty. */
bool guard_dequeue_signal(struct signal_queue *queue, struct signal_record *record);

/* Returns and clears the bit mask of the signals that did not fit into the queue. */
uint64_t guard_take_overflowed_signals(struct signal_queue *queue);

/* The main process calls these to start and to kill the signal listener.
 * guard_start_signal_listener() does nothing if the guard has not requested the signal listener, or
 * if it is running already. `taken` are the signals that the main process forwards; `title` is its
 * process title. */
void guard_start_signal_listener(struct shared *shared, const struct title *title,
                                 const sigset_t *taken);
void guard_kill_signal_listener(struct shared *shared);

/* Writes the queued lines to stderr. If stderr blocks, waits at most `timeout_ms`. Only one process
 * may call this: the main process, or the guard once the main process is dead. */
void guard_flush_stderr(struct shared *shared, int timeout_ms);

/* The entry point of the guard, which is a child of guard->main_pid. */
_Noreturn void guard_process_main(struct guard *guard);

#endif
