/* revocation.h - an operator takes a lock from its holder: what `vlock break` and `vlock stop`
 * share.
 *
 *     revocation_open()       reads the options, and opens the store
 *     revocation_choose_holder()     finds the holder, and checks that the options permit it
 *     revocation_confirm()    shows the holder and asks, unless an option has answered
 *     revocation_execute()       has the store do it
 *     question_end_command()
 *
 * Only the holder that was shown loses the lock: the store compares the holder's token, and its
 * fence if it has one, in the same step. A client that has acquired the lock in between keeps it
 * (79). In the same way, `break` ends only the grace period that was shown. */
#ifndef VLOCK_CLI_OPERATOR_REVOCATION_H
#define VLOCK_CLI_OPERATOR_REVOCATION_H

#include <stdint.h>

#include "cli/context/context.h"
#include "lock/holder.h"
#include "proc/interrupt.h"

struct revocation {
    /* set by the caller; all else is zero */
    enum request_kind kind; /* ASK_BREAK or ASK_STOP */
    const char *verb;       /* "break" */
    const char *done;       /* "broken" */
    const char *risk;       /* what may happen then, by revocation_confirm() */

    struct context ctx;
    int64_t deadline_ms; /* `stop`: see acquire/deadline.h */
    struct interrupt interrupt;
    uint64_t fence;               /* --fence; 0: not given */
    char by[TOKEN_MAX_BYTES + 1]; /* names this process, with the note */
    bool has_note;                /* the user has chosen that note */
    struct answer seen;           /* the holder that was chosen; ttl_ms 0: the lock is free */
    char description[HOLDER_BYTES + 128]; /* the same in words */
    struct holding
        other_slots[RUN_LOCKS_MAX]; /* `stop`: the other slots of that holder's run (--take) */
    unsigned other_slot_count;
    bool may_be_lost; /* `stop`: the server may have lost a marker */
    bool
        grace_only; /* `break` ends only a grace period: the lock is free, or has several holders */
};

enum outcome revocation_open(struct revocation *rev, const struct options *options,
                             const struct child_found *found, struct error *why);

/* Sends a request under the deadline. However short that is, the store gets time to answer. */
enum outcome revocation_request(struct revocation *rev, struct request request, struct answer *out,
                                struct error *why);

/* DONE also if there is nothing to do, which it tells the user. FAILED/64: the holder needs
 * --foreign, or several hold the lock and --fence is missing. For `stop`, the slots of one run are
 * one holder. LOST/79: no holder has that fence. */
enum outcome revocation_choose_holder(struct revocation *rev, struct error *why);

/* HELD/75: the user has not said yes. FAILED/64: there is no terminal to ask on. STOPPED. */
enum outcome revocation_confirm(struct revocation *rev, struct error *why);

/* Writes the store's answer to *now, and a line to the log. LOST/79: the holder has changed. */
enum outcome revocation_execute(struct revocation *rev, struct answer *now, struct error *why);

#endif
