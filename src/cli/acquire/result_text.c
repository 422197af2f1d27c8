/* result_text.c - writes the message that explains why the locks were not acquired, and what the
 * user can do. */
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/duration.h"
#include "cli/acquire/result.h"
#include "conf/options/conflicts.h"
#include "lock/token.h"
#include "lock/tries.h"

#define NO_UPGRADE "this command or its shell has a share of that lock, which cannot be upgraded; "

static bool uses_numbered_slots(const struct lock *lock) {
    return lock->limit && lock->limit != LIMIT_NONE;
}

/* Returns advice for a --reenter command that wants more exclusive access than its caller has.
 * `limit` is the caller's maximum number of holders. */
static const char *advise_using_callers_lock_mode(char text[static ADVICE_TEXT_BYTES],
                                                  unsigned limit) {
    if (limit == LIMIT_NONE)
        return NO_UPGRADE "give this command -s, too";
    snprintf(text, ADVICE_TEXT_BYTES, NO_UPGRADE "give this command --slots %u, too", limit);
    return text;
}

/* Writes into `why` who holds the lock. If waiting could never succeed, as when our own caller is
 * the holder, adds the reason and advice. */
static void describe_holder(const struct acquisition *acq, const struct context *ctx,
                            struct error *why) {
    const struct waiter *first = *acq->result.first_waiter.token ? &acq->result.first_waiter : NULL;
    bool can_reenter = acq->plan.program && !ctx->options->is_script &&
                       conflicts_allow_option(ctx->options, OPT_REENTER);
    const char *reason = inherited_explain_deadlock(acq->lock->name, acq->holder.holder,
                                                    can_reenter, !acq->plan.program);
    bool has_share =
        holder_is_group(&acq->holder) && strcmp(acq->holder.holder, acq->lock->token) == 0;
    char holder[HOLDER_BYTES], advice[ADVICE_TEXT_BYTES];
    bool is_covered = lock_grant_is_exclusive_enough(acq->lock, &acq->holder);
    bool wants_second =
        reason && uses_numbered_slots(acq->lock) && is_covered && acq->plan.kind != SET_SLOTS;

    if (reason && !is_covered && ctx->options->value[OPT_REENTER])
        reason = advise_using_callers_lock_mode(advice, acq->holder.grant.limit);
    else if (reason && !is_covered)
        reason = acq->lock->limit > 1 ? NO_UPGRADE "take the outer lock with the same --slots"
                                      : NO_UPGRADE "take the outer lock without -s or --slots";
    else if (wants_second && !acq->holder.grant.slot)
        reason = "this command or its shell holds the whole lock, and waiting for a slot would "
                 "deadlock: take both with --slots 2 or more (--reenter gives no second slot)";
    else if (reason && ctx->options->is_script && acq->set.count > 1)
        reason =
            "a script reenters the locks of -l only if runs around it hold them all: name all in "
            "the caller's line";
    else if (reason && acq->progress.was_unreachable && acq->plan.program)
        reason = "a caller holds that lock, which 'vlock owned' could not tell while the store was "
                 "away: use 'vlock script -w DUR', or 'run --reenter -w DUR'";
    if (!reason && has_share)
        reason = "this token has a share already, and cannot have two";
    else if (!reason && strcmp(acq->holder.holder, acq->lock->token) == 0)
        reason = SAME_TOKEN;
    if (reason)
        holder_describe(holder, sizeof holder, &acq->holder);
    else
        holder_describe_refusal(holder, sizeof holder, &acq->holder, acq->lock->limit, first);
    if (wants_second && acq->holder.grant.slot)
        error_set(why, HELD, EXIT_BUSY,
                  "this command or its shell has slot %u already, and --reenter gives no second "
                  "slot: give the outer run --take 2; or, to take one here, put 'env -u VLOCK_HELD "
                  "-u VLOCK_TOKEN -u VLOCK_TOKEN_FILE' "
                  "before this call%s",
                  acq->holder.grant.slot,
                  acq->deadline_ms == CLOCK_NEVER
                      ? ", and use -w, because two such jobs can deadlock"
                      : "");
    else
        error_set(why, HELD, EXIT_BUSY, "%s%s%s", holder, reason ? ": " : "", reason ? reason : "");
}

