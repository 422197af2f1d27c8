/* failure.h - `run --pause-on-failure` and `--pause-unless-done`: the request that would release
 * the lock of a failed run turns it into a pause instead. GUARD sends it, or FRONT if GUARD was
 * killed. */
#ifndef VLOCK_SUPERVISE_FAILURE_H
#define VLOCK_SUPERVISE_FAILURE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/message.h"
#include "lock/set.h"

struct failure {
    int64_t pause_ms; /* 0: the run has no such option */
    bool is_due;      /* the command has failed, so the user counts on a pause */
    char token[TOKEN_MAX_BYTES + 1];
};

/* Call it once job->result says how the command has ended. If that is a failure, sets job->pause,
 * and sets *hold_until to the end of the pause. The store makes it if it still has the run's grant,
 * or the marker of its `vlock stop`. */
void failure_prepare(struct failure *failure, struct job *job, const struct lock *lock,
                     int64_t *hold_until);

/* After the release: if a pause is due, says how to end it, or warns that there is none. */
void failure_tell(const struct failure *failure, const struct messages *of_run,
                  const struct set_member *member);

#endif
