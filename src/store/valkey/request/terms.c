/* terms.c - writes the "terms" of a script: its named arguments, of the form NAME=VALUE. */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "store/events.h"
#include "store/valkey/request/script.h"

/* Adds the argument NAME=VALUE, where VALUE is `before` followed by `text`. Omits the argument if
 * it does not fit. */
static void add_named_arg(struct terms *terms, const char *name, const char *before,
                          const char *text) {
    char *term = terms->text + terms->used;
    size_t bytes = strlen(name) + strlen("=") + strlen(before) + strlen(text) + 1;

    if (terms->count == MAX_TERMS || bytes > sizeof terms->text - terms->used)
        return;
    stpcpy(stpcpy(stpcpy(stpcpy(term, name), "="), before), text);
    terms->all[terms->count++] = term;
    terms->used += bytes;
}

static void add_number(struct terms *terms, const char *name, uint64_t number) {
    char digits[TEXT_DECIMAL_BYTES];

    text_format_decimal(digits, number);
    add_named_arg(terms, name, "", digits);
}

static void add_flag_if(struct terms *terms, const char *name, bool wanted) {
    if (wanted)
        add_named_arg(terms, name, "", "1");
}

static void add_once_option_args(struct terms *terms, const struct job *job) {
    const struct period *period = &job->period;
    char text[4 * TEXT_DECIMAL_BYTES];

    if (!job->once_ms)
        return;
    add_number(terms, "once", (uint64_t)job->once_ms);
    if (job->when && job->result.outcome)
        add_named_arg(terms, "when", "", job->when);
    if (!period->ends_ms)
        return;
    add_flag_if(terms, "scheduled", job->scheduled);
    snprintf(text, sizeof text, "%lld %lld %lld %c", (long long)period->date,
             (long long)period->begins_ms, (long long)period->ends_ms, period->is_hour ? 'h' : 'd');
    add_named_arg(terms, "period", "", text);
}

static void add_result(struct terms *terms, const struct job *job) {
    const struct run_end *result = &job->result;
    char status[TEXT_DECIMAL_BYTES + 1] = "- ";

    if (!result->outcome)
        return;
    if (result->status >= 0)
        stpcpy(status + text_format_decimal(status, (uint64_t)result->status), " ");
    add_named_arg(terms, "result", status, result->outcome);
    add_flag_if(terms, "success", result->ending == RUN_SUCCEEDED);
    if (job_succeeded_with_once(job) && job->delay_ms)
        add_number(terms, "delay", (uint64_t)job->delay_ms);
    add_flag_if(terms, "step", result->is_step);
    add_flag_if(terms, "early", result->is_claim);
    add_flag_if(terms, "unused", result->ending == RUN_NOT_BEGUN);
    add_once_option_args(terms, job);
}

static void add_latest_option_args(struct terms *terms, const struct job *job) {
    if (job->latest || job->preempts)
        add_number(terms, "latest", (uint64_t)job_waited_ms(job, clock_now_ms()));
    if (job->has_serial)
        add_number(terms, "serial", job->serial);
    add_flag_if(terms, "preempt", job->preempts);
}

/* Adds a named argument that describes a pause: its length and its token, as 'MS TOKEN'. */
static void add_pause(struct terms *terms, const char *name, int64_t ms, const char *token) {
    char before[TEXT_DECIMAL_BYTES + 1];

    if (ms <= 0)
        return;
    stpcpy(before + text_format_decimal(before, (uint64_t)ms), " ");
    add_named_arg(terms, name, before, token);
}

static void add_acquire_named_args(struct terms *terms, const struct request *request) {
    const struct job *job = &request->job;

    if (request->limit > 1)
        add_number(terms, "limit", request->limit == LIMIT_NONE ? 0 : request->limit);
    add_once_option_args(terms, job);
    add_latest_option_args(terms, job);
    add_flag_if(terms, "ahead", job->ahead);
    add_flag_if(terms, "during", job->during != NULL);
    if (job->unless)
        add_pause(terms, "unless", job->unless->ms, job->unless->token);
    add_flag_if(terms, "unranked", job->unranked);
    add_flag_if(terms, "past", job->past && !job->once_ms);
    add_flag_if(terms, "skip", job->skips && !request->waits);
}

