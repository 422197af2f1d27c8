/* reply.c - reads the reply to a script: see answer() in scripts/state.lua. Checks everything, as
 * any server may be on the other end. */
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "store/valkey/internal.h"

bool valkey_is_text(const redisReply *reply, const char *text) {
    return reply->type == REDIS_REPLY_STRING && strcmp(reply->str, text) == 0;
}

/* Copies a token. None of ours has a NUL, which becomes a '?'. */
static void copy_token(char token[TOKEN_MAX_BYTES + 1], const char *bytes, size_t length) {
    if (length > TOKEN_MAX_BYTES)
        length = TOKEN_MAX_BYTES;
    memcpy(token, bytes, length);
    token[length] = '\0';
    for (size_t i = 0; i < length; i++)
        if (!token[i])
            token[i] = '?';
}

/* Reads the parts that every script returns. Returns false if they are malformed. */
static bool read_answer(const struct request *request, const redisReply *reply,
                        enum verdict *verdict, struct answer *out) {
    redisReply **part = reply->element;
    struct answer read = {.asked_ms = out->asked_ms, .place = -1};

    if (reply->type != REDIS_REPLY_ARRAY || reply->elements < 5 ||
        part[0]->type != REDIS_REPLY_INTEGER || part[1]->type != REDIS_REPLY_STRING ||
        part[2]->type != REDIS_REPLY_INTEGER || part[3]->type != REDIS_REPLY_STRING ||
        part[4]->type != REDIS_REPLY_INTEGER)
        return false;
    if (part[0]->integer < 0 || part[0]->integer >= VERDICTS || part[2]->integer < -2 ||
        part[3]->len > TOKEN_MAX_BYTES)
        return false;
    *verdict = (enum verdict)part[0]->integer;
    if (store_only_reads(request->kind) && !request->token && *verdict != YES)
        return false;
    read.fence = strtoull(part[1]->str, NULL, 10);
    read.fenced = part[4]->integer & 2;
    read.kept = part[4]->integer & 4;
    if (read.fenced)
        read.since_ms = (int64_t)(read.fence / 1000); /* a fence is the time of its grant in us */
    if (part[2]->integer == -1)
        read.ttl_ms = TTL_NONE;
    else if (part[2]->integer == 0)
        read.ttl_ms = 1; /* less than 1 ms is left; 0 would mean that the lock is free */
    else if (part[2]->integer > 0)
        read.ttl_ms = part[2]->integer < TTL_MAX_MS ? part[2]->integer : TTL_MAX_MS;
    copy_token(read.holder, part[3]->str, part[3]->len);
    read.released = part[4]->integer & 1;
    read.forgotten = *verdict == NO && read.ttl_ms == 0 && read.fence == 0;
    *out = read;
    return true;
}

/* Reads what acquire.lua adds: ticket, place, run and, if the lock is held, the waiters' count. */
static bool read_place(const redisReply *reply, struct answer *out, struct place_told *told) {
    redisReply **part = reply->element;

    if (reply->elements < 8 || reply->elements > 9 || part[5]->type != REDIS_REPLY_STRING ||
        part[6]->type != REDIS_REPLY_INTEGER || part[7]->type != REDIS_REPLY_STRING ||
        part[6]->integer < -1 || part[6]->integer > INT32_MAX)
        return false;
    if (reply->elements == 9 && (part[8]->type != REDIS_REPLY_INTEGER || part[8]->integer < 0 ||
                                 part[8]->integer > INT32_MAX))
        return false;
    out->place = (int)part[6]->integer;
    if (reply->elements == 9)
        out->waiting = (unsigned)part[8]->integer;
    return text_copy(told->ticket, sizeof told->ticket, part[5]->str, part[5]->len) &&
           text_copy(told->run, sizeof told->run, part[7]->str, part[7]->len);
}

/* Reads what list.lua adds: where the next step begins, names, the number of keys, and in the first
 * step which server this is, and whether its cluster has other shards. */
