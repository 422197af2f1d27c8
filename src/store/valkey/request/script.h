/* script.h - chooses the script of an attempt, writes its keys and arguments, and sends it.
 *
 * These functions never end an attempt, and set no timer. A script's "group variant" is its longer
 * form that also handles shared locks. */
#ifndef VLOCK_STORE_VALKEY_REQUEST_SCRIPT_H
#define VLOCK_STORE_VALKEY_REQUEST_SCRIPT_H

#include "store/valkey/request/inflight.h"

/* The group variant of a script declares at least the lock, its fence hash, and the two keys of the
 * table of shares. */
enum { GROUP_VARIANT_MIN_KEYS = 4 };

/* ---- script.c ---- */

/* Returns the name of the request's current script, for messages. */
const char *valkey_script_name(const struct valkey_lock *lock);

/* Returns how long after its first attempt the request may fall back to declaring fewer keys, so
 * that it can run during a slot migration; CLOCK_NEVER: it always needs all keys. `left_ms` is the
 * time until the request's deadline. */
int64_t valkey_delay_before_fewer_keys_ms(const struct valkey_lock *lock, int64_t left_ms);

/* Returns true if the last script found the lock shared, so that the script's variant for shared
 * locks must be sent next. */
bool valkey_needs_group_variant(const struct valkey_lock *lock, enum verdict verdict);

/* Sends the script for lock->inflight->purpose, or the CLUSTER SLOTS that a listing needs first. */
void valkey_send_for_purpose(struct valkey_lock *lock);

/* The first function returns true if `error` means that the server lacks the script, its first line
 * or its database. The second then sends the script in another form. */
bool valkey_can_resend_script(const struct valkey_lock *lock, const char *error);
void valkey_resend_script(struct valkey_lock *lock, const char *error);

/* ---- stages.c ---- */

/* Chooses the stage for the script that is about to be sent. Sets the purpose to PURPOSE_STAGE
 * unless one script can carry out the whole request. */
void valkey_choose_next_script_stage(struct valkey_lock *lock);

/* Returns true if the last script was a renewal or reset that found the lock shared while a slot
 * migration allowed it to declare only one key. */
bool valkey_stage_found_shared_lock(const struct valkey_lock *lock);

/* Call it when an attempt was answered. Returns true if another stage follows, whose attempt must
 * begin at once. After the last stage, completes the answer in *out. */
bool valkey_stage_advance(struct valkey_lock *lock, struct store_event *out);

/* ---- shards.c ---- */

/* Returns true if the request is a listing that must first ask the cluster for its primaries
 * (CLUSTER SLOTS). */
bool valkey_listing_needs_shards(const struct valkey_lock *lock);

/* Handles a listing's reply to CLUSTER SLOTS. Returns false if the reply lists no primaries. */
bool valkey_list_primaries_from_reply(struct valkey_lock *lock, const redisReply *reply);

/* ---- arguments.c ---- */

struct arguments {
    const char *all[ARG_LAST];
    unsigned count;
    char text[ARG_LAST][48]; /* buffers for the arguments that must be formatted */
};

/* Sets the positional arguments of `script` for the lock's request. */
void valkey_write_arguments(const struct valkey_lock *lock, enum lua script,
                            struct arguments *args);

/* ---- terms.c ---- */

enum { MAX_TERMS = 20 };

/* Arguments of the form NAME=VALUE: see scripts/state.lua. */
struct terms {
    const char *all[MAX_TERMS];
    unsigned count;
    size_t used; /* bytes used of `text` */
    /* Room for pause tokens or WHEN, an event's author, and the user. */
    char text[4 * TOKEN_MAX_BYTES + 3 * USERNAME_BYTES + MAX_TERMS * 48];
};

/* Sets the NAME=VALUE arguments that follow from the request alone. */
void valkey_write_request_named_args(const struct valkey_lock *lock, struct terms *terms);

/* Sets all NAME=VALUE arguments of a script, including those from the lock's state. */
void valkey_write_script_named_args(const struct valkey_lock *lock, enum lua script,
                                    struct terms *terms);

#endif
