/* relay.h - which process of a supervised command gets which signal, and which signal has ended it.
 * supervise.c decides what follows from that for the lock. */
#ifndef VLOCK_KEEP_RELAY_H
#define VLOCK_KEEP_RELAY_H

#include "keep/supervise.h"

/* Returns the signal to vlock that has ended the command, or 0. At SIGHUP, zsh exits with 1. */
int relay_fatal_signal(const struct supervised *s);

/* Returns true if vlock has got this signal, and it asks vlock to end. Also finds a signal to the
 * group that FRONT has not read yet. */
bool relay_is_asked_by(const struct supervised *s, int signo);

/* Returns true if the command's trap may have exited because of SIGHUP or SIGQUIT. A command that
 * goes on, and succeeds later, has taken the signal for a request to reload. */
bool relay_has_hung_up(const struct supervised *s);

/* Sends the heirs what they have not had yet: the fatal signal, SIGTERM, and all that have come
 * since `since_ms`. `of_text`: the new heirs were children of the shell of -c. Returns true if an
 * heir lives. */
bool relay_to_heirs(struct supervised *s, int64_t since_ms, bool of_text);

/* Sends the command, or its heirs, the signals that are meant for them. */
void relay_signals(struct supervised *s);

#endif
