/* verdict.c - decides what the reply to a script means for the request. */
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "conf/connect.h"
#include "store/valkey/internal.h"
#include "wire/server_error.h"

enum { ELSEWHERE_MS = 3000 };

/* ---- undoing ---- */

/* Undoes what the server must not have done: it had refused the login, or HELLO said that it is a
 * replica (replica-read-only no). The acquire was answered, so no copy of it is under way, and a
 * release is enough. */
static bool undo(struct valkey_lock *lock, enum verdict verdict, struct store_event *out) {
    if (lock->request.kind != ASK_ACQUIRE || (verdict != YES && !lock->request.waits))
        return valkey_undone(lock, FAILED, out);
    lock->ask.undo = verdict == YES ? ASK_RELEASE : ASK_WITHDRAW;
    return valkey_go_on(lock, STEP_UNDO);
}

/* ---- replies ---- */

static enum outcome verdict_means(const struct valkey_lock *lock, enum verdict verdict,
                                  struct store_event *out) {
    enum request_kind kind = lock->request.kind;
    struct error *why = &out->why;

    switch (verdict) {
    case YES:
        return DONE;
    case NO:
        if (kind == ASK_ACQUIRE)
            return HELD;
        /* An earlier attempt, whose reply was lost, may have released the lock. If another client
         * holds it now, it acquired it later. */
        return (kind == ASK_RELEASE || kind == ASK_BREAK) && lock->ask.again &&
                       !out->answer.released
                   ? DONE
                   : LOST;
    case ENDLESS:
        return error_set(why, FAILED, EXIT_DATA, STORE_ENDLESS);
    case TOO_LONG:
        return error_set(why, FAILED, EXIT_USAGE, STORE_TOO_LONG);
    case WITHDRAWN:
        return error_set(why, SPENT, EXIT_UNREACHABLE, "the request was withdrawn before");
    case VERDICTS:
        break;
    }
    return error_set(why, FAILED, EXIT_BUG, "a script gave an unknown verdict: report this bug");
}

/* Ends an ASK_PEEK or ASK_LIST. The answer of a replica may be old, so it does not count. If the
 * role is not known (the server does not know HELLO), asks again, with ROLE. */
static bool peeked(struct valkey_lock *lock, struct store_event *out) {
    struct valkey *v = valkey_of(lock);
    enum server_role role = valkey_role(v);

    if (role == ROLE_REPLICA)
        return valkey_attempt_over(lock, valkey_demoted(lock, &out->why), false, out);
    if (role == ROLE_UNKNOWN && !lock->ask.role_asked && wire_answers_unknown_commands(v->wire)) {
        lock->ask.role_asked = true;
        valkey_send(lock);
        return false;
    }
    v->served = true;
    return valkey_attempt_over(lock, out->outcome, false, out);
}

/* Returns true if the script was confirm.lua. */
static bool confirms(const struct valkey_lock *lock) {
    return lock->ask.step == STEP_CLAIM || lock->ask.step == STEP_EXPIRY;
}

static bool judge(struct valkey_lock *lock, enum verdict verdict, struct store_event *out) {
    struct valkey *v = valkey_of(lock);
    bool endless = lock->request.kind == ASK_ACQUIRE && lock->request.ttl_ms == TTL_NONE;

    if (confirms(lock) && verdict == NO) /* the claim has expired meanwhile */
        return valkey_go_on(lock, STEP_REQUEST);
    if (wire_refused(v->wire) || wire_role(v->wire) == ROLE_REPLICA)
        return undo(lock, verdict, out);
    out->outcome = verdict_means(lock, verdict, out);
    if (store_only_reads(lock->request.kind) && out->outcome != FAILED)
        return peeked(lock, out);
    if (out->outcome == DONE && endless && lock->ask.step == STEP_REQUEST)
        return valkey_go_on(lock, STEP_EXPIRY);
    return valkey_attempt_over(lock, out->outcome, false, out);
}

/* Answers a holder whose key now holds a value of another type. */
static enum outcome lost_to_another_type(const char *error, struct answer *out) {
    const char *type = server_error_type(error);

    *out = (struct answer){.no_lock = true, .ttl_ms = TTL_NONE, .place = -1};
    text_copy(out->holder, sizeof out->holder, type ? type : "", type ? strlen(type) : 0);
    return LOST;
}

