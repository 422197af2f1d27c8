/* replica_rule.c - decides when a write counts: see replica_rule.h. */
#include "store/valkey/rules/replica_rule.h"

#include <stdlib.h>

#include "base/clock.h"
#include "store/valkey/rules/server_info.h"

struct replication replica_parse_info(const char *info) {
    const char *own = server_info_find(info, "master_repl_offset");
    struct replication found = {.primary_offset = own ? strtoll(own, NULL, 10) : 0};
    struct listed_replica replica;

    if (server_info_is_replica(info)) /* it was demoted, and its replicas copy another primary */
        return (struct replication){0};
    found.stops_if_cut_off = server_info_find(info, "min_slaves_good_slaves") != NULL;
    /* WAIT counts each acknowledgement, even from a replica that cannot take over. */
    while (server_info_next_replica(&info, &replica)) {
        if (replica.offset <= 0 || replica.silent_s >= REPLICA_STALL_MS / 1000)
            continue;
        if (!found.in_sync++ || replica.offset < found.slowest_offset)
            found.slowest_offset = replica.offset;
        if (replica.offset > found.fastest_offset)
            found.fastest_offset = replica.offset;
    }
    return found;
}

unsigned replica_count_needed(const struct replica_write *write, const struct replica_view *view) {
    return write->min_replicas ? write->min_replicas : view->info.in_sync;
}

/* Returns how many replicas are known to have the write. */
static unsigned count_copies(const struct replica_write *write, const struct replica_view *view) {
    if (write->offset && view->info.slowest_offset >= write->offset)
        return view->info.in_sync;
    if (write->offset && view->info.fastest_offset >= write->offset && !write->acknowledged)
        return 1;
    return write->acknowledged;
}

static int64_t waits_since_ms(const struct replica_write *write) {
    return write->stalled_since_ms ? write->stalled_since_ms : write->written_ms;
}

int64_t replica_patience_ends_ms(const struct replica_write *write) {
    int64_t since_ms = waits_since_ms(write);
    int64_t span_ms = clock_earlier(REPLICA_STALL_MS, (write->deadline_ms - since_ms) / 3 * 2);

    if (write->is_grant) /* no work depends on it yet */
        return since_ms + REPLICA_STALL_MS;
    if (write->is_ending)
        return since_ms;
    if (write->writes_once)
        span_ms = clock_earlier(span_ms, (write->expires_ms - since_ms) / 3);
    return since_ms + span_ms;
}

/* Returns true if the request may go on waiting. It begins to wait only if enough time is left for
 * another attempt. In a process with many locks, attempts are slow, because the WAIT for one lock
 * blocks the others. */
static bool may_keep_waiting(const struct replica_write *write, int64_t now_ms) {
    return now_ms < replica_patience_ends_ms(write) &&
           (write->watched_ms || now_ms + 2 * (now_ms - write->written_ms) < write->deadline_ms);
}

/* Returns true if a write whose replicas were watched can no longer count. */
static bool must_write_again(const struct replica_write *write, const struct replica_view *view,
                             int64_t now_ms) {
    if (view->missed_ms > write->waited_ms) /* the lost replica may have been promoted */
        return true;
    if (now_ms - write->written_ms >= (write->expires_ms - write->written_ms) / 3)
        return true; /* the lease is due for its renewal */
    /* Without Sentinels, only a new write shows that the primary still serves. */
    return !view->has_sentinels && !may_keep_waiting(write, now_ms);
}

/* Returns true if a confirmation by the Sentinels may replace the acknowledgement of a stalled
 * replica, even before replica_patience_ends_ms(). */
static bool may_rely_on_sentinels(const struct replica_write *write,
                                  const struct replica_view *view, int64_t now_ms) {
    return view->has_sentinels && (count_copies(write, view) || write->is_plain_release) &&
           now_ms >= waits_since_ms(write) + SENTINEL_NOTICE_MS;
}

static int64_t later(int64_t a_ms, int64_t b_ms) {
    return a_ms > b_ms ? a_ms : b_ms;
}

/* Returns the earliest time at which a query of the Sentinels may have begun, if its answer is to
 * count for this write. */
static int64_t earliest_check_ms(const struct replica_write *write, const struct replica_view *view,
                                 int64_t now_ms) {
    int64_t earliest_ms =
        later(later(view->missed_ms, write->watched_ms), write->written_ms - REPLICA_FRESH_MS);

    if (count_copies(write, view) >= view->info.in_sync)
        return earliest_ms;
    if (may_keep_waiting(write, now_ms))
        earliest_ms = later(earliest_ms, waits_since_ms(write) + SENTINEL_NOTICE_MS);
    return later(earliest_ms, write->waited_ms);
}

static bool may_be_from_replaced_primary(const struct replica_write *write,
                                         const struct replica_view *view, int64_t now_ms) {
    return !view->has_sentinels && !write->acknowledged && !write->stalled_since_ms &&
           now_ms - write->written_ms >= REPLICA_LATE_MS;
}

enum replica_move replica_next_move(const struct replica_write *write,
                                    const struct replica_view *view, int64_t now_ms) {
    unsigned needed = replica_count_needed(write, view), copies = count_copies(write, view);
    bool is_stalled = copies < needed, is_patient = may_keep_waiting(write, now_ms);

    if (write->min_replicas && !write->waited_ms)
        return REPLICA_WAIT;
    if (write->min_replicas)
        return write->acknowledged < needed ? REPLICA_REPEAT : REPLICA_ACCEPT;
    if (view->refuses_wait)
        return REPLICA_ACCEPT;
    if (!view->counted_ms || view->counted_ms < write->written_ms - 2 * (int64_t)REPLICA_FRESH_MS)
        return REPLICA_COUNT;
    if (needed && !write->waited_ms)
        return REPLICA_WAIT;
    if (write->watched_ms && must_write_again(write, view, now_ms))
        return REPLICA_REPEAT;
    if (is_stalled && is_patient && !may_rely_on_sentinels(write, view, now_ms))
        return write->is_ending ? REPLICA_GIVE_UP : REPLICA_WATCH;
    if (may_be_from_replaced_primary(write, view, now_ms) && is_patient)
        return REPLICA_REPEAT; /* that waits for no replica, so an ending process has time for it */
    if (!view->has_sentinels || (!is_stalled && copies >= view->known && !view->is_failing_over))
        return REPLICA_ACCEPT;
    if (view->check.asked_ms < earliest_check_ms(write, view, now_ms))
        return REPLICA_CONFIRM;
    /* A Sentinel may try in vain to fail over for as long as it cannot reach the primary. */
    if (view->check.result == CHECK_DISPUTED && !is_patient)
        return REPLICA_ACCEPT;
    if (view->check.result == CHECK_CONFIRMED)
        return REPLICA_ACCEPT;
    return write->is_ending ? REPLICA_GIVE_UP : REPLICA_REPEAT;
}
