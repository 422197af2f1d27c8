/* exits.h - every exit status of vlock, in one list.
 *
 * The numbers are part of vlock's command line interface; most of them come from sysexits.h. The
 * list is an X-macro, so that `vlock help` prints the same sentences; tests/project/agreement.bats
 * compares the manual with it. `run` also returns the status of its command, and 128+N if signal N
 * ended the command or the wait. */
#ifndef VLOCK_BASE_EXITS_H
#define VLOCK_BASE_EXITS_H

#define EXIT_STATUSES(X)                                                                          \
    X(EXIT_DONE, 0, "done; for owned and locked: yes")                                            \
    X(EXIT_NO, 1,                                                                                 \
      "for owned and locked: no; for list --late: jobs are late; for doctor: there are warnings") \
    X(EXIT_USAGE, 64, "usage: unknown option, bad duration, bad name")                            \
    X(EXIT_DATA, 65,                                                                              \
      "the token file is malformed or for another lock or store, or the "                         \
      "lock has no expiry to extend or reset; for crontab: a bad line")                           \
    X(EXIT_NO_TOKEN, 66,                                                                          \
      "no token, or the named token file is missing or empty; for crontab: unreadable input")     \
    X(EXIT_UNREACHABLE, 69, "the store cannot be reached, or did not answer in time")             \
    X(EXIT_BUG, 70, "a bug in vlock")                                                             \
    X(EXIT_SYSTEM, 71, "the system refused something (fork, memory, local I/O)")                  \
    X(EXIT_CANNOT_WRITE, 73,                                                                      \
      "the token file, the answer, or the local store's directory "                               \
      "cannot be written")                                                                        \
    X(EXIT_BUSY, 75,                                                                              \
      "busy: someone else holds the lock, or a grace period blocks it, and the wait is over; "    \
      "the run was superseded; the answer to a question was no")                                  \
    X(EXIT_PROTOCOL, 76, "the server's reply makes no sense, or a lock file is damaged")          \
    X(EXIT_REFUSED, 77,                                                                           \
      "refused: password, ACL, read-only replica, a server that "                                 \
      "takes no writes, TLS verification, a directory or token file of another user")             \
    X(EXIT_CONFIG, 78,                                                                            \
      "configuration: no store is set, empty or malformed URL or variable, bad configuration "    \
      "file, unknown time zone; for list --late: no job has a schedule; --match: no lock "        \
      "matches")                                                                                  \
    X(EXIT_NOT_OWNED, 79,                                                                         \
      "not owned: the token no longer holds the lock; for run: the lock was lost while the "      \
      "command ran; for break and stop: the holder has changed")                                  \
    X(EXIT_TIMED_OUT, 124, "run: stopped by --max-runtime")                                       \
    X(EXIT_CANNOT_EXECUTE, 126, "run: the command cannot be executed")                            \
    X(EXIT_NOT_FOUND, 127, "run: the command was not found")

enum exit_status {
#define X(name, number, sentence) name = (number),
    EXIT_STATUSES(X)
#undef X
        EXIT_SIGNAL_BASE = 128 /* + N: signal N ended the command, or the wait */
};

/* Returns the machine-readable name of a status, such as "busy", or "error" if it has no name. */
const char *exit_status_name(enum exit_status status);

#endif
