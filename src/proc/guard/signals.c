/* signals.c - which of the signals that vlock gets must be sent to the command.
 *
 * A signal that reaches the main process is meant for the command. If it was sent to the whole
 * process group, the command has it already and would get it twice. A receiver cannot see which
 * other processes got the signal. So the guard compares the main process's copy, which names the
 * sender, with the copies that the guard and the signal listener got:
 *
 *   the terminal sent the signal         it went to the group     (Ctrl-C)
 *   the guard got one from that sender   it went to single pids   (pidof, killall)
 *   only the signal listener got one     it went to the group
 *   neither got one                      it went to the main process alone
 *
 * In the command's first moments there is no signal listener. A signal from the command itself then
 * counts as one to the group if the command exits at once, as after `trap 'kill 0' EXIT`.
 *
 * A signal that went to the group is not sent if the command is in that group. If the command has a
 * group of its own (timeout, setsid, a shell), that whole group gets it: system(3) ignores Ctrl-C,
 * and leaves it to its child. Every other signal is sent to the command.
 *
 * A copy may arrive late. The guard is in a session of its own. So a signal that reaches both the
 * guard and the signal listener was sent to each of them by pid, and the higher pid gets it later.
 * If the guard gets its copy after deciding not to send the signal, it sends the signal then. If
 * the signal listener gets its copy after the guard has sent the signal, that copy is dropped. So
 * the command never misses a signal, and at worst receives it twice.
 *
 * If a sender signals the main process and the signal listener but not the guard, that looks like a
 * signal to the group. A copy older than one second does not count, as another process may have got
 * the sender's pid. */
#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "proc/guard/internal.h"

enum {
    MAX_LISTENER_POLLS = 100, /* the most 1 ms waits for the signal listener, per signal */
    /* The number of 1 ms waits after which the guard may conclude that the signal listener has not
     * received the same signal. */
    MIN_LISTENER_POLLS = 5,
    /* The length of the time window to which MAX_WAIT_MS applies. */
    WAIT_WINDOW_MS = 2000,
    /* The longest that the guard waits for the signal listener in one window, so that a flood of
     * signals cannot prevent the renewal of the lease. */
    MAX_WAIT_MS = 300,
    MAX_AGE_MS = 1000,
    LISTENER_LATE_MS = 60000 /* a stopped listener may report a signal this much later */
};

/* Whether a signal that the main process received was sent to single pids or to the process
 * group. */
enum signal_scope {
    SCOPE_PIDS,
    SCOPE_GROUP,
    /* The signal listener has this signal, but has not reported its sender in time. */
    SCOPE_MAYBE_GROUP
};

/* ---- recent senders of each signal ---- */

static bool is_recent_sender_entry(const struct sender_count *entry, int64_t now_ms) {
    return entry->count && now_ms - entry->at_ms <= MAX_AGE_MS;
}

/* Counts one signal from `sender`. Returns true if the table was full, so that the valid entry of
 * another sender was evicted. */
static bool count_signal_and_check_if_evicted(struct signal_senders *senders, pid_t sender,
                                              int64_t at_ms) {
    struct sender_count *to = &senders->of[0];
    bool evicted;

    for (unsigned i = 0; i < SENDERS; i++) {
        struct sender_count *entry = &senders->of[i];
        if (is_recent_sender_entry(entry, at_ms) && entry->sender == sender) {
            entry->count++;
            entry->at_ms = at_ms;
            return false;
        }
        if (!is_recent_sender_entry(entry, at_ms) ||
            (is_recent_sender_entry(to, at_ms) && entry->at_ms < to->at_ms))
            to = entry;
    }
    evicted = is_recent_sender_entry(to, at_ms);
    *to = (struct sender_count){.sender = sender, .count = 1, .at_ms = at_ms};
    return evicted;
}

/* Decrements the count of `sender`. Returns false if the sender has no valid entry. */
static bool decrement_sender_count(struct signal_senders *evidence, pid_t sender) {
    int64_t now_ms = clock_now_ms();

    for (unsigned i = 0; i < SENDERS; i++)
        if (is_recent_sender_entry(&evidence->of[i], now_ms) && evidence->of[i].sender == sender) {
            evidence->of[i].count--;
            return true;
        }
    return false;
}

/* Moves the signals that the signal listener has queued into `evidence`, except those that are to
 * be ignored. */
