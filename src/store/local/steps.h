/* steps.h - what a lock remembers of the steps that have failed under its grants.
 *
 * Two entries of record->freed have that. Each is as long as a request id, and has hex digits after
 * its sign:
 *
 *     !FENCE                the grant's last step has failed (--pause-unless-done); 31 digits
 *     ?STATUS FENCE GRANTS  struct failed_step, and record->grants at that time; 2, 16 and 13
 *                           digits, without the spaces
 *
 * There is only one '?' entry, so each share also has the status in its row. */
#ifndef VLOCK_STORE_LOCAL_STEPS_H
#define VLOCK_STORE_LOCAL_STEPS_H

#include "store/local/txn.h"

/* Records the end of a step under the requester's grant: see `is_step` in job.h. */
void local_step_record_end(struct local_txn *txn);

/* Returns true if the current grant has --pause-unless-done, and its last step has failed. */
bool local_step_prevents_release(const struct local_txn *txn);

/* Returns the status of the last failed step under the grant or share with this fence, or 0. */
int local_step_status(const struct local_txn *txn, uint64_t fence);

/* Fills in *out. `open_grants` is the number of grants that have not ended yet. */
void local_step_read(const struct local_txn *txn, uint64_t open_grants, struct failed_step *out);

void local_step_forget(struct local_txn *txn);

#endif
