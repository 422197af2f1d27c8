/* request.h - carries out one request of a lock: its scripts, its retries, and the replicas'
 * acknowledgement.
 *
 * A request is a series of attempts, and ends exactly once, with an event that a function of this
 * header returns. Each attempt gets its node from the route, and passes these files:
 *
 *     request.c    begins the attempt, and has script.h send its script
 *     verdict.c    reads the reply, and carries out the move that rules/move.h decides
 *     errors.c     says what an error reply means; timers.c, what it means that none comes
 *     barrier.c    defers a YES until enough replicas have acknowledged the write
 *     end.c        ends the request, or begins another attempt, as rules/retry.h decides
 *
 * inflight.h has the state of a request, and attempt.h says what these files offer each other. */
#ifndef VLOCK_STORE_VALKEY_REQUEST_REQUEST_H
#define VLOCK_STORE_VALKEY_REQUEST_REQUEST_H

#include "store/valkey/request/inflight.h"

/* Create a lock handle, cancel its request or its listening, and free it. These implement
 * store_lock_new(), store_cancel() and store_lock_free(). */
struct store_lock *valkey_lock_new(struct store *store, const char *key);
void valkey_cancel(struct store_lock *base);
void valkey_lock_free(struct store_lock *base);

/* Implements store_begin(). */
void valkey_begin(struct store_lock *base, const struct request *request, int64_t deadline_ms);

/* Sends the request of a lock that is QUEUED. Call it once there is a connection. */
void valkey_send_request(struct valkey_lock *lock);

/* Resumes the requests that have waited for the result of the identity check. */
void valkey_resume_after_identity_check(struct node *node);

/* Handles the end of the connection that the request used: see struct ended_connection. Each
 * function that takes `out` returns true if the request has ended and *out reports that. */
bool valkey_on_disconnect(struct valkey_lock *lock, struct store_event *out);

/* Handles the lock's timer during a request: a timeout, or the end of a backoff. */
bool valkey_on_request_timer(struct valkey_lock *lock, struct store_event *out);

/* Handles the reply to the script that was sent last. */
bool valkey_on_script_reply(struct valkey_lock *lock, redisReply *reply, struct store_event *out);

/* After a wait for replicas has finished, ends the attempts whose answers it deferred. Call it
 * until it returns false, before the next reply is read. */
bool valkey_finish_next_replicated_answer(struct node *node, struct store_event *out);

/* Handles the reply to INFO, and lets the deferred answers be decided again. */
void valkey_on_replicas_reply(struct node *node, const redisReply *info);

/* Lets each answer that waits for INFO or for the Sentinels be decided again. */
void valkey_wake_deferred_answers(struct node *node);

/* Warns the user, once, that vlock does not wait for replicas because `command` is refused. Does
 * so only if route_expects_failover(). */
void valkey_warn_of_refusal(struct valkey *v, const struct node *node, const char *command);

#endif
