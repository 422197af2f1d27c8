/* cmd_queue.c - vlock queue: shows the waiters of a lock, promotes one, or removes some.
 *
 * The command first reads the queue, and then names the waiter to the store by the id of its
 * acquire. So a later command of the same process is never taken for it. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/json.h"
#include "base/text.h"
#include "base/username.h"
#include "cli/command.h"
#include "cli/operator/question.h"
#include "cli/print.h"
#include "cli/view/queue_table.h"
#include "conf/plural.h"
#include "lock/holder.h"
#include "lock/note.h"
#include "lock/report.h"
#include "lock/token.h"

#define RISK       "each of them gives up without running its command"
#define OTHER_LOCK "A job with -l may wait for another lock, which 'vlock list' shows"

struct queue_command {
    struct context ctx;
    struct interrupt interrupt;
    struct answer answer;
    struct details *details;
    unsigned listed; /* how many of details->waiters are filled in */

    struct steer steer;
    const char *waiter;          /* the value of --promote or --remove; otherwise NULL */
    const struct waiter *chosen; /* its entry in details->waiters */
    char ids[RUN_LOCKS_MAX * REQUEST_ID_BYTES + 1];
};

static enum outcome read_queue(struct queue_command *q, struct error *why) {
    const struct request peek = report_peek_request(q->details);
    enum outcome outcome;

    memset(q->details->waiters, 0, q->listed * sizeof *q->details->waiters);
    outcome = context_request(&q->ctx, &peek, &q->answer, why);
    if (outcome != DONE)
        return outcome;
    if (q->answer.doubt == DOUBT_PARTIAL)
        return error_set(why, FAILED, EXIT_UNREACHABLE,
                         "the queue cannot be read while the lock's slot is moving: retry soon");
    q->listed = report_count_listed_waiters(&q->answer, q->details->waiters, REPORT_LISTED);
    return DONE;
}

static void note_empty_queue(const struct queue_command *q) {
    if (report_lock_is_unknown(&q->answer, &q->details->history))
        message_note(&q->ctx.messages,
                     "%s has never seen this lock, or not for 36 days: check the name, the store "
                     "and the prefix. " OTHER_LOCK,
                     q->ctx.address.display);
    else
        message_note(&q->ctx.messages, "nobody is waiting. " OTHER_LOCK);
}

static enum outcome print_queue(const struct queue_command *q, struct error *why) {
    struct print print;
    bool has_memory = true;

    print_open_buffer(&print);
    if (print.to && q->ctx.messages.json) {
        fputs("{\"version\":1", print.to);
        json_string_member(print.to, "name", q->ctx.name);
        json_string_member(print.to, "key", q->ctx.key);
        json_string_member(print.to, "store", q->ctx.address.display);
        report_number(print.to, "waiting", true, q->answer.queue.waiting);
        report_waiters(print.to, &q->answer, q->details->waiters);
        fputs("}\n", print.to);
    } else if (!q->answer.queue.waiting) {
        note_empty_queue(q);
    } else if (print.to) {
        has_memory =
            queue_print_table(print.to, q->details->waiters, q->listed, q->answer.queue.waiting);
    }
    if (print_flush_to_stdout(&print, q->ctx.found, why) != DONE)
        return FAILED;
    return has_memory ? DONE : error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
}

/* ---- choosing the waiters ---- */

static const char *past_participle(const struct queue_command *q) {
    return q->steer.action == STEER_PROMOTE ? "promoted" : "removed";
}

/* A long name does not tell whether its waiter is one of the holders. */
static enum outcome explain_missing_waiter(const struct queue_command *q, struct error *why) {
    const char *state = strchr(q->waiter, '/')
                            ? "is not in the queue, so it has got the lock or has left"
                            : "is not in the queue, so it has left or has never waited";
    char name[REPORT_NAME_BYTES];

    for (unsigned i = 0; i < report_count_holders(&q->answer, q->details->holders); i++)
        if (strcmp(report_waiter_name(name, q->details->holders[i].token, NULL), q->waiter) == 0)
            return error_set(why, LOST, EXIT_NOT_OWNED, "%s has the lock already, and was not %s%s",
                             name, past_participle(q),
                             q->steer.action == STEER_REMOVE ? ": 'vlock stop' ends a holder" : "");
    if (q->answer.queue.waiting > q->listed)
        state = "is not among the waiters that vlock can list";
    return error_set(why, LOST, EXIT_NOT_OWNED,
                     "%s %s: nothing was %s: 'vlock queue' shows the waiters",
                     text_cut_password(q->waiter), state, past_participle(q));
}

