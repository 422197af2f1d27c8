/* value.h - the value of a lock's register: its last grant, and what it remembers of earlier ones.
 *
 * The members parse only the grant. To them the fields are an opaque text of NAME=VALUE words. A
 * client changes the fields that it knows and preserves the others, so a later version can add
 * some:
 *
 *     grants    how often the lock was granted
 *     who       the name of the last grant's holder
 *     user      TAG,NAME: the user of this grant, if the grant's id has that TAG (store/events.h)
 *     began     FENCE,MS: when that grant began, if its fence is ahead of the time
 *     changes   the last extends and resets of this grant, so that each applies once
 *     changed   how many there were
 *     lost      the last grants that their holder has not ended, the newest first
 *     settled   1 if the last grant has its result, or needs none
 *     stale     1 if an earlier grant since the last result has ended without one
 *     started   `began` of the grant of the last result
 *     result    FENCE,ENDED,STATUS,OUTCOME of the last result; `ran` and `by` are its names
 *     ranas     FENCE,LETTER: that result is a claim (c), or else the enum taker of a broken grant
 *     step      FENCE,STATUS,GRANTS of the last failed step; `stepped` is its holder's name
 *     success   when the last success began
 *     once      the same for a run with --once. With until, dated, period, date: struct success
 *     planned   a copy of `once`; if they differ, due, from and when are about an earlier success
 *     died      the fence of a grant that has ended with its lease; `dead` is its holder's name
 *     forgot    when the last REQ_FORGET was; `skipped` is how many skips the members had by
 *               then
 */
#ifndef VLOCK_STORE_QUORUM_VALUE_H
#define VLOCK_STORE_QUORUM_VALUE_H

#include "store/store.h"

enum { FIELDS_BYTES = 3072 };

struct grant {
    char id[REQUEST_ID_BYTES + 1]; /* the id of its acquire; empty: the grant has ended */
    uint64_t fence;                /* 0: the lock was never granted */
    /* A number that identifies the current lease, and changes with each extend and reset. A write
     * with an unchanged number never shortens the lease. */
    uint64_t lease;
};

struct value {
    struct grant grant;
    char fields[FIELDS_BYTES];
};

/* How a grant was taken from its holder. These are the letters in the field `lost`. */
enum loss {
    LOSS_NONE = 0,
    LOSS_BROKEN = 'b',
    LOSS_EXPIRED = 'x',
    LOSS_RELEASED = 'r' /* by another process that has the token */
};

/* Returns true if both are the same grant, or both have ended under the same fence. The lease
 * numbers may differ. */
bool same_id_and_fence(const struct grant *a, const struct grant *b);

void value_copy(struct value *to, const struct value *from);

/* Returns true if `fields` fits, has the form above, and has digits wherever a number belongs. */
bool value_is_readable(const char *fields);

/* Returns the number in a field; 0 if there is none. */
uint64_t value_number(const struct value *value, const char *name);

/* Puts a new grant into a value that is free. `grants` is the count including this grant. */
void value_set_grant(struct value *value, const char *id, const char *token, uint64_t fence,
                     uint64_t grants);

/* value_set_user() stores the percent-encoded name of the grant's user, which may be NULL. Call it
 * after value_set_grant(). value_read_user() writes the decoded name, or "" if it is not known. */
void value_set_user(struct value *value, const char *encoded);
void value_read_user(const struct value *value, char user[USERNAME_BYTES]);

/* Stores the start time of the grant. Normally the fence is that time in microseconds. Call this
 * after value_set_grant() if it is not, because a clock is or was ahead. */
void value_set_grant_start(struct value *value, int64_t began_ms);

/* Returns when the last grant began. */
int64_t value_grant_start_ms(const struct value *value);

/* Ends the grant. Unless `loss` is LOSS_NONE, adds it to the list of lost grants. */
void value_end_grant(struct value *value, enum loss loss);

/* Returns how the grant with this fence was lost; LOSS_NONE if the field `lost` does not list
 * it. */
enum loss value_find_loss(const struct value *value, uint64_t fence);

/* The value lists only the most recent lost grants. Returns true if that list reaches back to this
 * fence, so that a grant which is missing from the list was not lost. */
bool value_loss_list_covers_fence(const struct value *value, uint64_t fence);

/* Records the id of an extend or a reset. Returns false if the value lists it already. */
bool value_record_lease_change(struct value *value, uint64_t change);

/* The value lists only the most recent extends and resets. Returns true if that list still has all
 * of them except the first `since`. */
bool value_lists_changes_since(const struct value *value, uint64_t since);

/* Ends a grant that was never confirmed to its client, and takes it out of the grant count. */
void value_withdraw_grant(struct value *value);

/* Marks the last result as stale: a later holder, such as a foreign client, has left no result. */
void value_mark_result_stale(struct value *value);

/* Records the result of the grant, unless it has one. `by` is the token of the client that broke
 * the grant, or NULL. Returns false, and keeps the previous result, if the new one does not fit. */
bool value_record_result(struct value *value, const struct job *job, const char *by,
                         int64_t now_ms);

/* Removes the last result and the successes from the value. `skips` is the members' current count
 * of skipped runs, which is recorded so that these skips are no longer reported. */
void value_forget_results(struct value *value, uint64_t skips, int64_t now_ms);

void value_read_success(const struct value *value, struct success *out);

/* Updates when the job's next success is due. Call it with each new grant: see
 * success_update_due_time().
 */
void value_update_due_time(struct value *value, const struct job *job, int64_t now_ms);

/* Returns the time until the next success is due, or 0. The members keep the value that much
 * longer. */
int64_t value_due_in_ms(const struct value *value, int64_t now_ms);

/* Fills in job->past. `turned_away_ms` is when a run was last skipped, which the members store
 * outside the register. */
void value_report_earlier_runs(const struct value *value, const struct job *job,
                               int64_t turned_away_ms, int64_t now_ms);

/* Fills in the lock's last result and successes from the value. The caller must already have filled
 * in the skipped runs, which the members store separately. `runs` is true if the grant's lease is
 * still running. */
void value_fill_history(const struct value *value, bool runs, struct last_result *out);

/* Expands a stored holder name into the token form that stores return ("Names" in store.h). */
void value_expand_holder_name(const char *kept, size_t length, char name[TOKEN_MAX_BYTES + 1]);

#endif
