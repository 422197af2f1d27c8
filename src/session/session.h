/* session.h - `vlock session`: a client program holds and waits for many locks through one pipe.
 *
 * vlock-session(1) has the requests, answers and events. One process, one loop and one connection
 * serve all of them. Each part has a header, and calls only the parts below it:
 *
 *     session.c    the loop, the signals and the stages
 *     dispatch.h   gives each request and each event of the store to its part
 *     input.h      splits stdin into lines
 *     line.h       turns a line into a task
 *     outage.h     the events `unreachable` and `reachable`
 *     handles.h    acquire, release, extend, reacquire, cancel
 *     query.h      owned, locked, status, wait
 *     task.h       the unanswered requests, and their answers
 *     file.h       the token file of an acquire
 *     reply.h      writes answers and events to stdout
 *
 * The session never blocks on the client. A client that does not read, leaves a line incomplete
 * or sends a burst of requests cannot delay a renewal. Writing a token file takes several disk
 * syncs, so each loop iteration spends only a time slice on input lines and token files. The
 * remaining work waits in stdin or on its handle's timer, while the loop serves the store and
 * the client. */
#ifndef VLOCK_SESSION_SESSION_H
#define VLOCK_SESSION_SESSION_H

#include <stdbool.h>
#include <stdint.h>

#include "base/loop.h"
#include "base/message.h"
#include "conf/connect.h"
#include "lock/event_log.h"
#include "store/store.h"

/* Increment this when a client written for the old answers would misread the new ones. */
#define SESSION_PROTOCOL "1"

struct session_settings {
    struct store *store;
    struct loop *loop; /* must not handle signals yet */
    const struct messages *messages;
    struct connect_options *connect; /* the store's options; the session sets `on_outage` */
    const struct setting *files;     /* the settings from the configuration files, or NULL */
    const char *prefix;              /* prepended to every NAME */
    const char *display;             /* the store's URL, safe to print */
    const char *store_url;           /* the store's URL as written to token files */
    struct event_log events;         /* the --log file */
    long pid;                        /* the PID to put into tokens */
    int64_t ttl_ms;                  /* the TTL for an acquire without -t */
    /* A lease that cannot be renewed is reported as lost this long before it ends. 0 means a sixth
     * of the TTL, at most 5 s. */
    int64_t grace_ms;
    bool json, progress, tokens;
};

/* Serves requests until stdin ends, stdout loses its reader, the client sends `quit`, or the
 * process that loop_stop_on_process_exit() watches exits; then releases all locks. After a signal,
 * rejects new acquires and ends once no lock is held. Sets *signo to that signal, or to 0.
 *
 * Returns the exit status: 0 on success; 79 if a lock was lost and the client sent no request for
 * it afterwards; 69 if a lock could not be released; 71 if out of memory; or EXIT_CANNOT_WRITE if
 * writing to stdout failed. */
int session_serve(const struct session_settings *settings, int *signo);

#endif