static void add_steering_args(struct terms *terms, const struct steer *steer) {
    static const char *const words[] = {
        [STEER_PROMOTE] = "promote", [STEER_REMOVE] = "remove", [STEER_CLEAR] = "clear"};

    add_named_arg(terms, "steer", "", words[steer->action]);
    add_named_arg(terms, "waiters", "", steer->ids);
    if (steer->arrived_ms)
        add_number(terms, "arrived", (uint64_t)steer->arrived_ms);
}

void valkey_write_request_named_args(const struct valkey_lock *lock, struct terms *terms) {
    static const char *const needs[] = {[NEED_ALL_EVENTS] = "all",
                                        [NEED_ALL_IF_FAILED] = "failed",
                                        [NEED_LAST_FAILURE] = "failure",
                                        [NEED_LAST_END] = "end"};
    const struct request *request = &lock->request;
    enum lua script = lock->policy->script;

    terms->count = 0;
    terms->used = 0;
    add_flag_if(terms, "run", request->identifies && script != LUA_LIST);
    add_flag_if(terms, "skip", script == LUA_WITHDRAW && request->job.skips);
    add_flag_if(terms, "ends",
                (script == LUA_RELEASE || lock->policy->pauses) && request->job.ends_stop);
    add_flag_if(terms, "keeper", script == LUA_RELEASE && request->job.is_keeper);
    add_flag_if(terms, "history", request->peek.history != NULL);
    if (request->peek.events)
        add_named_arg(terms, "events", "", needs[request->peek.events->need]);
    if (script == LUA_ACQUIRE)
        add_acquire_named_args(terms, request);
    if (script == LUA_RELEASE || script == LUA_RESET || script == LUA_RENEW)
        add_result(terms, &request->job);
    if (lock->policy->pauses)
        add_named_arg(terms, "pause", "", request->job.pause);
    if ((script == LUA_BREAK || script == LUA_STOP) && request->revocation.by)
        add_named_arg(terms, "by", "", request->revocation.by);
    if (request->steer)
        add_steering_args(terms, request->steer);
    if (request->revocation.grace_ends_ms)
        add_number(terms, "grace", (uint64_t)request->revocation.grace_ends_ms);
    add_flag_if(terms, "spares", request->revocation.grace_ends_ms && !request->token);
    if (script == LUA_PEEK && request->peek.holders)
        add_number(terms, "holders", request->peek.holders_room);
}

static void add_event_log_args(struct terms *terms, const struct valkey_lock *lock) {
    char user[EVENT_USER_BYTES + 1], word[16], author[EVENT_AUTHOR_BYTES];
    const char *token;
    enum event_kind deed = event_kind_of_admin_request(&lock->request, &token);

    stpcpy(user + strlen(event_user(user)), " ");
    add_named_arg(terms, "user", user, event_user_name_hash());
    if (deed == EVENT_KINDS)
        return;
    snprintf(word, sizeof word, "%s ", event_words[deed]);
    add_named_arg(terms, "deed", word, event_author(token, author));
}

/* A session writes no events, but others must see its user, too. */
static void add_own_user_arg(struct terms *terms) {
    char field[sizeof "user: " + EVENT_TAG_DIGITS], user[EVENT_USER_BYTES];

    stpcpy(stpcpy(stpcpy(field, "user:"), event_user_name_hash()), " ");
    add_named_arg(terms, "as", field, event_user(user));
}

static void add_output_arg(struct terms *terms, const char *output) {
    char text[EVENT_OUTPUT_BYTES];

    add_named_arg(terms, "output", "", event_encode_output(text, sizeof text, output));
}

static void add_restart_grace_args(struct terms *terms, const struct valkey_lock *lock) {
    int64_t left_ms = node_outage_grace_left_ms(lock->to.node);
    char text[TEXT_DECIMAL_BYTES + 1];

    text_format_decimal(text, (uint64_t)valkey_of(lock)->connect->restart_grace_ms);
    add_named_arg(terms, "boot", node_knows_run_id(lock->to.node) ? "+" : "", text);
    if (!left_ms)
        return;
    stpcpy(text + text_format_decimal(text, (uint64_t)left_ms), " ");
    add_named_arg(terms, "away", text, lock->to.node->outage.run);
}

