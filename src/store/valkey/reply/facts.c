/* facts.c - parses the "facts", the name-value pairs at the end of a script's reply: see tell() in
 * scripts/prelude.lua. Validates everything, because the server cannot be trusted. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/duration.h"
#include "base/text.h"
#include "store/events.h"
#include "store/valkey/reply/reply.h"

/* Parses `count` numbers, each at least -1 and followed by a space or the end of the text. Returns
 * the remaining text; NULL if `text` is malformed or NULL. */
static const char *read_numbers(const char *text, unsigned count, long long number[]) {
    for (unsigned i = 0; text && i < count; i++) {
        char *end;

        errno = 0;
        number[i] = strtoll(text, &end, 10);
        if (errno || end == text || number[i] < -1 || (*end && *end != ' '))
            return NULL;
        text = end + (*end == ' ');
    }
    return text;
}

static const char *reply_string_or_null(const redisReply *value) {
    return value->type == REDIS_REPLY_STRING ? value->str : NULL;
}

static bool read_limit(long long number, unsigned *limit) {
    *limit = number ? (unsigned)number : LIMIT_NONE;
    return number >= 0 && number <= SLOTS_MAX;
}

/* Parses a holder's name (see "Names" in store.h) up to the next space. Returns the remaining
 * text. */
static const char *read_name(const char *text, char name[TOKEN_MAX_BYTES + 1]) {
    size_t length = strcspn(text, " "), blank = strlen(BLANK_TOKEN);

    *name = '\0';
    if (length > 1 && blank + length <= TOKEN_MAX_BYTES)
        text_copy(stpcpy(name, BLANK_TOKEN), length + 1, text, length);
    return text + length + (text[length] == ' ');
}

const char *valkey_read_user(const char *line, char user[USERNAME_BYTES]) {
    size_t length = line && *line == '@' ? strcspn(line, " ") : 0;

    *user = '\0';
    if (!length)
        return line;
    text_percent_decode(user, USERNAME_BYTES, line + 1, length - 1);
    return line + length + (line[length] == ' ');
}

/* ---- groups ---- */

/* Reads '[@USER] FENCE LEFT LIMIT SLOT TOKEN'. A name may follow the marker of a stop. */
static bool read_share(const redisReply *value, struct holding *out) {
    enum { FENCE, LEFT, LIMIT, SLOT, NUMBERS };
    long long number[NUMBERS];
    const char *token =
        read_numbers(valkey_read_user(reply_string_or_null(value), out->user), NUMBERS, number);

    if (!token || number[FENCE] < 0 || !read_limit(number[LIMIT], &out->limit) ||
        number[SLOT] < 0 || number[SLOT] > SLOTS_MAX)
        return false;
    out->fence = (uint64_t)number[FENCE];
    out->since_ms = number[FENCE] / 1000;
    out->ttl_ms = valkey_ttl_from_pttl(number[LEFT]);
    out->slot = (unsigned)number[SLOT];
    valkey_copy_token(out->token, token, value->len - (size_t)(token - value->str));
    out->lives = false;
    *out->whose = '\0';
    if (text_begins(token, STORE_STOP_MARKER) && strchr(token, ' ')) {
        read_name(strchr(token, ' ') + 1, out->whose);
        out->token[strcspn(out->token, " ")] = '\0';
    }
    return true;
}

/* Reads the share that the answer is about. */
static bool read_answer_share(const redisReply *value, struct answer *out) {
    struct holding share;

    if (!read_share(value, &share))
        return false;
    out->fence = share.fence;
    out->grant.fenced = true;
    out->grant.since_ms = share.since_ms;
    out->grant.limit = share.limit;
    out->grant.slot = share.slot;
    out->grant.stopping = text_begins(share.token, STORE_STOP_MARKER);
    stpcpy(out->holder, share.token);
    stpcpy(out->whose, share.whose);
    stpcpy(out->grant.user, share.user);
    return true;
}

