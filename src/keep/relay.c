/* relay.c - passes signals on to the command and its heirs. */
#include "keep/relay.h"

#include <signal.h>

#include "base/clock.h"

enum { HANG_UP_MS = 5000 }; /* a command that exits so soon after SIGHUP may have ended of it */

int relay_fatal_signal(const struct supervised *s) {
    int status = child_exit_status(&s->child), signo = status - EXIT_SIGNAL_BASE;
    int64_t hung_up_ms = s->relayed_ms[SIGHUP];

    if (status == 1 && guard_asks_to_end(SIGHUP) &&
        (!hung_up_ms || clock_now_ms() - hung_up_ms < HANG_UP_MS))
        signo = SIGHUP;
    return guard_has_got(s->guard, signo) ? signo : 0;
}

bool relay_is_asked_by(const struct supervised *s, int signo) {
    return guard_asks_to_end(signo) && guard_has_got(s->guard, signo);
}

bool relay_has_hung_up(const struct supervised *s) {
    static const int signals[] = {SIGHUP, SIGQUIT};

    for (size_t i = 0; i < sizeof signals / sizeof *signals; i++) {
        int64_t came_ms = s->relayed_ms[signals[i]];

        if (relay_is_asked_by(s, signals[i]) &&
            (child_exit_status(&s->child) || !came_ms || clock_now_ms() - came_ms < HANG_UP_MS))
            return true;
    }
    return false;
}

/* Returns the signals by which to tell a process that would never end of the fatal one: it ignores
 * them all. A program in the foreground of -c may ignore the signal, as it may without -c. A shell
 * starts the others with SIGINT and SIGQUIT ignored. That shows nothing if vlock ignores SIGINT.
 *
 * Only SIGTERM and SIGINT tell every program to end. A helper may take another signal for a request
 * to reload, so that one is only for a program that is known to be in the foreground of -c. */
static uint32_t deaf_signals(const struct supervised *s, bool of_text) {
    if (s->ended_by != SIGINT && s->ended_by != SIGTERM && !relay_is_asked_by(s, SIGTERM))
        return of_text && guard_asks_to_end(SIGINT) ? 1U << SIGINT | 1U << SIGQUIT : TREE_ALL_DEAF;
    if (!of_text || s->ended_by == SIGINT)
        return 1U << s->ended_by;
    return guard_asks_to_end(SIGINT) ? 1U << s->ended_by | 1U << SIGINT | 1U << SIGQUIT : 0;
}

bool relay_to_heirs(struct supervised *s, int64_t since_ms, bool of_text) {
    uint32_t due = 0;

    for (int signo = 1; signo < TREE_SIGNALS; signo++)
        if (s->relayed_ms[signo] &&
            (signo == s->ended_by || signo == SIGTERM || s->relayed_ms[signo] >= since_ms))
            due |= 1U << signo;
    s->heirs.session = guard_session(s->guard);
    return tree_pass_on(s->tree, &s->heirs, due, deaf_signals(s, of_text));
}

/* Sends a signal to the command, which runs. */
static void relay(struct supervised *s, int signo, enum guard_way way) {
    void (*send)(const struct child *, int) =
        way == GUARD_TO_ITS_GROUP ? child_signal_group : child_signal;

    if (way != GUARD_NOWHERE) {
        send(&s->child, signo);
        if (s->child.stopped) /* only then can it handle the signal; timeout(1) does the same */
            send(&s->child, SIGCONT);
    }
    /* A shell outlives these, and counts on a terminal to send them to its programs. */
    if (signo == SIGINT || signo == SIGQUIT || signo == SIGWINCH) {
        s->heirs.session = guard_session(s->guard);
        tree_pass_through(s->tree, &s->heirs, s->child.pid, signo);
    }
}

void relay_signals(struct supervised *s) {
    enum guard_way way;
    int signo;

    while ((signo = guard_next_signal(s->guard, s->has_heirs ? 0 : s->child.pid, &way)) != 0) {
        pid_t group = way == GUARD_NOWHERE ? guard_group(s->guard) : s->child.pid;

        tree_note_signal(&s->heirs, signo, way == GUARD_TO_COMMAND ? -1 : group);
        s->relayed_ms[signo] = clock_now_ms();
        if (s->has_heirs)
            relay_to_heirs(s, s->relayed_ms[signo], false);
        else
            relay(s, signo, way);
    }
}
