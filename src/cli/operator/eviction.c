/* eviction.c - chooses a holder, asks the operator, and has the store take the lock away. */
#include "cli/operator/eviction.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "acquire/deadline.h"
#include "base/text.h"
#include "cli/operator/question.h"
#include "cli/operator/reason.h"
#include "lock/note.h"
#include "lock/pause.h"
#include "lock/report.h"
#include "lock/turn.h"

static enum outcome read_options(struct eviction *e, struct error *why) {
    const char *text = e->ctx.options->value[OPT_FENCE];
    const char *note = settings_value(e->ctx.options, OPT_NOTE);
    unsigned long long fence = 0;
    char made[NOTE_MAX_BYTES + 1];

    if (text && (!text_number(text, UINT64_MAX, &fence) || fence == 0))
        return error_set(why, FAILED, EXIT_USAGE,
                         "bad fence '%s': use the number that 'vlock status' shows", text);
    e->fence = fence;
    e->has_note = note != NULL;
    reason_warn_if_cut(&e->ctx, NOTE_MAX_BYTES);
    if (!note)
        note_make(made, e->verb, getpid());
    return token_make(e->by, getpid(), note ? note_fit(made, note) : made, why);
}

enum outcome eviction_open(struct eviction *e, const struct options *options,
                           const struct child_found *found, struct error *why) {
    if (context_open(&e->ctx, options, found, false, why) != DONE || read_options(e, why) != DONE)
        return FAILED;
    return context_store(&e->ctx, why);
}

enum outcome eviction_ask(struct eviction *e, struct request request, struct answer *out,
                          struct error *why) {
    int64_t by_ms = deadline_fit(e->deadline_ms, &e->ctx.connect, &request);
    int64_t least_ms = deadline_to_undo(e->deadline_ms, &e->ctx.connect);

    return turn_ask(e->ctx.at, &e->ctx.loop, &request, by_ms > least_ms ? by_ms : least_ms, out,
                    why);
}

/* ---- the holder ---- */

static void show(struct eviction *e) {
    char grace[HOLDER_WHO_BYTES];
    size_t length;

    holder_describe(e->shown, HOLDER_BYTES, &e->seen);
    length = strlen(e->shown);
    if (e->seen.ttl_ms && e->seen.fenced && !holder_is_group(&e->seen))
        snprintf(e->shown + length, sizeof e->shown - length, ", fence %llu",
                 (unsigned long long)e->seen.fence);
    length = strlen(e->shown);
    if (e->seen.ttl_ms && e->seen.grace.left_ms)
        snprintf(e->shown + length, sizeof e->shown - length, ", and blocked by %s",
                 holder_grace(grace, &e->seen, false));
}

/* Returns true if the command is to end a grace period. --fence names one holder, and no more. */
static bool ends_grace(const struct eviction *e) {
    return e->kind == ASK_BREAK && !e->fence && e->seen.grace.left_ms && !e->seen.grace.is_of_start;
}

/* The tokens of a run's slots differ only in their random part. */
static bool is_same_run(const struct holding *a, const struct holding *b) {
    struct token_holder one, other;

    return token_read(*a->whose ? a->whose : a->token, &one) &&
           token_read(*b->whose ? b->whose : b->token, &other) && one.pid == other.pid &&
           one.made_ms == other.made_ms && strcmp(one.host, other.host) == 0 &&
           strcmp(one.note, other.note) == 0;
}

/* If all `count` holders are slots of one run, chooses one and notes the rest. The one is being
 * stopped already, or else has the run's VLOCK_FENCE. */
static bool choose_run(struct eviction *e, const struct holding *holders, unsigned count) {
    const struct holding *chosen = &holders[count - 1];
    size_t length;

    for (unsigned i = 0; i < count; i++) {
        if (count > RUN_LOCKS_MAX || !is_same_run(holders, &holders[i]))
            return false;
        if (holder_is_stopping(&holders[i]))
            chosen = &holders[i];
    }
    for (unsigned i = 0; i < count; i++)
        if (&holders[i] != chosen)
            e->rest[e->rest_count++] = holders[i];
    holder_of_share(&e->seen, chosen);
    show(e);
    length = strlen(e->shown);
    snprintf(e->shown + length, sizeof e->shown - length, ", with %u slots", count);
    return true;
}