static bool read_group(const redisReply *value, struct answer *out, struct reply_extras *extras) {
    enum { COUNT, LIMIT, LONGEST, CUTS, NUMBERS };
    long long number[NUMBERS];

    if (!read_numbers(reply_string_or_null(value), NUMBERS, number) || number[COUNT] < 1 ||
        number[COUNT] > INT32_MAX || !read_limit(number[LIMIT], &out->limit))
        return false;
    out->holding = (unsigned)number[COUNT];
    extras->fenced = true; /* the last fence is the group's */
    extras->longest_ms = valkey_ttl_from_pttl(number[LONGEST]);
    extras->group.cuts = (uint64_t)number[CUTS];
    return true;
}

static int compare_fences(const void *one, const void *other) {
    uint64_t a = ((const struct holding *)one)->fence, b = ((const struct holding *)other)->fence;

    return (a > b) - (a < b);
}

/* Parses the list of holders and sorts it by fence. A share whose row is missing from the table is
 * filled in as an unknown holder ("?"). */
static bool read_holders(const struct request *request, const redisReply *list, unsigned holding) {
    unsigned count = holding < request->peek.holders_room ? holding : request->peek.holders_room;

    if (!request->peek.holders || list->type != REDIS_REPLY_ARRAY || list->elements > count)
        return false;
    for (size_t i = 0; i < list->elements; i++)
        if (!read_share(list->element[i], &request->peek.holders[i]))
            return false;
    qsort(request->peek.holders, list->elements, sizeof *request->peek.holders, compare_fences);
    for (size_t i = list->elements; i < count; i++)
        request->peek.holders[i] = (struct holding){.ttl_ms = 1, .limit = 1, .token = "?"};
    return true;
}

/* Reads the limits of the waiters that a peek lists. */
static bool read_waiter_limits(const struct request *request, const char *text) {
    for (unsigned i = 0; text && *text && request->peek.waiters && i < request->peek.waiters_room;
         i++) {
        long long number;

        text = read_numbers(text, 1, &number);
        if (!text || !read_limit(number, &request->peek.waiters[i].limit))
            return false;
    }
    return text && !*text;
}

/* ---- results ---- */

/* Parses 'FENCE ENDED STATUS OUTCOME WHO BY'. Any client can have written that text, so a malformed
 * one is ignored. */
static void read_result(const char *text, struct last_result *history) {
    enum { FENCE, ENDED, NUMBERS };
    long long number[NUMBERS] = {0}, status = -1;
    struct run_result *last = &history->last;
    size_t length;

    text = read_numbers(text, NUMBERS, number);
    text = text_begins(text, "- ") ? text + strlen("- ") : read_numbers(text, 1, &status);
    if (!text || number[FENCE] < 0 || number[ENDED] < 0 || status > 255)
        return;
    length = strspn(text, "abcdefghijklmnopqrstuvwxyz-");
    if (text[length] != ' ' || !text_copy(last->outcome, sizeof last->outcome, text, length))
        return;
    last->status = (int)status;
    last->fence = (uint64_t)number[FENCE];
    last->started_ms = number[FENCE] / 1000 < number[ENDED] ? number[FENCE] / 1000 : number[ENDED];
    last->duration_ms = number[ENDED] - last->started_ms;
    read_name(read_name(text + length + 1, last->who), last->by);
    history->has_run = true;
}

/* Parses 'STALE SUCCESS SKIPS SKIPPED RESTED UNTIL'. Ignores a malformed text. */
static void read_history(const char *text, struct last_result *history) {
    enum { STALE, SUCCESS, SKIPS, SKIPPED, RESTED, UNTIL, NUMBERS };
    long long number[NUMBERS];

    if (!read_numbers(text, NUMBERS, number) || number[SUCCESS] < 0 || number[SKIPS] < 0 ||
        number[SKIPPED] < 0 || number[RESTED] < 0 || number[UNTIL] < 0)
        return;
    history->stale = number[STALE] != 0;
    history->success_ms = number[SUCCESS];
    history->skips = (uint64_t)number[SKIPS];
    history->skip_ms = number[SKIPPED];
    history->held_back_ms = number[RESTED];
    history->once_until_ms = number[UNTIL];
}

