/* jobs.h - what a lock keeps about its jobs: options, pauses, stops and results. */
#ifndef VLOCK_STORE_LOCAL_JOBS_H
#define VLOCK_STORE_LOCAL_JOBS_H

#include "store/local/handoff.h"

/* ---- jobs.c: --once, --latest, serials and --preempt ---- */

/* Applies --once, --latest and --preempt to an acquire: either sets txn->declined, or lets the
 * requester supersede older waiters and preempt the holder. Call it first for a REQ_ACQUIRE that
 * does not hold the lock yet. Fails with the errors of once_file_read(). */
enum outcome local_job_check_acquire(struct local_txn *txn);

/* Updates the job state after the requester has joined the queue. */
void local_job_on_queued(struct local_txn *txn);

/* Updates the job state and the serial after the requester has been granted the lock. Returns
 * FAILED/73 if the serial cannot be saved; the caller must then undo the grant. */
enum outcome local_job_on_granted(struct local_txn *txn);

/* Restores the serial that this transaction has raised, so that the next acquire with that
 * serial writes and syncs it again. Call it if the sync has failed. */
void local_job_restore_serial(const struct local_txn *txn);

/* Fills in the answer's fields for --once, --latest and --preempt. Call it last, because it may
 * overwrite `holder`. */
void local_job_fill_answer(const struct local_txn *txn, enum outcome outcome, struct answer *out);

/* ---- pauses.c: pauses, and the stored form of a record ---- */

/* Moves the stored pauses from the record that was just read into txn->under and txn->unless. */
void local_pause_read(struct local_txn *txn);

/* Writes the record with these pauses and a stamp, and fails like record_write(). */
bool local_write_stamped_record(const struct local_txn *txn);

/* Converts the current grant into a pause with `token` that lasts `ms`, and returns true. If the
 * earlier pause in txn->under lasts at least as long, restores that pause instead and returns
 * false. As in pauses.lua, the new token still replaces one that --match has set, and the earlier
 * pause's hold time is kept. */
bool local_pause_begin(struct local_txn *txn, const char *token, int64_t ms);

/* Handles an expired grant for which local_has_pause() is true: records the holder's death, and
 * converts the grant into its pause. Frees the lock if that pause is over as well. */
void local_convert_expired_grant_to_pause(struct local_txn *txn);

/* Grants a paused lock to the requester, and saves the pause in txn->under. The caller sets the
 * lease. */
enum outcome local_grant_paused_lock(struct local_txn *txn);

/* ---- stops.c: the marker that replaces the token of a holder that is being stopped ---- */

/* Replaces the holder's token with a stop marker, a placeholder that keeps the lock until the
 * holder's command has exited. The token is replaced in txn->share if that is set, and otherwise in
 * the record. `by` is the token of the client that stops the holder. */
void local_stop_holder(struct local_txn *txn, const char *by);

/* Returns true if the requester's token has been replaced by a stop marker, because `vlock stop` or
 * --preempt has revoked its lock. If the request carries the id of an acquire, that id must match,
 * too. In a group, also sets txn->share to the marker's row. */
bool local_stop_find_marker(struct local_txn *txn);

/* If `vlock stop` or --preempt has revoked the requester's lock, sets txn->stopped_fence to the
 * fencing token of that grant, so that the answer reports the stop. `marker_exists`: the stop
 * marker that replaced the requester's token still holds the lock. */
void local_stop_set_stopped_fence(struct local_txn *txn, bool marker_exists);

/* Fills in the answer's fields about a stop. May overwrite `holder` with the client that stopped
 * the requester. */
void local_stop_fill_answer(const struct local_txn *txn, struct answer *out);

/* ---- results.c: results, skips and deaths of runs ---- */

/* Returns the record's job state for modification, and marks it as changed. */
struct job_state *local_edit_job_state(struct local_txn *txn);

/* Writes the lock's once file (once_file.h), with the current time as its last use. Returns false
 * on failure. */
bool local_save_once_file(const struct local_txn *txn, struct once_file *once_file);

/* Returns true if a result was already recorded for the current grant: for a shared lock, the
 * requester's own. */
bool local_result_is_recorded(const struct local_txn *txn);

/* Call one of these before a grant ends, or is kept by --hold-for. local_result_record() records
 * the result that the request carries. local_result_record_lost() records that the client with the
 * token `by` took the lock away, and does nothing if `by` is NULL. local_count_unused_grant()
 * counts a grant under which no command ran. */
void local_result_record(struct local_txn *txn);
void local_result_record_lost(struct local_txn *txn, const char *by);
void local_count_unused_grant(struct local_txn *txn);

/* Counts a run that was skipped because the lock was busy, if request->job.skips is set. */
void local_result_count_skip(struct local_txn *txn);

void local_result_fill_answer(const struct local_txn *txn, struct last_result *out);

/* Handles REQ_FORGET: deletes the lock's results and its once file. Returns FAILED/73 or FAILED/77
 * if the once file cannot be changed. */
enum outcome local_result_forget(struct local_txn *txn);

#endif