static void collect_listener_signals(struct guard *guard) {
    struct signal_record record;

    while (guard_dequeue_signal(&guard->shared->listener_signals, &record))
        if (!decrement_sender_count(&guard->evidence->listener_to_ignore[record.signo],
                                    record.sender))
            count_signal_and_check_if_evicted(&guard->evidence->listener_signals[record.signo],
                                              record.sender, record.at_ms);
}

/* Removes the signal listener's copies of the signal in `record`, which the main process received.
 * Returns false if there are none. Removes all copies from that sender, because the main process
 * may receive several quick signals as one while the signal listener receives each. A leftover copy
 * would make the next signal to the main process alone look like one to the group. */
static bool remove_signal_from_listener_records(struct guard *guard,
                                                const struct signal_record *record) {
    struct signal_senders *listener_signals = &guard->evidence->listener_signals[record->signo];

    if (!decrement_sender_count(listener_signals, record->sender))
        return false;
    for (unsigned i = 0; i < SENDERS; i++)
        if (listener_signals->of[i].sender == record->sender)
            listener_signals->of[i].count = 0;
    return true;
}

/* Arranges for the signal listener's next report of this signal and sender to be ignored. */
static void ignore_next_signal_at_listener(struct guard *guard,
                                           const struct signal_record *record) {
    count_signal_and_check_if_evicted(&guard->evidence->listener_to_ignore[record->signo],
                                      record->sender, clock_now_ms() + LISTENER_LATE_MS);
}

/* The signal listener may have received the same signal as the main process. Discards the
 * listener's record of it, now or when it arrives, so that the record is not matched with a later
 * signal. */
static void discard_duplicate_signal_at_listener(struct guard *guard,
                                                 const struct signal_record *record) {
    collect_listener_signals(guard);
    if (!remove_signal_from_listener_records(guard, record))
        ignore_next_signal_at_listener(guard, record);
}

static bool is_same_process_group(pid_t pid, pid_t other) {
    pid_t group = getpgid(other);

    return group >= 0 && group == getpgid(pid);
}

/* Sleeps for 1 ms. Returns false if the guard has waited too long already: the command may then get
 * a signal twice. */
static bool sleep_1ms_unless_waited_too_long(struct guard *guard) {
    int64_t now_ms = clock_now_ms();

    if (now_ms - guard->waits_from_ms > WAIT_WINDOW_MS) {
        guard->waits_from_ms = now_ms;
        guard->waited_ms = 0;
    }
    if (guard->waited_ms >= MAX_WAIT_MS)
        return false;
    poll(NULL, 0, 1);
    guard->waited_ms += clock_now_ms() - now_ms;
    return true;
}

/* Returns SCOPE_GROUP if the signal listener has received the signal too, and SCOPE_PIDS if it has
 * not.
 *
 * The main process may get the signal before kill(2) has reached the rest of the group. kill(2)
 * holds the kernel's task list lock meanwhile, so the guard calls setpgid(), which waits for that
 * lock. A sender may also signal one process after another (a service manager), so the guard waits
 * a few milliseconds. If the signal is still pending in the signal listener, the guard waits until
 * the signal listener has queued it. */
static enum signal_scope ask_listener_whether_sent_to_group(struct guard *guard,
                                                            const struct signal_record *record) {
    const struct shared *shared = guard->shared;
    bool idle = true;

    if (shared->listener_pid <= 0 || !is_same_process_group(guard->main_pid, shared->listener_pid))
        return SCOPE_PIDS;
    setpgid(0, 0); /* fails for a session leader, but only after taking the lock */
    for (int polls = 0; polls < MAX_LISTENER_POLLS; polls++) {
        /* The order matters: the signal listener sets `listener_reading` before it reads a pending
         * signal. */
        idle = !guard_is_signal_pending(shared->listener_pid, (unsigned)record->signo) &&
               !shared->listener_reading;
        collect_listener_signals(guard);
        if (idle && remove_signal_from_listener_records(guard, record))
            return SCOPE_GROUP;
        if (idle && polls >= MIN_LISTENER_POLLS)
            return SCOPE_PIDS;
        if (!sleep_1ms_unless_waited_too_long(guard))
            break;
    }
    /* Timed out. Discard both a copy that the signal listener has queued and one that is still to
     * come: either would make the next signal to the main process alone look like one to the
     * group. */
    remove_signal_from_listener_records(guard, record);
    ignore_next_signal_at_listener(guard, record);
    return idle ? SCOPE_PIDS : SCOPE_MAYBE_GROUP;
}

