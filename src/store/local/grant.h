/* grant.h - the grants of a lock. A grant is one acquisition of the lock, or of a share. */
#ifndef VLOCK_STORE_LOCAL_GRANT_H
#define VLOCK_STORE_LOCAL_GRANT_H

#include "store/local/txn.h"

/* ---- holder.c: who holds the lock, and until when ---- */

/* Returns true unless the record has another machine id than ours. Without a machine id, a record
 * has "host:NAME", which tells nothing: each new container has another host name. */
bool local_may_be_of_this_machine(const struct local_store *store, const struct record *record);

/* Returns true if the lease that ends at `expires_ms` (the record's or a share's) has expired, or
 * if this machine has rebooted since the grant. The holder may still be alive. `host_ms` is the
 * current time on the machine's clock. */
bool local_lease_has_ended(const struct local_store *store, const struct record *record,
                           int64_t expires_ms, int64_t host_ms);

/* Returns the remaining time of a lease for an answer, or TTL_NONE if it never expires. */
int64_t local_remaining_ttl(const struct local_txn *txn, int64_t expires_ms);

/* Returns true if the lease has an expiry but will not be renewed: it has already expired, or
 * `token` is a placeholder instead of a client's token, as after `vlock stop`. */
bool local_lease_is_expired_or_stopped(const struct local_txn *txn, const char *token,
                                       int64_t expires_ms);

/* local_current_grant_fence() returns the fencing token, and local_current_grant_expiry() the
 * expiry time. Both use the requester's row if it is one holder of a shared lock, and otherwise the
 * record of the whole lock. local_grant_set_ttl(), local_grant_take_liveness_lock() and
 * local_grant_drop_liveness_lock() choose their target in the same way. */
uint64_t local_current_grant_fence(const struct local_txn *txn);
int64_t local_current_grant_expiry(const struct local_txn *txn);

/* Returns true if the last grant was a hand-off of the whole lock that the waiter has not
 * confirmed. If it expires unconfirmed, nobody has held the lock, so the next grant does not
 * increase record->grants. */
bool local_grant_is_unconfirmed(const struct record *record);

/* Returns true if a result was recorded for the last grant of the exclusive lock. */
bool local_grant_has_result(const struct record *record);

/* Returns true if the last holder's lease expired without a release or a result, which is reported
 * as `died`. Call it only if the lock is free. */
bool local_grant_expired_unreleased(const struct record *record);

/* The same for a holder that --preempt has stopped, whose lease is that of its stop marker. */
bool local_preempted_run_has_died(const struct record *record);

/* Returns how many of the current holders have not recorded a result yet. */
uint64_t local_count_grants_without_result(const struct local_txn *txn);

/* Returns the row with this fence in the table that the transaction has read, even if that share
 * has expired; or NULL. */
const struct share *local_find_share_by_fence(const struct local_txn *txn, uint64_t fence);

/* If the holder of the exclusive lock is being stopped, copies its redacted token to `name`.
 * Otherwise sets `name` to "". */
void local_get_stopped_holder_name(const struct local_txn *txn, char name[TOKEN_MAX_BYTES + 1]);

/* ---- grant.c: beginning, extending and ending a grant ---- */

/* Returns the next fence: the wall clock in microseconds, but at least `last` + 1. */
uint64_t local_fence_after(uint64_t last);

/* Returns how long the waiter `entry` has to confirm a hand-off. `claims` is the number of
 * consecutive earlier hand-offs that were not confirmed. */
int64_t local_handoff_timeout_ms(const struct queue_entry *entry, unsigned claims);

/* Records a `died` result and event if the last holder's lease expired without a release. Call it
 * only if the lock is free. */
void local_grant_record_dead_holder(struct local_txn *txn);

/* Starts a new grant in the record for the acquire `id`, with the next fence. Fences follow the
 * wall clock, so they increase even if the lock file was lost; the floor (floor.h) covers files
 * that vlock deleted. Can fail only for a file without a fence, with the errors of
 * floor_read_for_new_file(). */
enum outcome local_grant_assign_fence(struct local_txn *txn, const char *id);

/* Makes `token` the holder, keeping the record's current fence. */
void local_grant_to(struct local_txn *txn, const char *token);

/* Sets the lease to expire `ttl_ms` from now. */
void local_grant_set_ttl(struct local_txn *txn, int64_t ttl_ms);

