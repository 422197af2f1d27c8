/* reply.c - parses the reply to a script: see make_reply() in scripts/prelude.lua. Validates
 * everything, because the server cannot be trusted. */
#include "store/valkey/reply/reply.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "store/valkey/rules/cluster.h"

/* Returns element number `at` of the reply, counted from 1 like the AT_* of scripts/prelude.lua. */
static const redisReply *element_at(const redisReply *reply, unsigned at) {
    return reply->element[at - 1];
}

/* Returns true if the elements from `at` on have these types: i an integer, s a string, a an
 * array. */
static bool has_types(const redisReply *reply, unsigned at, const char *types) {
    for (; *types; types++, at++) {
        int type = *types == 'i'   ? REDIS_REPLY_INTEGER
                   : *types == 's' ? REDIS_REPLY_STRING
                                   : REDIS_REPLY_ARRAY;

        if (at > reply->elements || element_at(reply, at)->type != type)
            return false;
    }
    return true;
}

/* Reads the elements that every script returns. Returns false if they are malformed. */
static bool read_answer(const struct reply_context *sent, const redisReply *reply,
                        enum verdict *verdict, struct answer *out) {
    long long said, bits;

    if (reply->type != REDIS_REPLY_ARRAY || !has_types(reply, AT_VERDICT, "isisi"))
        return false;
    said = element_at(reply, AT_VERDICT)->integer;
    bits = element_at(reply, AT_BITS)->integer;
    if (said < 0 || said >= (sent->policy->does == ACQUIRES ? VERDICTS : SUCCEEDED) ||
        element_at(reply, AT_LEFT)->integer < -2 ||
        element_at(reply, AT_VALUE)->len > TOKEN_MAX_BYTES)
        return false;
    *verdict = (enum verdict)said;
    if (sent->policy->does == ONLY_READS && !sent->request->token && *verdict != YES)
        return false;
    *out = (struct answer){.asked_ms = out->asked_ms,
                           .queue.place = -1,
                           .ttl_ms = valkey_ttl_from_pttl(element_at(reply, AT_LEFT)->integer),
                           .fence = strtoull(element_at(reply, AT_FENCE)->str, NULL, 10),
                           .grant.fenced = bits & BIT_FENCED,
                           .kept = bits & BIT_RESERVED,
                           .loss_reason = bits & BIT_RELEASED  ? LOSS_REASON_RELEASED
                                          : bits & BIT_STOPPED ? LOSS_REASON_STOPPED
                                                               : LOSS_REASON_UNKNOWN,
                           .grant.preempted = bits & BIT_PREEMPTED,
                           .result.unrecorded = bits & BIT_UNRECORDED};
    if (out->grant.fenced)
        out->grant.since_ms =
            (int64_t)(out->fence / 1000); /* a fence is the time of its grant in us */
    valkey_copy_token(out->holder, element_at(reply, AT_VALUE)->str,
                      element_at(reply, AT_VALUE)->len);
    out->holding = out->limit = out->grant.limit = out->ttl_ms && !out->kept;
    out->grant.stopping = text_begins(out->holder, STORE_STOP_MARKER);
    return true;
}

/* Saves the state of the whole lock in *extras, before the facts overwrite the answer with that of
 * one share. A foreign value that begins like a group marker is truncated to a marker's length. */
static void save_whole_lock_state(const struct answer *answer, long long bits,
                                  struct reply_extras *extras) {
    size_t length = strlen(answer->holder);

    *extras = (struct reply_extras){.fence = answer->fence,
                                    .fenced = answer->grant.fenced,
                                    .holder = text_hash(answer->holder, length),
                                    .longest_ms = answer->ttl_ms};
    if (!text_begins(answer->holder, STORE_GROUP_MARKER))
        return;
    text_copy(extras->group.marker, MARKER_BYTES, answer->holder,
              length < MARKER_BYTES ? length : MARKER_BYTES - 1);
    extras->group.unchanged = !(bits & BIT_WROTE);
}

