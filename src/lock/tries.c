/* tries.c - counts the failures of a job in the present period: see tries.h. */
#include "lock/tries.h"

#include <stdlib.h>
#include <string.h>

#include "lock/last_result.h"
#include "lock/ticks.h"
#include "lock/token.h"

struct present {
    struct period period; /* by this host's clock */
    int64_t duration_ms;  /* of --once DUR, which has no `period` */
    int64_t store_ms;     /* the time by the store's clock */
    int64_t wall_ms;      /* the same instant by this host's clock */
};

/* Returns true if the grant of `who`, which began at `started_ms` by the store's clock, belongs to
 * the present period.
 *
 * A DUR is a tenth shorter, as for a success after which nobody has tried (lock/ticks.h).
 *
 * A period has no end here, or runs that have waited beyond its end could fail without a limit.
 * A host whose clock is ahead starts before the period begins on the others, so the time in its
 * token counts, too: by that time it has chosen its own period. */
static bool is_present(const struct present *now, int64_t started_ms, const char *who) {
    const struct period *period = &now->period;
    int64_t age_ms = now->store_ms - started_ms, began_ms = now->wall_ms - age_ms;
    struct token_holder holder;

    if (!period->ends_ms)
        return llabs(age_ms) < now->duration_ms - now->duration_ms / 10;
    if (began_ms >= period->begins_ms)
        return age_ms >= -JOB_AHEAD_MS;
    return token_read(who, &holder) && holder.made_ms > period->begins_ms - TICKS_EARLY_MS &&
           holder.made_ms <= period->ends_ms - TICKS_EARLY_MS &&
           holder.made_ms - began_ms <= JOB_AHEAD_MS;
}

/* A command that never started has done nothing that a further try would repeat. Only such a run
 * records one of these outcomes: see acquisition_release(). */
static bool is_try(const struct event *event) {
    const char *outcome = event->of.outcome;

    return event_is_failure(event) && strcmp(outcome, "not-started") != 0 &&
           strcmp(outcome, "unreachable") != 0 && strcmp(outcome, "refused") != 0;
}

static unsigned count_failures(const struct present *now, const struct event *list,
                               unsigned count) {
    unsigned failures = 0;

    for (unsigned i = 0; i < count; i++)
        failures += is_try(&list[i]) && !event_is_disproved_death(&list[i], list, i) &&
                    is_present(now, list[i].of.started_ms, list[i].of.who);
    return failures;
}

static bool has_event_since(const struct events *events, uint64_t fence) {
    for (unsigned i = 0; i < events->count; i++)
        if (event_ends_grant(events->all[i].kind) && events->all[i].of.fence >= fence)
            return true;
    return false;
}

/* A store keeps the last result and the last death apart from the events. If one of these has no
 * event, as on a full disk, earlier failures may have none either. That, like a damaged event, only
 * matters if the job has run in this period. So the damage cannot block a job for ever. */
void tries_count(struct tries *tries, const struct job *job, int64_t now_ms, int64_t wall_ms) {
    const struct present now = {.period = job->period,
                                .duration_ms = tries->duration_ms,
                                .store_ms = job->past->began_ms + job_waited_ms(job, now_ms),
                                .wall_ms = wall_ms};
    const struct last_result *history = &tries->history;
    const struct run_result *last = &history->last;
    const struct events *events = &tries->events;
    bool has_run = history->has_run && is_present(&now, last->started_ms, last->who);
    bool has_died = history->died && is_present(&now, history->died_since_ms, history->dead);
    bool lacks_run =
        has_run && !last_result_is_success(last) && !has_event_since(events, last->fence);
    bool lacks_death = has_died && !events->unnoted_count && !events_have_death(events, history);

    tries->failures = count_failures(&now, events->unnoted, events->unnoted_count) +
                      count_failures(&now, events->all, events->count) + lacks_run + lacks_death;
    tries->is_incomplete = lacks_run || lacks_death || (events->damaged && (has_run || has_died));
}

bool tries_forbid_run(const struct tries *tries) {
    return tries && (tries->failures >= tries->limit || tries->is_incomplete);
}