static void describe_busy_set(const struct acquisition *acq, struct error *why) {
    char text[sizeof why->text];

    if (acq->set.kind == SET_ANY) {
        acquisition_describe_busy_locks(&acq->set, text, sizeof text);
        error_set(why, HELD, EXIT_BUSY, "%s%s", text,
                  acq->result.kind == REFUSAL_DEADLOCK
                      ? ": this command or its shell holds them all, and waiting would deadlock"
                      : "");
        return;
    }
    if (acq->holder.grace.left_ms)
        holder_describe_refusal(text, sizeof text, &acq->holder, acq->plan.terms.limit, NULL);
    else
        holder_describe(text, sizeof text, &acq->holder);
    error_set(why, HELD, EXIT_BUSY, "cannot get %u slots: %s%s", acq->set.count, text,
              acq->holder.queue.waiting ? "; an earlier waiter goes first" : "");
}

/* If our acquire request could not be withdrawn, appends to `why` that the lock may have been
 * granted after all. This is normal with a distant server: vlock ends a wait on time, before the
 * answer to the withdrawal can arrive. */
static enum outcome append_may_be_held_warning(const struct acquisition *acq, enum outcome outcome,
                                               struct error *why) {
    const struct lock *lock = acq->lock;
    const struct error before = *why;
    char ttl[DURATION_TEXT_BYTES] = "";

    if (!acq->result.may_be_held)
        return outcome;
    if (lock->ttl_ms != TTL_NONE)
        duration_format(ttl, lock->first_ttl_ms > lock->ttl_ms ? lock->first_ttl_ms : lock->ttl_ms);
    return error_set(why, outcome, before.status, "%s%s if it was acquired after all, it %s%s",
                     before.text,
                     outcome == HELD ? "; the last request for the lock has no answer yet:"
                     : before.detail == DETAIL_PLAIN_CLOSED ? "; otherwise,"
                                                            : ":",
                     acq->plan.job.unless
                         ? "may become paused (--pause-unless-done): see 'vlock status' in "
                     : *ttl ? "expires in "
                            : "may never expire: see 'vlock status', and 'vlock break'",
                     ttl);
}

/* Appends to `why` what the user can do about a busy lock. */
static enum outcome append_busy_advice(const struct acquisition *acq, const struct context *ctx,
                                       struct error *why) {
    struct error before = *why;
    char advice[ADVICE_TEXT_BYTES];

    if (holder_grace_blocks(&acq->holder, acq->lock->limit) && !acq->holder.grace.is_of_start)
        return error_set(why, HELD, EXIT_BUSY, "%s: if that holder has ended, see 'vlock break'",
                         before.text);
    if (acquisition_advise_using_held_lock(acq, advice) &&
        (plan_wait_ms(ctx) || acq->holder.grant.stopping ||
         strcmp(acq->holder.holder, acq->lock->token) == 0))
        return error_set(why, HELD, EXIT_BUSY, "%s; %s", before.text, advice);
    context_explain_held(ctx, plan_wait_ms(ctx), &acq->holder, before.text, why);
    before = *why;
    if (plan_wait_ms(ctx) && acquisition_advise_nested(acq, advice))
        error_set(why, HELD, EXIT_BUSY, "%s; %s", before.text, advice);
    return HELD;
}

static enum outcome describe_already_done(const struct acquisition *acq, struct error *why) {
    int64_t until_ms = acq->plan.job.period.ends_ms;
    char when[HOLDER_WHEN_BYTES], until[HOLDER_WHEN_BYTES] = "";
    struct tm local;
    time_t at;

    if (!until_ms)
        until_ms = clock_wall_ms() + acq->holder.declined.once_left_ms;
    at = (time_t)(until_ms / 1000);
    if (localtime_r(&at, &local))
        strftime(until, sizeof until, "%Y-%m-%d %H:%M:%S %Z", &local);
    holder_format_when(when, acq->holder.grant.since_ms);
    return error_set(why, HELD, EXIT_DONE,
                     "already done by the run of %s: --once skips the command until %s", when,
                     until);
}

