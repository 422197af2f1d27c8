/* witness.h - a helper process that withdraws the request of an `acquire -t none` that is killed
 * before it has handed the token over. Nobody could release that lock, and it would never expire.
 *
 *   acquire                                 witness
 *   starts the helper fork -------------->  leaves the process group, and sleeps
 *   sends requests; each id is in
 *     memory that both share
 *   hands the token over, or gives up
 *   ends the helper   kill -------------->  ends
 *   or is killed      end of the socket ->  withdraws the request with that id
 *
 * In `vlock run`, the main process does the same for the guard (cleanup.h). A lock with a TTL gets
 * no witness, because it expires by itself. */
#ifndef VLOCK_KEEPER_WITNESS_H
#define VLOCK_KEEPER_WITNESS_H

#include <sys/types.h>

#include "base/message.h"
#include "keeper/keeper.h"
#include "lock/set.h"

struct witness {
    pid_t pid;  /* the helper process; 0 if it is not running */
    int socket; /* acquire's end of the socket pair; the helper wakes when it closes */
    char *id;   /* the request ids, in shared memory */
};

/* Forks the helper process (witness) that withdraws our requests if we are killed. Call it before
 * the first request to the store, and after the loop handles signals. `keeper` supplies the loop,
 * the title and the connection options, even without --keep-alive. If the fork fails, acquire goes
 * on without a witness. */
void witness_fork_cleanup_helper(struct witness *witness, struct lock_set *locks,
                                 const struct keeper *keeper, const struct messages *messages);

/* Kills and reaps the helper process, if it is running. */
void witness_kill_cleanup_helper(struct witness *witness);

#endif