/* Leaves the connection. Its next reply may belong to another request, if a proxy has added or
 * dropped one; or its server cannot serve us for now, and the address may lead to another. */
static void leave(struct valkey_lock *lock, const struct error *why) {
    lock->ask.state = IDLE;
    valkey_leave(valkey_of(lock), why);
}

/* A server that loads its data, or has lost its primary, may have been replaced by another one
 * under the same address. Returns true if it is time to look, by connecting anew. */
static bool leads_elsewhere(struct valkey *v, const char *error) {
    int64_t now_ms = clock_now_ms();

    if ((!server_error_is(error, "LOADING") && !server_error_is(error, "MASTERDOWN")) ||
        now_ms < v->looked_ms + ELSEWHERE_MS)
        return false;
    v->looked_ms = now_ms;
    return true;
}

/* Returns what an error reply means. Logs it (-vv) without the token. */
static enum outcome refused(struct valkey_lock *lock, char *error, struct store_event *out) {
    const struct request *request = &lock->request;
    struct valkey *v = valkey_of(lock);
    bool by_holder = request->id && (request->kind == ASK_RENEW || request->kind == ASK_RELEASE);
    const char *name = request->kind == ASK_PEEK ? "status" : valkey_script_name(lock);
    enum outcome outcome;

    if (request->token)
        text_redact(error, request->token);
    if (wire_refused(v->wire)) {
        out->why = *wire_refused(v->wire); /* the reason for this NOAUTH: a wrong password */
        return FAILED;
    }
    if (valkey_wait_note_no_push(lock)) {
        error_set(&out->why, FAILED, EXIT_UNREACHABLE, "%s is not the server it was before",
                  v->address->shown);
        lock->ask.state = IDLE;
        valkey_leave(v, &out->why);
        return FAILED;
    }
    connect_log(v->connect, "< %.*s", server_error_length(error), error);
    if (server_error_is(error, "READONLY"))
        return valkey_demoted(lock, &out->why);
    if (by_holder && server_error_is_type_of(error, lock->base.key))
        return lost_to_another_type(error, &out->answer);
    outcome = server_error_set(&out->why, v->address->shown, name, error);
    /* A server that has served us before may be starting. Another one is part of a cluster. */
    if (!v->served && server_error_is(error, "CLUSTERDOWN"))
        outcome = server_error_set_cluster(&out->why, v->address->shown, name, error);
    if (request->waits && server_error_is_full(error))
        out->why.status = EXIT_UNREACHABLE; /* has the request sent again while the wait lasts */
    lock->ask.refused = outcome == FAILED && server_error_passes(error);
    if (lock->ask.refused && !lock->ask.refused_ms)
        lock->ask.refused_ms = clock_now_ms();
    if (outcome == UNSURE || (v->served && leads_elsewhere(v, error)))
        leave(lock, &out->why);
    return outcome;
}

bool valkey_replied(struct valkey_lock *lock, redisReply *reply, struct store_event *out) {
    struct valkey *v = valkey_of(lock);
    struct place_told told = {"", ""};
    enum verdict verdict = NO;

    if (reply->type == REDIS_REPLY_ERROR && valkey_resend_script(lock, reply->str))
        return false;
    if (lock->ask.step == STEP_UNDO)
        return valkey_undone(lock, reply->type == REDIS_REPLY_ERROR ? UNSURE : FAILED, out);
    if (reply->type == REDIS_REPLY_ERROR)
        return valkey_attempt_over(lock, refused(lock, reply->str, out), false, out);
    out->answer.asked_ms = lock->ask.asked_ms;
    if (!valkey_read_reply(&lock->request, reply, &verdict, &out->answer, &told)) {
        error_set(&out->why, UNSURE, EXIT_PROTOCOL,
                  "unexpected reply from %s: is a proxy in between?", v->address->shown);
        leave(lock, &out->why);
        return valkey_attempt_over(lock, UNSURE, false, out);
    }
    connect_log(v->connect, "< %s: verdict %d, fence %llu", valkey_script_name(lock), (int)verdict,
                (unsigned long long)out->answer.fence);
    if (!store_only_reads(lock->request.kind) && wire_role(v->wire) != ROLE_REPLICA)
        v->served = true;
    /* A refused confirmation tells nothing about the lock: acquire.lua follows. */
    if (!(confirms(lock) && verdict == NO))
        valkey_wait_answered(lock, &out->answer, &told);
    return judge(lock, verdict, out);
}