/* Parses 'STATUS IS_OVER FENCE WHO'. Ignores a malformed text. */
static void read_failed_step(const char *text, struct failed_step *step) {
    enum { STATUS, IS_OVER, FENCE, NUMBERS };
    long long number[NUMBERS];

    text = read_numbers(text, NUMBERS, number);
    if (!text || number[STATUS] < 1 || number[STATUS] > UINT8_MAX || number[FENCE] < 1)
        return;
    step->status = (int)number[STATUS];
    step->is_over = number[IS_OVER];
    step->fence = (uint64_t)number[FENCE];
    read_name(text, step->who);
}

/* Reads 'NUMBER NAME'. Returns the number, or 0 for a text of another form. */
static int64_t read_number_and_name(const char *text, char name[TOKEN_MAX_BYTES + 1]) {
    long long number;

    text = read_numbers(text, 1, &number);
    if (!text || number < 0)
        return 0;
    read_name(text, name);
    return number;
}

static bool read_serial(const char *text, uint64_t *serial) {
    long long number;

    if (!read_numbers(text, 1, &number) || number < 0)
        return false;
    *serial = (uint64_t)number;
    return true;
}

/* Reads 'NOW TURNED_AWAY FINISHED ONCE UNTIL PERIOD DUE FROM'. `text` may be NULL. */
static void read_past_runs(const struct request *request, const char *text, const char *when) {
    enum { NOW, TURNED_AWAY, FINISHED, ONCE, UNTIL, PERIOD, DUE, FROM, NUMBERS };
    long long number[NUMBERS];
    struct success success;

    if (!read_numbers(text, NUMBERS, number))
        return;
    for (unsigned i = 0; i < NUMBERS; i++)
        if (number[i] < 0 || number[i] > TTL_MAX_MS)
            return;
    success = (struct success){.began_ms = number[ONCE],
                               .until_ms = number[UNTIL],
                               .had_period = number[PERIOD] != 0,
                               .period_ms = number[PERIOD],
                               .from_ms = number[FROM],
                               .due_ms = number[DUE]};
    text_copy(success.when, sizeof success.when, when, strlen(when));
    if (request->peek.history)
        last_result_copy_once_schedule(request->peek.history, &success);
    if (request->kind == REQ_ACQUIRE && number[NOW])
        job_report_earlier_runs(&request->job, &success, number[TURNED_AWAY], number[FINISHED],
                                number[NOW]);
}

/* Returns the text of the fact with this name; NULL if there is none. */
static const char *find_value_by_name(const redisReply *facts, const char *name) {
    for (size_t i = 0; i < facts->elements; i += 2)
        if (valkey_is_text(facts->element[i], name))
            return reply_string_or_null(facts->element[i + 1]);
    return NULL;
}

static void parse_last_result_pair(const redisReply *name, const char *text,
                                   struct last_result *history) {
    if (valkey_is_text(name, "result")) {
        read_result(text, history);
    } else if (valkey_is_text(name, "history")) {
        read_history(text, history);
    } else if (valkey_is_text(name, "step")) {
        read_failed_step(text, &history->step);
    } else if (valkey_is_text(name, "behind")) {
        read_name(text, history->blocked_by);
    } else if (valkey_is_text(name, "outrun")) {
        history->superseded_ms = read_number_and_name(text, history->superseder);
    } else if (valkey_is_text(name, "granted")) {
        history->has_serial = read_serial(text, &history->serial);
    } else if (valkey_is_text(name, "died")) {
        history->died = true;
        history->died_since_ms = read_number_and_name(text, history->dead) / 1000;
    }
}