/* e->seen is a group: replaces it by the share that is meant. */
static enum outcome choose_share(struct eviction *e, const struct holding *holders,
                                 struct error *why) {
    unsigned count = report_holders(&e->seen, holders), all = e->seen.holding;
    char text[HOLDER_BYTES], who[HOLDER_BYTES];

    if (e->kind == ASK_STOP && !e->fence && all > 1 && count == all &&
        choose_run(e, holders, count))
        return DONE;
    for (unsigned i = 0; i < count; i++) {
        if (e->fence ? holders[i].fence != e->fence : all > 1)
            continue;
        holder_of_share(&e->seen, &holders[i]);
        show(e);
        return DONE;
    }
    if (e->fence)
        return error_set(why, LOST, EXIT_NOT_OWNED,
                         "%s: none of %s has the fence %llu: the lock was not %s", e->shown,
                         count < all ? "those that 'vlock status' shows" : "them",
                         (unsigned long long)e->fence, e->done);
    for (unsigned i = 0; i < count; i++) {
        holder_describe_share(text, sizeof text, &holders[i]);
        holder_name(who, sizeof who, holders[i].whose);
        message_note(&e->ctx.messages, "held by %s%s%s", text,
                     *holders[i].whose ? "; its process: " : "", *holders[i].whose ? who : "");
    }
    return error_set(why, FAILED, EXIT_USAGE,
                     "%u hold the lock together: choose one of them with --fence N", all);
}

static enum outcome ask_holder(struct eviction *e, struct error *why) {
    struct request request = {.kind = ASK_PEEK,
                              .seals = true,
                              .holders = calloc(REPORT_LISTED, sizeof(struct holding)),
                              .holders_room = REPORT_LISTED};
    enum outcome outcome;

    if (!request.holders)
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    outcome = eviction_ask(e, request, &e->seen, why);
    if (outcome == DONE)
        show(e);
    e->spares = outcome == DONE && ends_grace(e) && (!e->seen.ttl_ms || e->seen.holding > 1);
    if (outcome == DONE && holder_is_group(&e->seen) && !e->spares)
        outcome = choose_share(e, request.holders, why);
    free(request.holders);
    return outcome;
}

enum outcome eviction_choose(struct eviction *e, struct error *why) {
    enum outcome outcome = ask_holder(e, why);

    if (outcome != DONE || e->spares)
        return outcome;
    if (e->seen.ttl_ms == 0) {
        message_note(&e->ctx.messages, "%s: there is nothing to %s%s", e->shown, e->verb,
                     e->seen.grace.left_ms && !e->seen.grace.is_of_start
                         ? "; 'vlock break' without --fence ends the grace period"
                         : "");
        return DONE;
    }
    if (e->kind == ASK_STOP && pause_read(e->seen.holder, NULL)) {
        message_note(&e->ctx.messages, "%s: there is nothing to stop; 'vlock resume' ends a pause",
                     e->shown);
        e->seen.ttl_ms = 0;
        return DONE;
    }
    /* Its client cannot release the marker of a stop, which would then stay for ever. */
    if (e->kind == ASK_STOP && holder_is_foreign(&e->seen) && e->seen.ttl_ms == TTL_NONE)
        return error_set(why, FAILED, EXIT_USAGE,
                         "%s: nothing would ever end a stop of this holder: end its program, and "
                         "then use 'vlock break --foreign'",
                         e->shown);
    if (holder_is_foreign(&e->seen) && !e->ctx.options->value[OPT_FOREIGN])
        return error_set(why, FAILED, EXIT_USAGE, "%s: %s: to %s its lock, use --foreign", e->shown,
                         store_is_marker(e->seen.holder) ? "the holders are not known"
                                                         : "the holder is not vlock",
                         e->verb);
    if (e->fence && holder_fence(&e->seen) != e->fence)
        return error_set(why, LOST, EXIT_NOT_OWNED,
                         "%s: its fence is not %llu: the lock was not %s", e->shown,
                         (unsigned long long)e->fence, e->done);
    return DONE;
}