/* Collects the ids of the waiter that the operator has named: one, or one for each slot. */
static enum outcome choose_waiter(struct queue_command *q, struct error *why) {
    const struct waiter *first = q->details->waiters, *end = first + q->listed, *chosen = NULL;
    char name[REPORT_NAME_BYTES];

    for (const struct waiter *it = first; it < end; it++) {
        report_waiter_name(name, it->token, strchr(q->waiter, '/') ? it->id : NULL);
        if (strcmp(name, q->waiter) != 0)
            continue;
        if (chosen && !queue_is_same_waiter(chosen, it))
            return error_set(why, FAILED, EXIT_USAGE,
                             "several waiters are called %s: choose one by the longer name that "
                             "'vlock queue' shows",
                             name);
        chosen = it;
    }
    if (!chosen)
        return explain_missing_waiter(q, why);
    q->chosen = chosen;
    for (const struct waiter *it = first; it < end; it++)
        if (queue_is_same_waiter(chosen, it))
            strncat(q->ids, it->id, sizeof q->ids - 1 - strlen(q->ids));
    return DONE;
}

/* Limits --clear to the waiters that we have seen, and returns their number. So a job that arrives
 * while the operator reads the question, or while the request is delayed, is spared. */
static unsigned choose_all_waiters(struct queue_command *q) {
    unsigned unlisted = q->answer.queue.waiting - q->listed, count = unlisted;

    for (unsigned i = 0; i < q->listed; i++) {
        const struct waiter *it = &q->details->waiters[i];

        if (store_is_waiting_pause(it->token))
            continue;
        count++;
        if (!unlisted && it->since_ms > q->steer.arrived_ms)
            q->steer.arrived_ms = it->since_ms;
    }
    return count;
}

static enum outcome confirm_clear(struct queue_command *q, unsigned count, struct error *why) {
    enum { MAX_SHOWN = 20 };
    char name[REPORT_NAME_BYTES], note[HOLDER_NOTE_BYTES];

    if (q->ctx.options->value[OPT_YES])
        return DONE;
    if (!question_is_possible(&q->ctx))
        return error_set(why, FAILED, EXIT_USAGE,
                         "%u waiting: without a terminal, add --yes to clear the queue. Then " RISK,
                         count);
    for (unsigned i = 0; i < q->listed && i < MAX_SHOWN; i++) {
        const struct waiter *it = &q->details->waiters[i];

        if (!store_is_waiting_pause(it->token))
            message_warning(&q->ctx.messages, "waiting: %s%s",
                            report_waiter_name(name, it->token, NULL),
                            holder_format_note(note, it->token, it->user));
    }
    message_warning(&q->ctx.messages, "%u waiting: if you clear the queue, " RISK, count);
    return question_ask(&q->ctx, &q->interrupt, "clear it?", "nobody was removed", why);
}

/* ---- the request ---- */

/* The note "USER: WAITER" tells a removed waiter who it was, and the history whom it concerns. */
static enum outcome make_operator_token(const struct queue_command *q,
                                        char token[TOKEN_MAX_BYTES + 1], struct error *why) {
    char user[USERNAME_BYTES], text[2 * NOTE_MAX_BYTES], note[NOTE_MAX_BYTES + 1];
    const char *sudo_user = getenv("SUDO_USER");
    bool has_sudo = sudo_user && *sudo_user;

    user_name(user, sizeof user);
    snprintf(text, sizeof text, "%s%s%.64s%s: %.100s", user, has_sudo ? "(" : "",
             has_sudo ? sudo_user : "", has_sudo ? ")" : "", q->waiter ? q->waiter : "all waiters");
    return token_make(token, getpid(), note_sanitize(note, text), why);
}

static enum outcome report_clear(const struct queue_command *q, unsigned count) {
    if (count)
        message_note(&q->ctx.messages, "removed %u waiter%s", count, count == 1 ? "" : "s");
    else if (q->listed && store_is_waiting_pause(q->details->waiters->token))
        message_note(&q->ctx.messages,
                     "only a pause is waiting: to remove that, use --remove. " OTHER_LOCK);
    else
        note_empty_queue(q);
    return DONE;
}

