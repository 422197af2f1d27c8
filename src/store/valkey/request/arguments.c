/* arguments.c - writes the positional arguments of a script, in the order of
 * scripts/prelude.lua. */
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "store/valkey/request/attempt.h"
#include "store/valkey/request/script.h"

/* Sets argument number `at`, counted from 1. Earlier arguments that are not set become empty. */
static void set_argument(struct arguments *args, unsigned at, const char *text) {
    while (args->count < at)
        args->all[args->count++] = "";
    args->all[at - 1] = text ? text : "";
}

static void set_number(struct arguments *args, unsigned at, uint64_t number) {
    text_format_decimal(args->text[at - 1], number);
    set_argument(args, at, args->text[at - 1]);
}

/* If `wanted`, appends `word` to the comma-separated list in argument number `at`. */
static void append_word(struct arguments *args, unsigned at, const char *word, bool wanted) {
    char *text = args->text[at - 1], *end = text;

    if (!wanted)
        return;
    if (args->count >= at && args->all[at - 1] == text)
        end = stpcpy(text + strlen(text), ",");
    stpcpy(end, word);
    set_argument(args, at, text);
}

/* Returns the time left of the holder's lease in ms, according to the last answer or message.
 * Returns 0 for a pause, and for a lock without expiry. */
static uint64_t lease_left_ms(const struct wait *wait) {
    int64_t left_ms;

    if (wait->left_ms <= 0 || wait->left_ms == TTL_NONE || wait->is_pause)
        return 0;
    left_ms = wait->known_ms + clock_earlier(wait->left_ms, wait->longest_ms) - clock_now_ms();
    return left_ms > 0 ? (uint64_t)left_ms : 0;
}

static void set_waiter_args(const struct valkey_lock *lock, struct arguments *args) {
    const struct wait *wait = &lock->wait;
    unsigned connection = lock->to.node->on.number;
    bool guesses = wait->longest_ms == TTL_NONE;

    append_word(args, ARG_WORDS, "fenced", wait->fenced);
    append_word(args, ARG_WORDS, "here", wait->queued_on == connection);
    append_word(args, ARG_WORDS, "handed", wait->granted);
    append_word(args, ARG_WORDS, valkey_wait_mode_argument(lock), true);
    set_argument(args, ARG_TICKET, wait->ticket);
    set_number(args, ARG_PAUSE, (uint64_t)(guesses ? RESTART_ENDLESS_MS : wait->longest_ms));
    if (wait->run_on != connection) /* a new connection may lead to a restarted server */
        set_argument(args, ARG_RUN, *wait->run ? wait->run : "?");
    set_number(args, ARG_HEARD, wait->fence);
    valkey_wait_channel_name(lock, args->text[ARG_BELL - 1]);
    set_argument(args, ARG_BELL, args->text[ARG_BELL - 1]);
    set_number(args, ARG_PROMISED, lease_left_ms(wait));
    set_number(args, ARG_GRANTS, wait->grants);
    set_number(args, ARG_CUTS, lock->group.cuts);
}

static void set_acquire_args(const struct valkey_lock *lock, struct arguments *args) {
    set_number(args, ARG_ATTEMPT, lock->inflight->attempts);
    if (lock->inflight->purpose == PURPOSE_STAGE) {
        set_argument(args, ARG_WORDS, "probe");
        return;
    }
    append_word(args, ARG_WORDS, "again", lock->inflight->retry.again);
    append_word(args, ARG_WORDS, "endless", lock->request.ttl_ms == TTL_NONE);
    if (lock->request.waits)
        set_waiter_args(lock, args);
}

/* Sets the arguments of prolong.lua, which renews a lease one key at a time during a slot
 * migration. The word "touch" makes the script also write the lock's key. That is needed if other
 * sharers must check their shares, or if WAIT needs a write to wait for. */
static void set_key_by_key_renewal_args(const struct valkey_lock *lock, struct arguments *args) {
    const struct stages *stages = &lock->inflight->stages;
    bool is_first = stages->at == STAGE_SHARES || stages->at == STAGE_ARMED;
    int64_t ttl_ms = is_first ? valkey_requested_ttl_ms(lock) : stages->ttl_ms;
    bool resets = lock->policy->script == LUA_RESET;

    set_number(args, ARG_MS, (uint64_t)ttl_ms);
    set_argument(args, ARG_STAGE,
                 stages->at == STAGE_SHARES    ? "shares"
                 : stages->at == STAGE_SHARERS ? "sharers"
                 : stages->at == STAGE_ARMED   ? "armed"
                                               : "marker");
    append_word(args, ARG_HOW, "endless", ttl_ms == TTL_NONE);
    append_word(args, ARG_HOW, "reset", resets);
    append_word(args, ARG_HOW, "look",
                stages->at == STAGE_ARMED &&
                    (lock->policy->pauses || lock->policy->does == ONLY_READS));
    append_word(args, ARG_HOW, "touch",
                resets || !lock->request.id || valkey_waits_for_replicas(lock));
    set_argument(args, ARG_MARKER, stages->group.marker);
}