static bool read_names(struct listing *listing, const redisReply *reply) {
    const redisReply *names;

    if (reply->elements != 10 || reply->element[5]->type != REDIS_REPLY_STRING ||
        reply->element[6]->type != REDIS_REPLY_ARRAY ||
        reply->element[7]->type != REDIS_REPLY_INTEGER || reply->element[7]->integer < 0 ||
        reply->element[8]->type != REDIS_REPLY_STRING ||
        reply->element[9]->type != REDIS_REPLY_INTEGER)
        return false;
    if (reply->element[8]->len) {
        listing->server = text_hash(reply->element[8]->str, reply->element[8]->len) | 1;
        listing->is_shard =
            reply->element[9]->integer != 0 && !cluster_has_hash_tag(listing->begins);
    }
    listing->next = strtoull(reply->element[5]->str, NULL, 10);
    listing->keys = (uint64_t)reply->element[7]->integer;
    names = reply->element[6];
    for (size_t i = 0; i < names->elements; i++) {
        const redisReply *name = names->element[i];

        if (name->type != REDIS_REPLY_STRING)
            return false;
        if (name->len && name->len <= KEY_MAX_BYTES && strlen(name->str) == name->len)
            listing->found(listing->arg, name->str); /* no vlock can have another name */
    }
    return true;
}

/* Reads what peek.lua adds: the number of waiters, the first of them as 'TICKET TOKEN', and how
 * often the lock was granted. */
static bool read_waiters(const struct request *request, const redisReply *reply,
                         struct answer *out) {
    const redisReply *list;

    if (reply->elements != 8 || reply->element[5]->type != REDIS_REPLY_INTEGER ||
        reply->element[6]->type != REDIS_REPLY_ARRAY || reply->element[5]->integer < 0 ||
        reply->element[7]->type != REDIS_REPLY_INTEGER)
        return false;
    list = reply->element[6];
    if (list->elements > request->room || (long long)list->elements > reply->element[5]->integer)
        return false;
    for (size_t i = 0; i < list->elements; i++) {
        const redisReply *one = list->element[i];
        const char *blank = one->type == REDIS_REPLY_STRING ? strchr(one->str, ' ') : NULL;
        if (!blank)
            return false;
        /* A ticket is the time of arrival in us. */
        request->waiters[i].since_ms = (int64_t)(strtoull(one->str, NULL, 10) / 1000);
        copy_token(request->waiters[i].token, blank + 1, one->len - (size_t)(blank + 1 - one->str));
    }
    out->waiting = (unsigned)reply->element[5]->integer;
    out->grants = (uint64_t)reply->element[7]->integer;
    return true;
}

/* Returns true if the lock is ours after the request, as the reply says: then it names our
 * token. */
static bool names_holder(const struct request *request, enum verdict verdict) {
    switch (request->kind) {
    case ASK_ACQUIRE:
    case ASK_EXTEND:
    case ASK_RESET:
    case ASK_RENEW:
    case ASK_RECOVER:
    case ASK_ADOPT:
        return verdict == YES;
    case ASK_WITHDRAW:
    case ASK_RELEASE:
    case ASK_BREAK:
    case ASK_STOP:
    case ASK_PEEK:
    case ASK_LIST:
        break;
    }
    return false;
}

bool valkey_read_reply(const struct valkey_lock *lock, const redisReply *reply,
                       enum verdict *verdict, struct answer *out, struct place_told *told) {
    const struct request *request = &lock->request;

    out->asked_ms = lock->ask.asked_ms;
    if (!read_answer(request, reply, verdict, out) ||
        (names_holder(request, *verdict) && strcmp(out->holder, request->token) != 0))
        return false;
    if (lock->ask.keys < 2) /* the script has not looked at the fence */
        out->forgotten = false;
    if (request->kind == ASK_ACQUIRE) /* confirm.lua returns 5 elements */
        return reply->elements == 5 || read_place(reply, out, told);
    if (request->kind == ASK_LIST)
        return read_names(request->listing, reply);
    return request->kind != ASK_PEEK || !request->waiters || read_waiters(request, reply, out);
}