/* If request->alive is set, local_grant_take_liveness_lock() takes the liveness lock: the
 * byte-range lock on the file that shows other processes that the holder is alive. If that fails,
 * the lease expires by time only, which answer.grant.while_alive reports.
 * local_grant_drop_liveness_lock() releases the liveness lock. */
void local_grant_take_liveness_lock(struct local_txn *txn);
void local_grant_drop_liveness_lock(struct local_txn *txn);

/* Grants the lock to the waiter `entry` with a short lease (a claim), which the waiter must
 * confirm. */
void local_grant_to_waiter(struct local_txn *txn, const struct queue_entry *entry);

/* Clears the holder in the record, so that the lock is free. */
void local_grant_clear(struct local_txn *txn);

/* ---- reboot.c: which grants outlast a reboot ---- */

/* Call it with a record in its stored form. If the grant has a stamp (stamp.h) and is from an
 * earlier boot with time left, changes the record's boot id and expiry to those of this boot. */
struct local_carry local_carry_record(const struct local_store *store, struct record *record);

/* Converts another stored time of that record to our boot clock. 0 (never) stays 0, and a time
 * before this boot becomes 1. */
int64_t local_carried_time(const struct local_carry *carry, int64_t at_ms);

/* Returns true if the exclusive grant lasts for its time, even if the machine reboots. */
bool local_grant_outlives_process(const struct local_txn *txn);

/* Returns true if the record has a pause, or a grant or share that outlives its process, and so
 * needs a stamp. */
bool local_outlasts_reboot(const struct local_txn *txn);

/* Returns true if the record should be written to give it a correct stamp. */
bool local_stamp_is_outdated(const struct local_txn *txn);

/* Adds the stamp to `stored`, a copy of txn->record with the expiry that will be written. */
void local_stamp_record(const struct local_txn *txn, struct record *stored);

/* ---- group.c: the shares of a shared lock or semaphore (shares.h) ---- */

/* Reads the table of holders of a shared lock or semaphore from the lock file, drops those whose
 * lease has ended, and sets txn->held, txn->group and txn->share. Leaves these unchanged if the
 * table is invalid. Call it if the record's token marks the lock as shared. Returns FAILED/71 if
 * out of memory. */
enum outcome local_group_load(struct local_txn *txn);

/* For a shared lock or semaphore: records in the job state the death of each holder whose lease
 * ended without a release or a result. Call it only if the lock has no holder left. */
void local_group_record_dead_holders(int fd, struct record *record);

bool local_group_has_fence(const struct shares *group, uint64_t fence);

/* Returns true if a client with this limit and token may become a further holder of the shared lock
 * or semaphore now. */
bool local_group_has_room_for(const struct local_txn *txn, unsigned limit, const char *token);

/* Converts the exclusive lock that the requester has just acquired into a shared lock or semaphore
 * whose only holder is the requester. On failure (FAILED/71, FAILED/73) the record must not be
 * written. */
enum outcome local_group_begin(struct local_txn *txn);

/* Adds the requester to the holders of a shared lock or semaphore, after local_group_has_room_for()
 * has allowed it. Returns FAILED/73 if the table cannot grow. */
enum outcome local_group_join(struct local_txn *txn);

/* Adds the waiter `entry` to the holders of a shared lock or semaphore, with a short lease that it
 * must confirm. The caller has checked the limits, and has reserved space for the row. */
void local_group_grant_to_waiter(struct local_txn *txn, const struct queue_entry *entry);

/* Removes the requester from the holders of a shared lock or semaphore. Returns true if other
 * holders remain. */
bool local_group_leave(struct local_txn *txn);

/* Writes the share table, and updates the record in memory to refer to it. Returns false with
 * errno. */
bool local_group_write(struct local_txn *txn);

/* Returns when the next lease of a shared lock's holders expires, on the machine's clock; or
 * CLOCK_NEVER. Sets *overdue if a holder's lease has expired while its process is still alive. */
int64_t local_group_next_expiry(const struct local_txn *txn, bool *overdue);

/* Fills in the fields of an answer that describe the holders. */
void local_group_fill_answer(const struct local_txn *txn, enum outcome outcome, struct answer *out);

/* Lists the holders of a shared lock or semaphore for REQ_PEEK. */
void local_group_list(const struct local_txn *txn);

#endif