static void set_reclaim_args(const struct valkey_lock *lock, struct arguments *args) {
    set_argument(args, ARG_ID, lock->own.id);
    set_number(args, ARG_MS, (uint64_t)valkey_own_lease_left_ms(lock));
}

static void set_quorum_call_args(const struct valkey_lock *lock, struct arguments *args) {
    char *caller = args->text[ARG_CALLER - 1];
    char *bell = stpcpy(caller + text_format_decimal(caller, lock->request.call.seat), " -") - 1;

    if (lock->request.waits && !lock->wait.polls)
        valkey_wait_channel_name(lock, bell);
    set_argument(args, ARG_WORDS, lock->request.call.text);
    set_argument(args, ARG_CALLER, caller);
}

static void set_listing_args(const struct valkey_lock *lock, struct arguments *args) {
    struct listing *listing = lock->request.listing;

    if (listing->next && listing->connection != lock->to.node->on.number) {
        listing->next = 0; /* the cursor may be another server's */
        listing->restarted = true;
    }
    listing->connection = lock->to.node->on.number;
    set_number(args, ARG_CURSOR, listing->next);
    set_number(args, ARG_COUNT, listing->most);
    set_argument(args, ARG_BEGINS, listing->begins);
    if (listing->strings)
        set_argument(args, ARG_PATTERN, listing->strings);
}

static void set_database_arg(const struct valkey_lock *lock, struct arguments *args) {
    unsigned database = valkey_of(lock)->address->db;
    char *text = args->text[ARG_DATABASE - 1];
    char *number = stpcpy(text, lock->to.node->on.selected ? "+" : "");

    if (database)
        text_format_decimal(number, database);
    set_argument(args, ARG_DATABASE, text);
}

/* Returns the TTL argument for the script. For a --hold-for, subtracts the time spent on retries,
 * so that retries do not postpone the end of the hold. */
static int64_t ttl_to_send_ms(const struct valkey_lock *lock) {
    int64_t ttl_ms = valkey_requested_ttl_ms(lock), left_ms;

    if (ttl_ms == TTL_NONE)
        return lock->policy->does == ACQUIRES ? ENDLESS_CLAIM_MS : TTL_NONE;
    if (!lock->policy->holds_on)
        return ttl_ms;
    left_ms = ttl_ms - (lock->inflight->begun_ms - lock->inflight->retry.first_ms);
    return left_ms > 0 ? left_ms : 1;
}

void valkey_write_arguments(const struct valkey_lock *lock, enum lua script,
                            struct arguments *args) {
    const struct request *request = &lock->request;
    bool endless = request->ttl_ms == TTL_NONE;

    args->count = 0;
    set_argument(args, ARG_TOKEN, request->token);
    set_argument(args, ARG_ID, request->id);
    set_number(args, ARG_MS, (uint64_t)ttl_to_send_ms(lock));
    set_database_arg(lock, args);
    if (script == LUA_ACQUIRE)
        set_acquire_args(lock, args);
    else if (script == LUA_RENEW || script == LUA_CONFIRM)
        append_word(args, ARG_WORDS, "endless", endless);
    else if (script == LUA_RELEASE)
        append_word(args, ARG_WORDS, "tell", request->tell);
    else if (script == LUA_RECLAIM)
        set_reclaim_args(lock, args);
    else if (script == LUA_PROLONG)
        set_key_by_key_renewal_args(lock, args);
    else if (script == LUA_MEMBER)
        set_quorum_call_args(lock, args);
    else if (script == LUA_LIST)
        set_listing_args(lock, args);
    else if (script == LUA_PEEK && request->peek.waiters)
        set_number(args, ARG_ROOM, request->peek.waiters_room);
    else if (request->fence && (script == LUA_RECOVER || script == LUA_BREAK || script == LUA_STOP))
        set_number(args, ARG_FENCE, request->fence);
}
