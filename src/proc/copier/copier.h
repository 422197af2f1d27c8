/* copier.h - passes the command's output on to a pipe or socket, and remembers its end.
 *
 *     the command, the guard, the main process --> the copier --> vlock's stderr
 *
 * The copier is a child of the main process, and no process of the command. It has a session of its
 * own, and blocks all signals. It lives as long as anything can write to it, so a daemon that the
 * command leaves keeps its stderr, even after a kill -9 of vlock.
 *
 * Its input is like the real stream: a pipe or a socket, with the same owner and size. The input
 * replaces that stream in the guard, so proc/tree still finds out which processes have the run's
 * output. The main process keeps the real stream until the guard has ended, because that stream
 * shows an outer run that the main process is a worker.
 *
 * A slow reader holds up the command, and a reader that ends gives it SIGPIPE. Both come later than
 * without a copier, by as much as its input and its buffer hold.
 *
 * The copier has no timeout. Whoever waits for it has one, so even a stopped copier keeps no lock.
 */
#ifndef VLOCK_PROC_COPIER_COPIER_H
#define VLOCK_PROC_COPIER_COPIER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

#include "proc/title.h"

/* The name of a copier, as ps shows it. */
#define COPIER_NAME "lock-copier"

/* This bit in the mode of a pipe or socket marks the input of a copier. An outer run takes such a
 * stream for its own output, and so recognizes the work that an inner run has left. */
#define COPIER_MARK S_ISVTX

/* How long a job that has ended by itself waits for a reader that takes nothing. */
enum { COPIER_STALL_MS = 10000 };

enum copier_request {
    COPIER_TAIL = 't',     /* answered at once: see copier_tail() */
    COPIER_DELIVERY = 'd', /* answered once all that was written so far has been passed on */
    /* Like COPIER_DELIVERY, but closes the caller's stderr, and is the last request. The copier
     * then exits, unless another process can still write to it. Only for the main process. */
    COPIER_END = 'e'
};

struct copier {
    pid_t pid; /* 0: there is no copier */
    int input; /* writing to it keeps a message in its place among the command's lines */
    /* private */
    int link;
    struct stat real, own; /* the stream that vlock was given, and `input` */
    struct copier_shared *shared;
};

/* Starts a copier if stderr is a pipe or socket that it can stand in for. Otherwise, or if that
 * fails, copier->pid stays 0. Call it in the main process, before the guard starts. */
void copier_start(struct copier *copier, const struct title *title);

/* Sends this process's stderr through the copier, and also each low descriptor that writes to the
 * same stream. Returns false if there is no copier, or no reader any more. */
bool copier_redirect(const struct copier *copier);

/* Sends a request. Returns a descriptor that becomes readable when the answer may have come. */
int copier_ask(const struct copier *copier, enum copier_request request);

/* Returns true if the request has been answered, or the copier is gone. Does not block. */
bool copier_has_answered(const struct copier *copier, enum copier_request request);

/* While COPIER_DELIVERY or COPIER_END is not answered: returns since when the reader has taken
 * nothing (CLOCK_BOOTTIME ms). That time begins with the first of these requests that is still
 * open, so a stalled reader delays only one of them. */
int64_t copier_stalled_since_ms(const struct copier *copier);

/* Returns true once such a request has found the reader behind. */
bool copier_is_behind(const struct copier *copier);

/* After the answer to COPIER_TAIL: returns the last kilobytes that were written, without NUL bytes.
 * The caller may change the text. */
char *copier_tail(const struct copier *copier);

/* After the answer to COPIER_END: reaps the copier if it has exited. Process 1 of a container may
 * reap no orphans. */
void copier_reap(const struct copier *copier);

#endif
