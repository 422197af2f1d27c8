/* session.h - `vlock session`: a program holds and waits for many locks through one pipe.
 *
 * vlock-session(1) has the requests, answers and events. One process, one loop and one connection
 * serve all of them:
 *
 *     stdin --> line.c             a line becomes a task
 *                  |
 *                  +--> queue.c    acquire, release, extend, reacquire: the tasks of one handle are
 *                  |               carried out one after another (acquire.c, lock.c, handle.c)
 *                  +--> query.c    owned, locked, status, wait: at once
 *                  +--> cancel.c   cancel: at once
 *                  |
 *     stdout <-- reply.c           answers and events
 *                  '--- outage.c   the events `unreachable` and `reachable`
 *
 * Nothing waits for the program: neither a reader that does not read nor a writer that does not end
 * its line delays a renewal. Nor does a burst of requests. A token file costs several waits for the
 * disk, so the loop takes lines and writes such files for a slice of time only. The rest waits in
 * stdin or for the timer of its handle, while the loop talks to the store and to the program. */
#ifndef VLOCK_SESSION_SESSION_H
#define VLOCK_SESSION_SESSION_H

#include <stdbool.h>
#include <stdint.h>

#include "base/loop.h"
#include "base/message.h"
#include "conf/connect.h"
#include "lock/event_log.h"
#include "store/store.h"

/* The number grows when a program that knows the old answers would misread the new ones. */
#define SESSION_PROTOCOL "1"

struct session_settings {
    struct store *store;
    struct loop *loop; /* takes no signals yet */
    const struct messages *messages;
    struct connect_options *connect; /* of `store`; the session sets `away` */
    const struct setting *files;     /* what the configuration files say, or NULL */
    const char *prefix;              /* of every NAME */
    const char *shown;               /* the address of the store, as it may be shown */
    const char *store_url;           /* the same for a token file */
    struct event_log events;         /* of --log */
    long pid;                        /* the process that the tokens name */
    int64_t ttl_ms;                  /* of locks without -t */
    int64_t grace_ms; /* how long before its end a lease that cannot be renewed counts as lost; 0: a
                         sixth of the TTL, at most 5 s */
    bool json, progress, tokens;
};

/* Serves the program until stdin ends, stdout has lost its reader, a `quit`, or the end that
 * loop_watch_end() watches for; then releases all locks. After a signal, new locks are refused, and
 * the session ends once none is held. Sets *signo to that signal, or to 0. Returns EXIT_DONE; 79: a
 * lock was lost, and the program did not ask about it afterwards; 69: a lock could not be released;
 * 71: there is no memory left. */
int session_serve(const struct session_settings *settings, int *signo);

#endif