static bool is_count(const redisReply *number, long long min) {
    return number->integer >= min && number->integer <= INT32_MAX;
}

/* Reads what acquire.lua adds: ticket, place, run and, if the lock is held, the waiters' count.
 * Here and below, `count` is the number of elements before the facts. */
static bool read_queue_position(const redisReply *reply, size_t count, struct answer *out,
                                struct reply_extras *extras) {
    bool counts = count == AT_QUEUED;

    if ((count != AT_RUN && !counts) || !has_types(reply, AT_TICKET, counts ? "sisi" : "sis") ||
        !is_count(element_at(reply, AT_PLACE), -1) ||
        (counts && !is_count(element_at(reply, AT_QUEUED), 0)))
        return false;
    out->queue.place = (int)element_at(reply, AT_PLACE)->integer;
    if (counts)
        out->queue.waiting = (unsigned)element_at(reply, AT_QUEUED)->integer;
    return text_copy(extras->ticket, sizeof extras->ticket, element_at(reply, AT_TICKET)->str,
                     element_at(reply, AT_TICKET)->len) &&
           text_copy(extras->run, sizeof extras->run, element_at(reply, AT_RUN)->str,
                     element_at(reply, AT_RUN)->len);
}

/* Parses the elements that list.lua adds: the next cursor, the lock names and the number of keys.
 * The first batch also identifies the server, and says whether its cluster has other shards. */
static bool read_listing_batch(struct listing *listing, const redisReply *reply, size_t count) {
    enum { OTHER_SHARDS = 1, MOVES_AWAY = 2 };
    const redisReply *names, *server;

    if (count != AT_SHARD || !has_types(reply, AT_NEXT, "saisi") ||
        element_at(reply, AT_KEYS)->integer < 0)
        return false;
    server = element_at(reply, AT_SERVER);
    if (server->len) {
        listing->server = text_hash(server->str, server->len) | 1;
        listing->is_shard = element_at(reply, AT_SHARD)->integer & OTHER_SHARDS &&
                            !cluster_has_hash_tag(listing->begins);
        listing->moves_away = element_at(reply, AT_SHARD)->integer & MOVES_AWAY;
    }
    listing->next = strtoull(element_at(reply, AT_NEXT)->str, NULL, 10);
    listing->keys = (uint64_t)element_at(reply, AT_KEYS)->integer;
    names = element_at(reply, AT_NAMES);
    for (size_t i = 0; i < names->elements; i++) {
        const redisReply *name = names->element[i];

        if (name->type != REDIS_REPLY_STRING)
            return false;
        if (name->len && name->len <= KEY_MAX_BYTES && strlen(name->str) == name->len)
            listing->found(listing->arg, name->str); /* other keys cannot be vlock locks */
    }
    return true;
}

/* Parses the elements that peek.lua adds: the number of waiters, a list of the first waiters as
 * '[@USER] ARRIVAL:ID TOKEN', and how often the lock was granted. */
static bool read_waiters(const struct request *request, const redisReply *reply, size_t count,
                         struct answer *out) {
    const redisReply *list;

    if (count != AT_GRANTS || !has_types(reply, AT_WAITING, "iai") ||
        element_at(reply, AT_WAITING)->integer < 0)
        return false;
    list = element_at(reply, AT_WAITERS);
    if (list->elements > request->peek.waiters_room ||
        (long long)list->elements > element_at(reply, AT_WAITING)->integer)
        return false;
    for (size_t i = 0; i < list->elements; i++) {
        const redisReply *one = list->element[i];
        struct waiter *waiter = &request->peek.waiters[i];
        const char *line =
            valkey_read_user(one->type == REDIS_REPLY_STRING ? one->str : NULL, waiter->user);
        const char *blank = line ? strchr(line, ' ') : NULL;

        if (!blank)
            return false;
        /* ARRIVAL is in microseconds. */
        waiter->since_ms = (int64_t)(strtoull(line, NULL, 10) / 1000);
        waiter->limit = 1;
        *waiter->id = '\0';
        (void)sscanf(line, "%*[0-9]:%32[0-9a-f]", waiter->id);
        valkey_copy_token(waiter->token, blank + 1, one->len - (size_t)(blank + 1 - one->str));
    }
    out->queue.waiting = (unsigned)element_at(reply, AT_WAITING)->integer;
    out->queue.grants = (uint64_t)element_at(reply, AT_GRANTS)->integer;
    return true;
}

