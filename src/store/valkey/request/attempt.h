/* attempt.h - what the files of the request layer share: see request.h. A function that takes `out`
 * returns true if the request has ended, and *out reports that. */
#ifndef VLOCK_STORE_VALKEY_REQUEST_ATTEMPT_H
#define VLOCK_STORE_VALKEY_REQUEST_ATTEMPT_H

#include "store/valkey/request/request.h"

enum { FAIR_TRY_MS = 500 }; /* an attempt with less time says nothing about the server */

/* ---- replicas.c ---- */

/* Returns true if a YES to the lock's request must pass a barrier. */
bool valkey_waits_for_replicas(const struct valkey_lock *lock);

/* Sends INFO if the lock's request needs the number of replicas, unless INFO was sent within
 * `max_age_ms`. */
void valkey_count_replicas(const struct valkey_lock *lock, int64_t max_age_ms);

/* Handles `replicas` of struct reply_extras. With the URL of one server, vlock sends neither INFO
 * nor WAIT until a script has reported a replica. */
void valkey_on_replicas_fact(const struct valkey_lock *lock, const char *info);

/* ---- identity.c ---- */

/* Returns true if the request may be sent to its node now. */
bool valkey_identity_allows_request(const struct valkey_lock *lock);

/* ---- view.c ---- */

/* Call move_believes() and move_next() for the lock's request and its node. */
bool valkey_believes_reply(const struct valkey_lock *lock, bool yes);
enum move valkey_next_move(const struct valkey_lock *lock, struct move_result result);

/* Returns `is_provisional` of struct move_progress. */
bool valkey_is_provisional(const struct valkey_lock *lock);

/* ---- deadlines.c ---- */

/* Returns when to give up waiting for a reply if the server sends nothing after `since_ms`. */
int64_t valkey_reply_deadline_ms(const struct valkey_lock *lock, int64_t since_ms);

/* Returns when the attempt gives up connecting. If there are other nodes, that gets only the
 * attempt's timeout: a renewal must not spend all its time on a cluster node whose slot may have
 * moved. */
int64_t valkey_connect_by_ms(const struct valkey_lock *lock);

/* Returns true if the Sentinels and their primary have answered, and the request waits only for the
 * primary's identity to be verified. */
bool valkey_awaits_identity_proof(const struct valkey_lock *lock);

/* Extends the request until the Sentinels can have learnt the run id of a restarted primary. The
 * default deadline is too short for that, and -w must not fail where -n would succeed. Any other
 * deadline that the caller has chosen is kept. Returns `awaits_ms` for struct attempt. */
int64_t valkey_extend_for_identity_proof(struct valkey_lock *lock);

/* Adds the time since the attempt began to a default deadline. After a signal, the lookup gets only
 * the connect timeout instead. */
void valkey_postpone_for_lookup(struct valkey_lock *lock, int64_t now_ms);

/* After a lookup has failed, takes back the time that was added for it. A release would otherwise
 * wait for a second one. */
void valkey_undo_postponement(struct valkey_lock *lock);

/* ---- report.c ---- */

/* Call it when a failed request will be retried. Reports that the store is unreachable, except
 * after the first broken connection, or if a connected server is only temporarily unavailable. */
void valkey_report_unreachable(struct valkey_lock *lock, enum attempt_end end);

/* Clears the outage state after an answer. In a cluster, keeps it while other requests are still
 * failing, because they may be waiting for another node. */
void valkey_report_reachable(const struct valkey_lock *lock);

/* Notes why the store could not be reached, unless an earlier reason is better. */
void valkey_record_last_error(const struct valkey_lock *lock, enum attempt_end end,
                              const struct error *why);

/* The end of a lease, or a quorum's deadline, cuts a request short before it can fail, so record
 * the cause in advance. For other requests, a slow lookup is no outage yet. */
void valkey_report_slow_lookup(const struct valkey_lock *lock, int64_t begun_ms, int64_t now_ms);

/* ---- request.c ---- */

/* Sets the timer of an attempt that has no connection yet. */
void valkey_await_connection(struct valkey_lock *lock);

/* Begins an attempt at lock->to.node, on the current connection or a new one. */
void valkey_begin_attempt(struct valkey_lock *lock);

/* Sends another script, for this `purpose`, within the same attempt. Always returns false. */
bool valkey_send_next_script(struct valkey_lock *lock, enum script_purpose purpose);

/* Discards the lock's deferred answer, if it has one. */
void valkey_barrier_drop_answer(struct valkey_lock *lock);

/* ---- end.c ---- */

/* Saves `answer` as the lock's deferred answer. Unless it `has_other_holder`, its holder is the
 * request's token. */
void valkey_save_deferred_answer(struct valkey_lock *lock, const struct answer *answer,
                                 bool has_other_holder);

/* Puts the lock's deferred answer into *out, as DONE. */
void valkey_restore_deferred_answer(const struct valkey_lock *lock, struct store_event *out);

/* Handles the end of an attempt: finishes the request, or schedules a retry. With ATTEMPT_ANSWERED,
 * out->outcome is the answer; otherwise out->why must say what happened. */
bool valkey_end_attempt(struct valkey_lock *lock, enum attempt_end end, struct store_event *out);

/* Like valkey_end_attempt(), but the caller says whether a retry can go an `other_way`: to another
 * node, or with another form of login. */
bool valkey_end_attempt_with(struct valkey_lock *lock, enum attempt_end end, bool other_way,
                             struct store_event *out);

/* Returns how an attempt ends whose connection failed, or was refused, with the error `why`. Leaves
 * a node of a cluster if another one is to be tried. */
enum attempt_end valkey_handle_connect_error(struct valkey_lock *lock, const struct error *why);

/* Ends an attempt that reached an unusable server, after its acquire was undone there or if there
 * was nothing to undo. If `surely` is false, the acquire may still be in effect. */
bool valkey_leave_server(struct valkey_lock *lock, bool surely, struct store_event *out);

/* ---- errors.c ---- */

/* Returns what an error reply means, and sets out->why. Logs it (-vv) without the token. */
enum attempt_end valkey_on_script_error(struct valkey_lock *lock, char *error,
                                        struct store_event *out);

/* Records that the node owns the lock's slot, unless the script followed ASK or declared no key. */
void valkey_record_slot_owner(const struct valkey_lock *lock);

/* ---- barrier.c ---- */

/* Carries out MOVE_AWAIT_REPLICAS: defers out->answer until the write counts. */
bool valkey_barrier_defer_answer(struct valkey_lock *lock, struct store_event *out);

/* Carries out the next move for a deferred answer. Returns true if the request has ended. */
bool valkey_barrier_next_move(struct valkey_lock *lock, struct store_event *out);

#endif
