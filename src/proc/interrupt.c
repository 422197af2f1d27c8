/* interrupt.c - records the signal that interrupts a wait, and derives vlock's exit from it. */
#include "proc/interrupt.h"

#include <signal.h>
#include <stddef.h>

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

int interrupt_reraise_sigint(int status, const struct startup_state *startup,
                             const struct loop *loop) {
    struct sigaction normal = {.sa_handler = SIG_DFL};
    sigset_t mask = loop->saved_mask;

    if (status != EXIT_SIGNAL_BASE + SIGINT)
        return status;
    sigaction(SIGINT, &normal, NULL);
    sigdelset(&mask, SIGINT);
    raise(SIGINT); /* pending until the next line unblocks it */
    child_restore_startup_state(startup, &mask);
    return status;
}
