/* failure.c - pauses the lock after a failed run, and reports that to the user. */
#include "supervise/failure.h"

#include <stdio.h>

#include "base/clock.h"
#include "base/text.h"
#include "lock/holder.h"
#include "lock/last_result.h"
#include "lock/pause.h"

void failure_prepare_pause(struct failure *failure, struct job *job, const struct lock *lock,
                           int64_t *hold_until) {
    char end[LAST_RESULT_END_BYTES], reason[LAST_RESULT_END_BYTES + NOTE_MAX_BYTES + 8];
    struct run_result run = {.status = job->result.status};
    struct token_holder holder = {.pid = 0};

    failure->is_due = failure->pause_ms && job->result.ending == RUN_FAILED;
    if (!failure->is_due)
        return;
    snprintf(run.outcome, sizeof run.outcome, "%s", job->result.outcome);
    last_result_format_end(end, &run);
    token_read(lock->token, &holder);
    snprintf(reason, sizeof reason, "%s%s%s", end, *holder.note ? " of " : "", holder.note);
    if (pause_make_token(failure->token, PAUSE_FAILURE, reason, NULL) != DONE)
        return;
    job->pause = failure->token;
    *hold_until = clock_after(clock_now_ms(), failure->pause_ms);
}

/* Returns true if the reply to the release shows that the lock is paused. The outcome is LOST if
 * the pause existed already: the guard created it before it was killed, or the store did. */
static bool is_paused(const struct set_member *member) {
    const struct store_event *by = &member->released;

    return member->lock.fsm.state == FSM_RELEASED && pause_read(by->answer.holder, NULL) &&
           (by->outcome == DONE ||
            (by->outcome == LOST &&
             (by->answer.fence == member->lock.fence || pause_is_unfinished(by->answer.holder))));
}

void failure_report_pause(const struct failure *failure, const struct messages *of_run,
                          const struct set_member *member) {
    const char *name = member->lock.name;
    const char *risk = holder_pause_caveat(&member->released.answer);
    struct messages named = *of_run, *messages = &named;
    char text[HOLDER_BYTES], first[HOLDER_BYTES] = "";

    if (!failure->is_due)
        return;
    named.name = name;
    if (!text_is_plain(name, "._-/:@+,") || *name == '-') /* the name would need shell quoting */
        name = "NAME";
    if (store_can(member->lock.at->store, STORE_CAN_STOP))
        snprintf(first, sizeof first,
                 "repair or roll back with 'vlock run --during-pause %s -- CMD'; ", name);
    if (is_paused(member) && holder_format_pause(text, &member->released.answer, false))
        message_warning(messages, "%s: %sto end the pause, run 'vlock resume %s'%s%s", text, first,
                        name, risk ? "; " : "", risk ? risk : "");
    else if (member->released.outcome == DONE && member->released.answer.pause.left_ms)
        message_warning(messages, "paused after this failure; a run with --during-pause has begun");
    else if (member->lock.job->unless && member->released.outcome != LOST)
        message_warning(messages,
                        "the run has failed, and the lock is paused when its lease ends, unless "
                        "the server has lost its data: check with 'vlock status %s'",
                        name);
    else
        message_warning(messages,
                        "the run has failed, but the lock %s paused: to keep others out, run "
                        "'vlock pause --for DUR %s'",
                        member->released.outcome == UNSURE ? "may not be" : "is not", name);
}