/* Returns how many jobs have arrived before the promoted waiter, and are now behind it. */
static unsigned count_passed_jobs(const struct queue_command *q) {
    const struct waiter *first = q->details->waiters, *chosen = q->chosen;
    unsigned count = 0;

    for (const struct waiter *it = first; it < first + q->listed; it++) {
        if (!store_is_waiting_pause(it->token))
            count += it->since_ms < chosen->since_ms ||
                     (it->since_ms == chosen->since_ms && it < chosen);
        else if (it < chosen)
            count = 0; /* the pause and those before it stay ahead */
    }
    return count;
}

static enum outcome report_one_waiter(struct queue_command *q, const struct steered *done,
                                      struct error *why) {
    unsigned passed = q->steer.action == STEER_PROMOTE ? count_passed_jobs(q) : 0;

    if (done->is_shared)
        return error_set(why, FAILED, EXIT_USAGE,
                         "%s was not promoted, because the lock is used with --shared or --slots, "
                         "where that could deadlock: use --remove for the waiters ahead of it",
                         q->waiter);
    if (!done->count)
        return read_queue(q, why) == DONE ? explain_missing_waiter(q, why) : FAILED;
    if (passed)
        message_note(&q->ctx.messages,
                     "promoted %s. %u waiter%s that came earlier will still run afterwards: to "
                     "prevent that, use --remove",
                     q->waiter, passed, passed == 1 ? "" : "s");
    else
        message_note(&q->ctx.messages, "%s %s", past_participle(q), q->waiter);
    return DONE;
}

static enum outcome steer_queue(struct queue_command *q, struct error *why) {
    char token[TOKEN_MAX_BYTES + 1], id[REQUEST_ID_BYTES + 1];
    const struct request request = {.kind = REQ_STEER,
                                    .token = token,
                                    .id = id,
                                    .steer = &q->steer};
    unsigned count = q->waiter ? 0 : choose_all_waiters(q);
    enum outcome outcome;
    struct answer now;

    if (is_pattern_or_list(q->ctx.name) && report_lock_is_unknown(&q->answer, &q->details->history))
        return refuse_pattern_or_list(q->ctx.name, false, why);
    if (!q->waiter && !count)
        return report_clear(q, 0);
    outcome = q->waiter ? choose_waiter(q, why) : confirm_clear(q, count, why);
    if (outcome != DONE)
        return outcome;
    if (make_operator_token(q, token, why) != DONE || token_make_id(id, why) != DONE)
        return FAILED;
    outcome = context_request(&q->ctx, &request, &now, why);
    if (outcome != DONE)
        return outcome;
    return q->waiter ? report_one_waiter(q, &now.steered, why) : report_clear(q, now.steered.count);
}

static enum outcome run_queue(struct queue_command *q, struct error *why) {
    const char *const *given = q->ctx.options->value;
    bool steers = given[OPT_PROMOTE] || given[OPT_REMOVE] || given[OPT_CLEAR];
    enum outcome outcome;

    q->waiter = given[OPT_PROMOTE] ? given[OPT_PROMOTE] : given[OPT_REMOVE];
    q->steer = (struct steer){.action = given[OPT_PROMOTE]  ? STEER_PROMOTE
                                        : given[OPT_REMOVE] ? STEER_REMOVE
                                                            : STEER_CLEAR,
                              .ids = q->ids};
    if (q->waiter && !strpbrk(q->waiter, ":/"))
        return error_set(why, FAILED, EXIT_USAGE,
                         "bad waiter '%s': use HOST:PID, as 'vlock queue NAME' shows it",
                         text_cut_password(q->waiter));
    if (context_open_store(&q->ctx, why) != DONE)
        return FAILED;
    if (steers && !store_can(q->ctx.store, STORE_CAN_STOP))
        return error_set(why, FAILED, EXIT_USAGE,
                         "a quorum can only list its waiters: to remove one, end its process");
    q->details = calloc(1, sizeof *q->details);
    if (!q->details)
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    outcome = read_queue(q, why);
    if (outcome != DONE)
        return outcome;
    return steers ? steer_queue(q, why) : print_queue(q, why);
}

int cmd_queue(const struct options *options, const struct startup_state *found) {
    struct queue_command q = {.details = NULL};
    struct error why = {0};
    enum outcome outcome = context_init(&q.ctx, options, found, false, &why);

    if (outcome == DONE)
        outcome = run_queue(&q, &why);
    free(q.details);
    return end_interruptible_command(&q.ctx, &q.interrupt, outcome, &why);
}
