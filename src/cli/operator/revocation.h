/* revocation.h - takes a lock away from its holder: the code that `vlock break` and `vlock stop`
 * share.
 *
 *     revocation_open()           reads the options, and opens the store
 *     revocation_choose_holder()  finds the holder, and checks that the options allow the action
 *     revocation_confirm()        asks the user to confirm, unless --yes or --fence was given
 *     revocation_execute()        sends the break or stop request
 *     end_interruptible_command()
 *
 * Only the holder that the user was shown can lose the lock: the store atomically compares that
 * holder's token, and its fence if it has one. If another client has acquired the lock in the
 * meantime, it keeps the lock, and vlock exits with 79. Likewise, `break` ends only the grace
 * period that was shown. */
#ifndef VLOCK_CLI_OPERATOR_REVOCATION_H
#define VLOCK_CLI_OPERATOR_REVOCATION_H

#include <stdint.h>

#include "cli/context/context.h"
#include "lock/holder.h"
#include "proc/interrupt.h"

struct revocation {
    /* The caller sets these four members, and zeroes all others. */
    enum request_kind kind; /* REQ_BREAK or REQ_STOP */
    const char *verb;       /* the action, for messages, such as "break" */
    const char *done;       /* its past participle, such as "broken" */
    const char *risk;       /* the consequence that revocation_confirm() warns of */

    struct context ctx;
    int64_t deadline_ms; /* for `vlock stop`: when to give up; see acquire/deadline.h */
    struct interrupt interrupt;
    uint64_t fence;               /* --fence; 0: not given */
    char by[TOKEN_MAX_BYTES + 1]; /* a token that identifies this process, with the note */
    bool has_note;                /* the note is the user's, not a generated one */
    struct answer seen;           /* the holder that was chosen; ttl_ms 0: the lock is free */
    char description[HOLDER_BYTES + 128]; /* the chosen holder as text for messages */
    /* For `vlock stop`: the other semaphore slots that the same `vlock run` holds. */
    struct holding other_slots[RUN_LOCKS_MAX];
    unsigned other_slot_count;
    /* True if a server restart or failover may have lost the request of this `vlock stop`. */
    bool may_be_lost;
    /* True if this `vlock break` removes no holder, and only ends the lock's grace period (a time
     * during which the lock is not granted). That is the case if the lock is free or has several
     * holders. */
    bool grace_only;
};

enum outcome revocation_open(struct revocation *rev, const struct options *options,
                             const struct startup_state *found, struct error *why);

/* Sends a request and waits for the answer until rev->deadline_ms. The store gets a minimum time to
 * answer even if that deadline is very near or has passed. */
enum outcome revocation_send_request(struct revocation *rev, struct request request,
                                     struct answer *out, struct error *why);

/* Queries the lock, and puts the holder to act on in rev->seen. If there is nothing to break or
 * stop, tells the user and returns DONE. Returns FAILED/64 if the holder needs --foreign, or if
 * there are several holders and --fence is missing; for `stop`, all slots of one run count as one
 * holder. Returns LOST/79 if no holder has the fence of --fence. */
enum outcome revocation_choose_holder(struct revocation *rev, struct error *why);

/* Shows the holder and asks for confirmation, unless --yes or --fence was given. Returns HELD/75 if
 * the user declines, FAILED/64 if there is no terminal, and STOPPED after a signal. */
enum outcome revocation_confirm(struct revocation *rev, struct error *why);

/* Sends the break or stop request, stores the answer in *now, and writes a line to the event log.
 * Returns LOST/79 if the lock has changed since it was queried. */
enum outcome revocation_execute(struct revocation *rev, struct answer *now, struct error *why);

#endif
