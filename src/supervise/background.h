/* background.h - keeps the lock for the processes that a command has left running when it exits.
 *
 * They may be a part of the job, such as the compressor in `pg_dump > >(xz >f)`, or a server that
 * never ends, and vlock cannot tell which. So by default it waits for a limited time. It does not
 * wait for a daemon, which is a process in another session, unless that is a script or step under
 * our lock. At the limit, the processes of a command that has succeeded go on. Those of a failed
 * command are stopped, because they would work beside the next try.
 *
 * With --wait-children there is no limit, and daemons count too. Until the wait is over, the run
 * has no result. */
#ifndef VLOCK_SUPERVISE_BACKGROUND_H
#define VLOCK_SUPERVISE_BACKGROUND_H

#include <stdbool.h>
#include <stdint.h>

struct supervised;

/* Times are CLOCK_BOOTTIME ms. */
struct background {
    bool is_awaited;    /* the command has exited, and we wait for its descendants */
    bool has_told;      /* the terminal was told of the wait */
    bool has_lost_work; /* a signal in the wait has ended one of the processes */
    bool is_abandoned;  /* the wait has ended, and the processes that remain go on */
    int64_t since_ms, until_ms;
    int64_t daemon_poll_at_ms; /* --wait-children: next check whether only daemons remain */
    int64_t daemons_ms;        /* since when only daemons remain; 0: others remain too */
};

/* Begins the wait if the options and the end of the command call for one. Call it when the command
 * has exited, and so have any orphans to which we relayed its fatal signal. */
void background_begin_wait(struct supervised *s, bool may_have_any);

/* Call it after reaping. Notes whether a signal in the wait has ended a process. */
void background_check_reaped(struct supervised *s);

/* Ends the wait if it is over. `any_left` says whether any descendant lives, even a daemon. */
void background_poll(struct supervised *s, bool any_left);

/* Returns when background_poll() must be called again, at the latest. */
int64_t background_next_poll_ms(const struct supervised *s);

/* Names the processes that go on although we have waited for them. Call it last. */
void background_warn_if_abandoned(struct supervised *s);

#endif
