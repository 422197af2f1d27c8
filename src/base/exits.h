/* exits.h - every exit status of vlock, in one list.
 *
 * The numbers are part of vlock's command line interface; most of them come from sysexits.h. The
 * list is an X-macro, so that `vlock help` prints the same sentences; tests/project/agreement.bats
 * compares the manual with it. `run` also returns the status of its command, and 128+N if signal N
 * ended the command or the wait. */
#ifndef VLOCK_BASE_EXITS_H
#define VLOCK_BASE_EXITS_H

#define EXIT_STATUSES(X)                                                                           \
    X(EXIT_DONE, 0, "success; for owned and locked, the answer is yes")                            \
    X(EXIT_NO, 1,                                                                                  \
      "for owned and locked, the answer is no; list --late has found late jobs; doctor has "       \
      "warnings")                                                                                  \
    X(EXIT_USAGE, 64, "usage error, such as an unknown option or a bad duration")                  \
    X(EXIT_DATA, 65,                                                                               \
      "bad data: the token file is malformed or belongs to another lock or store; a lock that "    \
      "never expires cannot be extended; crontab cannot convert a line")                           \
    X(EXIT_NO_TOKEN, 66,                                                                           \
      "there is no token, or the token file is missing or empty; crontab cannot read its input")   \
    X(EXIT_UNREACHABLE, 69, "the store cannot be reached, or did not answer in time")              \
    X(EXIT_BUG, 70, "a bug in vlock")                                                              \
    X(EXIT_SYSTEM, 71, "a system error, such as too little memory or a failed fork")               \
    X(EXIT_CANNOT_WRITE, 73,                                                                       \
      "vlock cannot write the token file, its output, or the directory of a local store")          \
    X(EXIT_BUSY, 75,                                                                               \
      "busy: the lock was still held or blocked when the wait ended; a newer run has replaced "    \
      "this one; you have answered no to a question")                                              \
    X(EXIT_PROTOCOL, 76,                                                                           \
      "vlock cannot understand the lock server's reply, or a lock file is damaged")                \
    X(EXIT_REFUSED, 77,                                                                            \
      "refused: a wrong password, a missing permission, a lock server that accepts no writes, a "  \
      "failed TLS verification, or another user's directory or token file")                        \
    X(EXIT_CONFIG, 78,                                                                             \
      "configuration error: no store is set, or a URL, variable, configuration file or time zone " \
      "is bad; list --late has found no job with a schedule; --match has found no lock")           \
    X(EXIT_NOT_OWNED, 79,                                                                          \
      "lock lost: your token does not hold the lock, or the lock was lost while the command ran; " \
      "break or stop has found that the holder has changed")                                       \
    X(EXIT_TIMED_OUT, 124, "--max-runtime has stopped the command")                                \
    X(EXIT_CANNOT_EXECUTE, 126, "the command cannot be executed")                                  \
    X(EXIT_NOT_FOUND, 127, "the command was not found")

enum exit_status {
#define X(name, number, sentence) name = (number),
    EXIT_STATUSES(X)
#undef X
        EXIT_SIGNAL_BASE = 128 /* + N: signal N ended the command, or the wait */
};

/* Returns the machine-readable name of a status, such as "busy", or "error" if it has no name. */
const char *exit_status_name(enum exit_status status);

#endif