/* ---- the question ---- */

#define GRACE_ENDS "the grace period ends, although the earlier holder may still be running"

static const char *risk_of(const struct eviction *e) {
    if (pause_read(e->seen.holder, NULL) && !ends_grace(e))
        return "the pause ends, as with 'vlock resume'";
    if (e->spares)
        return e->seen.ttl_ms ? GRACE_ENDS "; the holders that are shown go on" : GRACE_ENDS;
    return ends_grace(e) ? "the holder that is shown loses it, and " GRACE_ENDS : e->risk;
}

enum outcome eviction_confirm(struct eviction *e, struct error *why) {
    const char *risk = risk_of(e);
    bool has_fence = e->seen.fenced && !ends_grace(e);
    char question[32], otherwise[48];

    if (e->fence || e->ctx.options->value[OPT_YES])
        return DONE;
    if (!question_is_possible(&e->ctx))
        return error_set(why, FAILED, EXIT_USAGE,
                         "%s: without a terminal, add %s to %s it. Then %s", e->shown,
                         has_fence ? "--yes (or --fence with that number)" : "--yes", e->verb,
                         risk);
    message_warning(&e->ctx.messages, "%s", e->shown);
    message_warning(&e->ctx.messages, "if you %s it, %s", e->verb, risk);
    if (e->kind == ASK_BREAK && e->seen.armed_ms)
        message_warning(&e->ctx.messages, "a break also drops the pause of --pause-unless-done: to "
                                          "keep that, wait for the lease to end");
    snprintf(question, sizeof question, "%s it?", e->verb);
    snprintf(otherwise, sizeof otherwise, "the lock was not %s", e->done);
    return question_ask(&e->ctx, &e->interrupt, question, otherwise, why);
}

/* ---- the request ---- */

static void log_end(const struct eviction *e, int status) {
    struct log_entry entry = {.event = e->verb,
                              .token = e->has_note ? e->by : NULL,
                              .status = status,
                              .wait_ms = -1,
                              .hold_ms = -1,
                              .fence = e->spares ? 0 : holder_fence(&e->seen)};

    context_log(&e->ctx, &entry);
}

enum outcome eviction_send(struct eviction *e, struct answer *now, struct error *why) {
    struct request request = {.kind = e->kind,
                              .by = pause_read(e->seen.holder, NULL) ? NULL : e->by,
                              .author = e->by,
                              .token = e->spares ? NULL : e->seen.holder,
                              .fence = holder_fence(&e->seen),
                              .grace_ends_ms = ends_grace(e) ? e->seen.grace.ends_ms : 0};
    enum outcome outcome = eviction_ask(e, request, now, why);
    char holder[HOLDER_BYTES];

    if (e->spares && outcome == DONE && now->grace.left_ms) /* the request was sent twice */
        outcome = LOST;
    log_end(e, outcome == DONE ? EXIT_DONE : outcome == LOST ? EXIT_NOT_OWNED : (int)why->status);
    if (outcome != LOST)
        return outcome;
    if (e->spares)
        return error_set(why, LOST, EXIT_NOT_OWNED,
                         "a waiter has come back and lengthened the grace period: the lock was not "
                         "broken: run 'vlock break' again");
    if (now->ttl_ms && now->fenced == e->seen.fenced && now->fence == e->seen.fence &&
        strcmp(now->holder, e->seen.holder) == 0)
        return error_set(why, LOST, EXIT_NOT_OWNED,
                         "%s: vlock cannot compare its value, which is too long or has a NUL: "
                         "delete the key on the server",
                         e->shown);
    holder_describe(holder, sizeof holder, now);
    return error_set(why, LOST, EXIT_NOT_OWNED,
                     "the holder has changed: the lock was not %s: now %s", e->done, holder);
}
