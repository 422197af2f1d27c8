/* event_log.h - --log: one line of JSON for each lock that was acquired, released, broken or lost,
 * and for each command that has run under one.
 *
 *     struct log_entry entry = {.event = "release", .status = 0};
 *     log_entry_from_lock(&entry, &lock);
 *     event_log_write(&log, &entry);
 *
 * Each line is one write to the end of the file. An error there is a warning, and never changes an
 * exit status. vlock-output(7) has the members.
 *
 * If the path names a descriptor of the caller ("-", /dev/stderr, /dev/fd/3), vlock writes to that
 * descriptor and does not open the path. A socket cannot be opened, nor can another user's pipe;
 * and in a file the caller's next write would overwrite the line. */
#ifndef VLOCK_LOCK_EVENT_LOG_H
#define VLOCK_LOCK_EVENT_LOG_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/message.h"
#include "lock/lock.h"
#include "lock/token.h"

struct event_log {
    const char *path; /* NULL: there is no log */
    /* the permissions of a new log file; 0: the default under the umask */
    mode_t mode;
    const char *store;               /* the store's address, in a form that is safe to display */
    const struct messages *messages; /* where to warn; NULL: nobody would read it */
    bool stdout_taken;               /* a program reads stdout, so log lines for it go to stderr */
    bool hurried;                    /* leases depend on this process: never wait for a reader */
    int kept; /* the descriptor that event_log_prepare_for_daemon() duplicated; 0: none */
};

/* A member that is 0 or NULL is written as null, except `status`, `wait_ms` and `hold_ms`: there -1
 * means null. */
struct log_entry {
    const char *event; /* "run", "acquire", "release", "break", "stop", "pause", "resume", "lost" */
    const char *name, *key;
    const char *token;          /* the holder's token; only its host, pid and note are logged */
    int status;                 /* the exit status */
    const char *outcome;        /* a word from log_outcome(), such as "done" or "busy" */
    int64_t wait_ms;            /* how long the command waited for the lock */
    unsigned place;             /* the command's initial position in the queue */
    int64_t hold_ms;            /* how long the lock was held */
    int64_t ttl_ms;             /* the lock's time to live, or TTL_NONE */
    const struct lock_fsm *fsm; /* the source of the renewal statistics */
    uint64_t fence;
    unsigned limit, slot; /* LIMIT_NONE is written as null, too */
    const char *slots;    /* all slots of --take, as in "1,3" */
    const char *command;  /* the program that ran, without its arguments */

    /* the value of this run's --serial, and that of the run which superseded it */
    const uint64_t *serial, *greater_serial;

    const struct answer *held_by; /* the answer that made the request end as "busy" */
};

/* Fills in the fields of *entry that come from `lock`. */
void log_entry_from_lock(struct log_entry *entry, const struct lock *lock);

/* Returns the word for a request that has ended like this: "done", "busy", "lost", "stopped",
 * "unreachable", "refused"; "not-started" for everything else. -E may have changed the `status` of
 * a request that was HELD. */
const char *log_outcome(enum outcome outcome, int status);

/* Returns how many milliseconds ago the lock with the fencing token `fence` was granted, or -1 if
 * `fence` is 0. A fencing token is the wall-clock time of the grant in microseconds. */
int64_t fence_age_ms(uint64_t fence);

/* Logs `event` for a lock of this process. */
void event_log_write_lock(const struct event_log *log, const char *event, int status,
                          const struct lock *lock);

void event_log_write(const struct event_log *log, const struct log_entry *entry);

/* Prepares the log for a background process that closes the caller's descriptors, and ends when
 * `process` does. If the log is such a descriptor, duplicates it into log->kept, which must stay
 * open. Returns false, and turns the log off, if the duplicate could keep a reader waiting for
 * EOF. */
bool event_log_prepare_for_daemon(struct event_log *log, pid_t process);

#endif
