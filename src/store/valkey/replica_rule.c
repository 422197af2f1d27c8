/* replica_rule.c - decides when a write counts: see replica_rule.h. */
#include "store/valkey/replica_rule.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"

/* A replica that still loads a full sync is online, but has the offset 0. So has a client that only
 * copies the replication stream. */
unsigned replica_count_in_sync(const char *info) {
    static const char online[] = ",state=online,offset=", lag[] = ",lag=";
    unsigned count = 0;
    char *end;

    for (const char *at = strstr(info, online); at; at = strstr(end, online))
        count += strtoll(at + strlen(online), &end, 10) > 0 && text_begins(end, lag) &&
                 strtoll(end + strlen(lag), NULL, 10) < REPLICA_STALL_MS / 1000;
    return count;
}

unsigned replica_count_needed(const struct replica_write *write, const struct replica_view *view) {
    return write->min_replicas ? write->min_replicas : view->in_sync;
}

int64_t replica_patience_ends_ms(const struct replica_write *write) {
    int64_t since_ms = write->first_ms ? write->first_ms : write->written_ms;
    int64_t span_ms = REPLICA_STALL_MS, kept_ms = (write->deadline_ms - since_ms) / 3;

    if (write->is_grant) /* no work depends on it yet */
        return since_ms + span_ms;
    if (write->is_ending)
        return since_ms;
    if (write->is_result && kept_ms > REPLICA_LAST_ATTEMPT_MS)
        span_ms = clock_earlier(span_ms, write->deadline_ms - since_ms - REPLICA_LAST_ATTEMPT_MS);
    else
        span_ms = clock_earlier(span_ms, 2 * kept_ms);
    return since_ms + clock_earlier(span_ms, (write->expires_ms - since_ms) / 3);
}

/* Returns true if the request has the time for another attempt. Those of a process with many locks
 * are slow, because the WAIT for one lock blocks the others. */
static bool has_patience(const struct replica_write *write, int64_t now_ms) {
    return now_ms < replica_patience_ends_ms(write) &&
           now_ms + 2 * (now_ms - write->written_ms) < write->deadline_ms;
}

/* Returns the earliest query of the Sentinels that is of use to the write. */
static int64_t earliest_check_ms(const struct replica_write *write, const struct replica_view *view,
                                 bool is_stalled) {
    int64_t fresh_ms = write->written_ms - REPLICA_FRESH_MS;

    if (is_stalled)
        return write->waited_ms;
    return view->missed_ms > fresh_ms ? view->missed_ms : fresh_ms;
}

static bool may_be_from_replaced_primary(const struct replica_write *write,
                                         const struct replica_view *view, int64_t now_ms) {
    return !view->has_sentinels && !write->acknowledged && !write->first_ms &&
           now_ms - write->written_ms >= REPLICA_LATE_MS;
}

enum replica_step replica_next_step(const struct replica_write *write,
                                    const struct replica_view *view, int64_t now_ms) {
    unsigned needed = replica_count_needed(write, view);
    bool is_stalled = write->acknowledged < needed;
    bool is_patient = has_patience(write, now_ms);
    enum replica_step again = write->is_ending ? REPLICA_GIVE_UP : REPLICA_REPEAT;

    if (write->min_replicas)
        return !write->waited_ms ? REPLICA_WAIT : is_stalled ? REPLICA_REPEAT : REPLICA_ACCEPT;
    if (view->refuses_wait)
        return REPLICA_ACCEPT;
    if (!view->counted_ms || view->counted_ms < write->written_ms - 2 * (int64_t)REPLICA_FRESH_MS)
        return REPLICA_COUNT;
    if (needed && !write->waited_ms)
        return REPLICA_WAIT;
    if (is_stalled && is_patient)
        return again;
    if (may_be_from_replaced_primary(write, view, now_ms) && is_patient)
        return again;
    if (!view->has_sentinels ||
        (!is_stalled && write->acknowledged >= view->known && !view->is_failing_over))
        return REPLICA_ACCEPT;
    if (view->check.asked_ms < earliest_check_ms(write, view, is_stalled))
        return REPLICA_CONFIRM;
    /* A Sentinel may try in vain to fail over for as long as it cannot reach the primary. */
    if (view->check.result == CHECK_DISPUTED && !is_patient)
        return REPLICA_ACCEPT;
    return view->check.result == CHECK_CONFIRMED ? REPLICA_ACCEPT : again;
}
