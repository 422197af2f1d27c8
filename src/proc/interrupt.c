/* interrupt.c - records the signal that interrupts a wait, and derives vlock's exit from it. */
#include "proc/interrupt.h"

#include <signal.h>

#include "base/exits.h"

bool interrupt_on_signal(void *arg, const struct signalfd_siginfo *info) {
    struct interrupt *interrupt = arg;

    if (info->ssi_signo == SIGCHLD || info->ssi_signo == SIGWINCH)
        return false; /* these do not end a wait */
    if (!interrupt->signo)
        interrupt->signo = (int)info->ssi_signo;
    return true;
}

int interrupt_status(const struct interrupt *interrupt, const struct loop *loop) {
    if (interrupt->signo)
        return EXIT_SIGNAL_BASE + interrupt->signo;
    return loop->output_gone ? EXIT_SIGNAL_BASE + SIGPIPE : EXIT_BUG;
}
