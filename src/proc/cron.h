/* cron.h - tells whether cron or at(1) has started this process. They mail what a job prints. */
#ifndef VLOCK_PROC_CRON_H
#define VLOCK_PROC_CRON_H

#include <stdbool.h>

/* Returns true if stderr is no terminal, this is no CI job, and one of these holds:
 *
 * - The environment is that of cron: it names a user, but neither a terminal nor an ssh connection.
 *   A service of systemd has the same, but its stderr is the journal's socket.
 * - A cron daemon is an ancestor. sudo sets TERM, and BusyBox's cron passes on its own.
 *
 * The first call may read /proc. Later calls return the same result. */
bool cron_is_caller(void);

#endif