/* Reads 'UNSEEN UNNOTED', and then the events. A number among them is the length of a gap. */
static bool read_events(const redisReply *list, struct events *out) {
    enum { UNSEEN, UNNOTED, NUMBERS };
    long long number[NUMBERS] = {0};

    if (!out || list->type != REDIS_REPLY_ARRAY || !list->elements)
        return false;
    events_clear(out);
    if (read_numbers(reply_string_or_null(list->element[0]), NUMBERS, number) &&
        number[UNSEEN] >= 0)
        out->unseen = (uint64_t)number[UNSEEN];
    for (size_t i = 1; i < list->elements; i++) {
        const redisReply *one = list->element[i];

        if ((long long)i <= number[UNNOTED])
            events_add_unrecorded_death(out, reply_string_or_null(one));
        else if (one->type == REDIS_REPLY_INTEGER && one->integer >= 0)
            events_add_gap(out, (uint64_t)one->integer);
        else
            events_add(out, reply_string_or_null(one));
    }
    return true;
}

/* ---- all facts ---- */

/* Reads the name of the holder of an exclusive lock that is being stopped. */
static void read_stopped_holder(const struct request *request, const char *text,
                                struct answer *out) {
    read_name(text, out->whose);
    if (request->peek.holders && request->peek.holders_room)
        stpcpy(request->peek.holders[0].whose, out->whose);
}

/* Reads the user of an exclusive lock. */
static void read_holder_user(const struct request *request, const char *text, struct answer *out) {
    text_percent_decode(out->grant.user, sizeof out->grant.user, text, strlen(text));
    if (request->peek.holders && request->peek.holders_room)
        stpcpy(request->peek.holders[0].user, out->grant.user);
}

/* Parses a grace period: 'LEFT END'. */
static bool read_grace_period(const char *text, bool is_of_start, struct grace *grace) {
    enum { LEFT, END, NUMBERS };
    long long number[NUMBERS];

    if (!read_numbers(text, NUMBERS, number) || number[LEFT] < 1 || number[END] < 1)
        return false;
    *grace = (struct grace){.left_ms = valkey_ttl_from_pttl(number[LEFT]),
                            .ends_ms = number[END],
                            .is_of_start = is_of_start};
    return true;
}

/* Parses 'LEFT TOKEN', the pause that stays in effect while a run with --during-pause holds the
 * lock. A peek, or a request of that run, also saves the pause in job.during. */
static bool read_underlying_pause(const struct request *request, const char *text,
                                  struct answer *out, struct reply_extras *extras) {
    struct underlying_pause *under = request->job.during;
    long long left;

    text = read_numbers(text, 1, &left);
    if (!text || left < 1)
        return false;
    out->pause.left_ms = valkey_ttl_from_pttl(left);
    extras->under = text;
    if (under && (store_is_peek(request->kind) || strcmp(out->holder, request->token) == 0) &&
        text_copy(under->token, sizeof under->token, text, strlen(text)))
        under->ends_ms = clock_after(clock_now_ms(), out->pause.left_ms);
    return true;
}

/* Parses 'MS TOKEN', the pause that follows if the holder does not release the lock
 * (--pause-unless-done). */
static bool read_failure_pause(const char *text, struct answer *out, struct reply_extras *extras) {
    long long ms;

    extras->unless = read_numbers(text, 1, &ms);
    if (!extras->unless || ms < 1 || strlen(extras->unless) > TOKEN_MAX_BYTES)
        return false;
    out->pause.armed_ms = valkey_ttl_from_pttl(ms);
    return true;
}

/* Parses 'COUNT IS_SHARED'. */
static bool read_steered(const char *text, struct steered *out) {
    enum { COUNT, IS_SHARED, NUMBERS };
    long long number[NUMBERS];

    if (!read_numbers(text, NUMBERS, number) || number[COUNT] < 0)
        return false;
    *out = (struct steered){.count = (unsigned)number[COUNT], .is_shared = number[IS_SHARED] == 1};
    return true;
}

static bool read_removal(const char *text, struct answer *out) {
    out->declined.why = DECLINED_REMOVED;
    read_name(text, out->whose);
    return true;
}