/* Waits a moment for the command to exit, and returns true if it has. Does not reap it. */
static bool exits_at_once(struct guard *guard) {
    siginfo_t info = {.si_pid = 0};

    while (waitid(P_PID, (id_t)guard->command, &info, WEXITED | WNOHANG | WNOWAIT) == 0 &&
           !info.si_pid)
        if (!sleep_1ms_unless_waited_too_long(guard))
            return false;
    return true;
}

/* Finds out whether the signal was sent to single pids or to the whole process group. The rules are
 * in the table at the head of this file. */
static enum signal_scope detect_if_sent_to_group_or_pids(struct guard *guard,
                                                         const struct signal_record *record) {
    if (record->terminal) {
        if (guard->shared->listener_pid > 0)
            discard_duplicate_signal_at_listener(guard, record);
        return SCOPE_GROUP;
    }
    if (record->is_early && record->sender == guard->command && exits_at_once(guard))
        return SCOPE_GROUP;
    if (decrement_sender_count(&guard->evidence->guard_signals[record->signo], record->sender)) {
        discard_duplicate_signal_at_listener(guard, record);
        return SCOPE_PIDS;
    }
    return ask_listener_whether_sent_to_group(guard, record);
}

/* Records a signal that was not forwarded because it seemed to go to the whole group. If the guard
 * later gets the signal too, the signal was sent by pid, and is forwarded after all. */
static void record_suppressed_signal(struct guard *guard, const struct signal_record *record) {
    if (!record->terminal &&
        count_signal_and_check_if_evicted(&guard->evidence->suppressed[record->signo],
                                          record->sender, clock_now_ms()))
        /* The evicted sender can no longer be matched, so forward its signal to be safe. */
        guard->late_signals |= (uint64_t)1 << record->signo;
}

/* ---- for the loop of the guard ---- */

void guard_record_signal(struct guard *guard, const struct signalfd_siginfo *info) {
    pid_t sender = (pid_t)info->ssi_pid;
    unsigned signo = info->ssi_signo;

    /* For later signals, the main process wakes the guard again. */
    guard->handle_up_to = guard->shared->main_signals.put;
    if (signo == GUARD_WAKE || signo >= SIGNALS || guard_is_sent_by_main_process(guard, info))
        return;
    if (decrement_sender_count(&guard->evidence->suppressed[signo], sender))
        guard->late_signals |= (uint64_t)1 << signo;
    else
        count_signal_and_check_if_evicted(&guard->evidence->guard_signals[signo], sender,
                                          clock_now_ms());
}

void guard_await_signals(struct guard *guard) {
    const struct signal_queue *queue = &guard->shared->main_signals;

    while (queue->put == queue->taken && sleep_1ms_unless_waited_too_long(guard))
        continue;
    guard->handle_up_to = queue->put;
}

int guard_next_signal(struct guard *guard, pid_t command, enum guard_destination *destination) {
    struct signal_queue *main_signals = &guard->shared->main_signals;
    struct signal_record record;

    collect_listener_signals(guard);
    *destination = GUARD_TO_COMMAND;
    if (main_signals->taken != guard->handle_up_to && guard_dequeue_signal(main_signals, &record)) {
        enum signal_scope scope = detect_if_sent_to_group_or_pids(guard, &record);

        if (scope != SCOPE_PIDS || record.hang_up)
            guard->for_group |= (uint64_t)1 << record.signo;
        if (guard_is_termination_signal(record.signo) &&
            (scope == SCOPE_PIDS || record.sender != guard->command))
            guard->has_foreign_signal = true;
        if (scope != SCOPE_PIDS && command && !is_same_process_group(guard->main_pid, command)) {
            *destination = GUARD_TO_ITS_GROUP;
        } else if (scope == SCOPE_GROUP) {
            *destination = GUARD_NOWHERE;
            record_suppressed_signal(guard, &record);
        }
        guard->shared->unrelayed &= ~(1U << record.signo);
        return record.signo;
    }
    guard->late_signals |= guard_take_overflowed_signals(main_signals);
    for (int signo = 1; guard->late_signals && signo < SIGNALS; signo++) {
        uint64_t bit = (uint64_t)1 << signo;
        if (guard->late_signals & bit) {
            guard->late_signals &= ~bit;
            guard->shared->unrelayed &= ~(unsigned)bit;
            return signo;
        }
    }
    return 0;
}

bool guard_was_sent_to_group(const struct guard *guard, int signo) {
    return guard->for_group >> signo & 1;
}