static enum outcome describe_no_try_left(const struct tries *tries, struct error *why) {
    if (tries->failures < tries->limit)
        return error_set(why, FAILED, EXIT_PROTOCOL,
                         "not run: the job has run in this period, but its history is incomplete, "
                         "so --tries cannot count: see 'vlock history'; a run without --tries "
                         "starts it anyway");
    return error_set(why, HELD, EXIT_BUSY,
                     "no try left: the job has failed %u time%s in this period: see 'vlock history "
                     "--failed'; a run without --tries starts it anyway",
                     tries->failures, tries->failures == 1 ? "" : "s");
}

bool acquire_result_has_lower_serial(const struct acquisition *acq) {
    const struct answer *answer = &acq->holder;

    return answer->declined.why == DECLINED_SUPERSEDED && answer->declined.has_serial &&
           acq->plan.job.has_serial && answer->declined.serial > acq->plan.job.serial;
}

static enum outcome describe_superseded_by_newer_run(const struct acquisition *acq,
                                                     struct error *why) {
    char who[HOLDER_WHO_BYTES] = "another run", note[NOTE_MAX_BYTES + 4] = "";
    const struct answer *answer = &acq->holder;
    struct token_holder named = {.pid = 0};

    if (acq->plan.job.unranked)
        return error_set(why, HELD, EXIT_BUSY, "the lock has a serial");
    if (token_read(answer->holder, &named))
        holder_format_process(who, answer->holder, true);
    if (*named.note)
        snprintf(note, sizeof note, " (%s)", named.note);
    if (acquire_result_has_lower_serial(acq))
        return error_set(why, HELD, EXIT_BUSY,
                         "superseded by %s%s: its serial is %llu, and this one %llu: to roll back, "
                         "give a greater --serial; if the build counter was "
                         "reset, run 'vlock forget' for this lock",
                         who, note, (unsigned long long)answer->declined.serial,
                         (unsigned long long)acq->plan.job.serial);
    if (answer->declined.has_serial &&
        acq->plan.job.has_serial) /* a later waiter has that run's position by now */
        return error_set(
            why, HELD, EXIT_BUSY,
            "superseded by a newer run, which has given up since: start this one again");
    return error_set(why, HELD, EXIT_BUSY,
                     "superseded by %s%s, which began later: with --latest, only the newest waiter "
                     "gets the lock",
                     who, note);
}

static enum outcome describe_removal(const struct acquisition *acq, struct error *why) {
    char text[HOLDER_BYTES];

    holder_describe_removal(text, sizeof text, acq->result.removed_by);
    return error_set(why, HELD, EXIT_BUSY, "%s", text);
}

static enum outcome describe_refusal(const struct acquisition *acq, const struct context *ctx,
                                     struct error *why) {
    if (acq->result.caller_slots)
        return error_set(
            why, HELD, EXIT_BUSY,
            "this command or its shell has only %u of the %u slots, and waiting for more "
            "could deadlock: call it under 'vlock run --slots %u --take %u'",
            acq->result.caller_slots, acq->plan.count, acq->plan.terms.limit, acq->plan.count);
    if (acq->result.is_about_set)
        describe_busy_set(acq, why);
    else
        describe_holder(acq, ctx, why);
    return acq->result.kind == REFUSAL_BUSY ? append_busy_advice(acq, ctx, why) : HELD;
}

enum outcome acquire_result_explain(const struct acquisition *acq, const struct context *ctx,
                                    enum outcome outcome, struct error *why) {
    if (outcome == DONE || outcome == PENDING)
        return outcome;
    if (outcome != HELD)
        return append_may_be_held_warning(acq,
                                          outcome == SPENT || outcome == UNSURE ? FAILED : outcome,
                                          why);
    if (acq->result.kind == REFUSAL_ALREADY_DONE)
        return describe_already_done(acq, why);
    if (acq->result.kind == REFUSAL_NO_TRY)
        return describe_no_try_left(acq->plan.terms.tries, why);
    if (acq->result.kind == REFUSAL_REMOVED)
        return describe_removal(acq, why);
    if (acq->result.kind == REFUSAL_SUPERSEDED)
        return describe_superseded_by_newer_run(acq, why);
    return append_may_be_held_warning(acq, describe_refusal(acq, ctx, why), why);
}
