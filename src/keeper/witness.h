/* witness.h - undoes the request of an `acquire -t none` that is killed before it has handed the
 * token over. Nobody could release that lock, and it would never expire.
 *
 *   acquire                                 witness
 *   witness_start()   fork -------------->  leaves the process group, and sleeps
 *   asks; the id of each request is in
 *     memory that both share
 *   hands the token over, or gives up
 *   witness_end()     kill -------------->  ends
 *   or is killed      end of the socket ->  withdraws the request with that id
 *
 * In `vlock run`, FRONT does the same for GUARD (cleanup.h). A lock with a TTL is not worth a
 * process. */
#ifndef VLOCK_KEEPER_WITNESS_H
#define VLOCK_KEEPER_WITNESS_H

#include <sys/types.h>

#include "base/message.h"
#include "keeper/keeper.h"
#include "lock/set.h"

struct witness {
    pid_t pid;  /* 0: there is none */
    int socket; /* acquire's end */
    char *id;   /* the shared memory */
};

/* Call it before the store is first asked, once the loop takes the signals. `keeper` has the loop,
 * the title and the options of the connection, even if no keeper is asked for. If the system has no
 * process to spare, acquire goes on without a witness. */
void witness_start(struct witness *witness, struct lock_set *locks, const struct keeper *keeper,
                   const struct messages *messages);

/* Ends the witness, if there is one. */
void witness_end(struct witness *witness);

#endif
