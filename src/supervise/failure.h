/* failure.h - `run --pause-on-failure` and `--pause-unless-done`: the request that would release
 * the lock of a failed run turns it into a pause instead. The guard sends it, or the main process
 * if the guard was killed. */
#ifndef VLOCK_SUPERVISE_FAILURE_H
#define VLOCK_SUPERVISE_FAILURE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/message.h"
#include "lock/set.h"

struct failure {
    int64_t pause_ms; /* how long to pause the lock after a failure; 0: no pause was requested */
    bool is_due;      /* the command has failed, so the user counts on a pause */
    char token[TOKEN_MAX_BYTES + 1];
};

/* Call this once job->result says how the command has ended. If the command failed, sets
 * job->pause, and sets *hold_until to the end of the pause. The release then creates the pause,
 * provided that the run still holds the lock, or that the lock still has the marker that `vlock
 * stop` put in place of the run's token. */
void failure_prepare_pause(struct failure *failure, struct job *job, const struct lock *lock,
                           int64_t *hold_until);

/* Call it after the release. If the lock should now be paused, prints how to end the pause, or
 * warns that the lock is not paused. */
void failure_report_pause(const struct failure *failure, const struct messages *of_run,
                          const struct set_member *member);

#endif