/* Fills a peek's output buffers with defaults, which the facts may overwrite: no last result, and
 * one exclusive holder. */
static void fill_peek_defaults(const struct request *request, const struct answer *answer) {
    if (request->peek.history)
        *request->peek.history = (struct last_result){.last.status = -1};
    if (!request->peek.holders || !request->peek.holders_room || !answer->holding)
        return;
    request->peek.holders[0] = (struct holding){.fence = answer->grant.fenced ? answer->fence : 0,
                                                .since_ms = answer->grant.since_ms,
                                                .ttl_ms = answer->ttl_ms,
                                                .limit = 1};
    stpcpy(request->peek.holders[0].token, answer->holder);
}

/* Parses the elements that are specific to this kind of request. */
static bool read_request_elements(const struct reply_context *sent, const redisReply *reply,
                                  size_t count, struct answer *out, struct reply_extras *extras) {
    const struct request *request = sent->request;
    enum lua script = sent->policy->script;

    if (script == LUA_ACQUIRE && count != AT_BITS)
        fill_peek_defaults(request, out);
    if (script == LUA_ACQUIRE) /* a confirmation adds nothing */
        return count == AT_BITS || read_queue_position(reply, count, out, extras);
    if (script == LUA_MEMBER) {
        *request->call.reply = '\0';
        return read_queue_position(reply, count, out, extras);
    }
    if (script == LUA_LIST)
        return read_listing_batch(request->listing, reply, count);
    if (script != LUA_PEEK)
        return true;
    fill_peek_defaults(request, out);
    return !request->peek.waiters || read_waiters(request, reply, count, out);
}

bool valkey_read_reply(const struct reply_context *sent, const redisReply *reply,
                       enum verdict *verdict, struct answer *out, struct reply_extras *extras) {
    const struct request *request = sent->request;
    bool pauses = sent->policy->pauses && sent->may_pause;
    bool has_facts;

    out->asked_ms = sent->asked_ms;
    if (!read_answer(sent, reply, verdict, out))
        return false;
    save_whole_lock_state(out, element_at(reply, AT_BITS)->integer, extras);
    has_facts = element_at(reply, AT_BITS)->integer & BIT_FACTS;
    /* A free lock without a fence means data loss, unless the script could not read the fence
     * key. */
    if (*verdict == NO && !out->loss_reason && !out->ttl_ms && !out->fence && sent->keys > 1)
        out->loss_reason = LOSS_REASON_FORGOTTEN;
    out->doubt = sent->policy->script == LUA_PEEK && sent->fewer_keys ? DOUBT_PARTIAL : DOUBT_NONE;
    out->result.presumed = sent->policy->does == RELEASES && *verdict == NO;
    if (out->loss_reason == LOSS_REASON_STOPPED) /* a fact names who stopped it, if that is known */
        *out->holder = '\0';
    if (!read_request_elements(sent, reply, reply->elements - has_facts, out, extras) ||
        (has_facts &&
         !valkey_parse_reply_name_value_pairs(request, reply->element[reply->elements - 1], out,
                                              extras)))
        return false;
    out->reclaim.lowest_fence = *extras->boot.run ? extras->fence + 1 : 0;
    if (!sent->policy->sets_lease || *verdict != YES)
        return true;
    /* We hold the lock, so a valid reply names our token. */
    return (pauses && store_is_pause(out->holder)) ||
           strcmp(out->holder, pauses ? request->job.pause : request->token) == 0;
}