static bool parse_name_value_pair(const struct request *request, const redisReply *name,
                                  const redisReply *value, struct answer *out,
                                  struct reply_extras *extras) {
    const char *text = reply_string_or_null(value);
    long long number;

    if (valkey_is_text(name, "group"))
        return read_group(value, out, extras);
    if (valkey_is_text(name, "share"))
        return read_answer_share(value, out);
    if (valkey_is_text(name, "holders"))
        return read_holders(request, value, out->holding);
    if (valkey_is_text(name, "events"))
        return read_events(value, request->peek.events);
    if (!text) /* all other facts that this version knows are strings */
        return true;
    if (valkey_is_text(name, "limits"))
        return read_waiter_limits(request, text);
    if (valkey_is_text(name, "steered"))
        return read_steered(text, &out->steered);
    if (valkey_is_text(name, "removed"))
        return read_removal(text, out);
    if (valkey_is_text(name, "grace"))
        return read_grace_period(text, false, &out->grace);
    if (valkey_is_text(name, "under"))
        return read_underlying_pause(request, text, out, extras);
    if (valkey_is_text(name, "unless"))
        return read_failure_pause(text, out, extras);
    if (valkey_is_text(name, "young"))
        return read_grace_period(text, true, &extras->boot.restart_grace);
    if (valkey_is_text(name, "boot"))
        return text_copy(extras->boot.run, sizeof extras->boot.run, text, value->len);
    if (request->peek.history)
        parse_last_result_pair(name, text, request->peek.history);
    if (valkey_is_text(name, "serial"))
        out->declined.has_serial = read_serial(text, &out->declined.serial);
    else if (valkey_is_text(name, "rests") && read_numbers(text, 1, &number))
        out->declined.once_left_ms = number;
    else if (valkey_is_text(name, "told") && request->kind == REQ_CALL)
        text_copy(request->call.reply, MEMBER_REPLY_BYTES, text, value->len);
    else if (valkey_is_text(name, "name"))
        read_name(text, out->holder);
    else if (valkey_is_text(name, "grant"))
        text_copy(out->grant.id, sizeof out->grant.id, text, value->len);
    else if (valkey_is_text(name, "vanished"))
        out->loss_reason = out->loss_reason ? out->loss_reason : LOSS_REASON_VANISHED;
    else if (valkey_is_text(name, "whose"))
        read_stopped_holder(request, text, out);
    else if (valkey_is_text(name, "user"))
        read_holder_user(request, text, out);
    else if (valkey_is_text(name, "since") && read_numbers(text, 1, &number))
        out->grant.since_ms = number;
    else if (valkey_is_text(name, "grants") && read_numbers(text, 1, &number) && number > 0)
        extras->grants = (uint64_t)number;
    else if (valkey_is_text(name, "run") && *text)
        out->store.server = text_hash(text, value->len) | 1;
    return true;
}

bool valkey_parse_reply_name_value_pairs(const struct request *request, const redisReply *facts,
                                         struct answer *out, struct reply_extras *extras) {
    const char *when;

    if (facts->type != REDIS_REPLY_ARRAY || facts->elements % 2)
        return false;
    when = find_value_by_name(facts, "when");
    extras->boot.is_present = find_value_by_name(facts, "boot") != NULL;
    out->pause.fragile = find_value_by_name(facts, "fragile") != NULL;
    out->pause.restored = find_value_by_name(facts, "restored") != NULL;
    extras->serial = find_value_by_name(facts, "highest");
    extras->replicas = find_value_by_name(facts, "replicas");
    extras->misses_pause = find_value_by_name(facts, "missing") != NULL;
    read_past_runs(request, find_value_by_name(facts, "past"), when ? when : "");
    /* Read the facts in reverse order. Those about a group come last in the reply, and the other
     * facts depend on them or override them. */
    for (size_t i = facts->elements; i; i -= 2)
        if (!parse_name_value_pair(request, facts->element[i - 2], facts->element[i - 1], out,
                                   extras))
            return false;
    return true;
}