static void add_remembered_pause_arg(struct terms *terms, const struct valkey_lock *lock) {
    const struct seen_pause *seen = lock->seen;
    bool may_be_another = !*seen->run && seen->connection != lock->to.node->on.number;
    char text[3 * TEXT_DECIMAL_BYTES + RUN_ID_BYTES + 1];
    int64_t left_ms = seen->ends_ms - clock_now_ms();

    snprintf(text, sizeof text, "%llu %llu %lld %s ", (unsigned long long)seen->fence,
             (unsigned long long)seen->grants, left_ms > 0 ? (long long)left_ms : 1,
             may_be_another ? "0" : seen->run);
    add_named_arg(terms, "paused", text, seen->token);
}

/* Adds our grant's --pause-unless-done pause, in the form in which a waiter sends a pause that it
 * has seen. So a server that has lost its data can still pause the lock after a failed run, even if
 * a stop or the end of the lease keeps us from reclaiming the grant. */
static void add_own_failure_pause_arg(struct terms *terms, const struct own_grant *own) {
    char text[3 * TEXT_DECIMAL_BYTES + RUN_ID_BYTES + 1];

    snprintf(text, sizeof text, "%llu 0 %lld %s ", (unsigned long long)own->fence - 1,
             (long long)own->unless->ms, own->run);
    add_named_arg(terms, "paused", text, own->unless->token);
}

/* Returns true if this acquire has got the whole lock before, and has not passed that grant to its
 * caller. Such a grant shows that all earlier holders have ended. A share does not. */
static bool has_unused_exclusive_grant(const struct valkey_lock *lock) {
    return lock->inflight->unacked_fence && lock->request.limit <= 1;
}

void valkey_write_script_named_args(const struct valkey_lock *lock, enum lua script,
                                    struct terms *terms) {
    const struct own_grant *own = &lock->own;
    const struct underlying_pause *under = lock->request.job.during;
    const struct events *events = lock->request.peek.events;
    bool wants_all_events =
        events && (events->need == NEED_ALL_EVENTS || events->need == NEED_ALL_IF_FAILED);
    bool is_own_script = script == lock->policy->script;
    char text[3 * TEXT_DECIMAL_BYTES];

    terms->count = 0;
    terms->used = 0;
    if (is_own_script)
        valkey_write_request_named_args(lock, terms);
    if (is_own_script && lock->base.store->writes_events &&
        (lock->policy->does != ONLY_READS || wants_all_events))
        add_event_log_args(terms, lock);
    if (script == LUA_RECLAIM) {
        snprintf(text, sizeof text, "%llu %u %u", (unsigned long long)own->fence,
                 own->limit == LIMIT_NONE ? 0 : own->limit, own->slot);
        add_named_arg(terms, "had", "", text);
        add_latest_option_args(terms, &lock->request.job);
        if (*own->serial)
            add_named_arg(terms, "highest", "", own->serial);
        if (under)
            add_pause(terms, "under", under->ends_ms - clock_now_ms(), under->token);
        if (own->unless)
            add_pause(terms, "unless", own->unless->ms, own->unless->token);
        add_flag_if(terms, "spent",
                    own->may_be_released ||
                        (lock->policy->does == RELEASES && lock->inflight->retry.again));
    }
    if (is_own_script && lock->inflight->keys == 1 && lock->inflight->stages.armed_ms)
        add_number(terms, "beyond", (uint64_t)lock->inflight->stages.armed_ms);
    if (is_own_script && valkey_sends_remembered_pause(lock))
        add_remembered_pause_arg(terms, lock);
    if (script == LUA_RESET && lock->policy->pauses && own->unless && own->fence)
        add_own_failure_pause_arg(terms, own);
    if (script == LUA_ACQUIRE && lock->wait.shares && lock->wait.run_on != lock->to.node->on.number)
        add_number(terms, "saw", lock->wait.shares);
    if ((is_own_script || script == LUA_RECLAIM) && valkey_needs_restart_info(lock))
        add_restart_grace_args(terms, lock);
    if (script == LUA_ACQUIRE && has_unused_exclusive_grant(lock))
        add_number(terms, "unacked", lock->inflight->unacked_fence);
    if ((script == LUA_RELEASE || script == LUA_RESET) && lock->request.job.result.output)
        add_output_arg(terms, lock->request.job.result.output); /* last, to displace no other */
    if (script == LUA_ACQUIRE || script == LUA_RECLAIM ||
        (script == LUA_MEMBER && lock->request.waits && lock->request.id))
        add_own_user_arg(terms); /* last: see member.lua */
}
