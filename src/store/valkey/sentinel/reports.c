/* reports.c - answers questions from the Sentinels' last reports, without any I/O. */
#include "base/clock.h"
#include "store/valkey/rules/retry.h"
#include "store/valkey/sentinel/peer.h"

/* how long a check waits for a Sentinel that is not needed for the majority */
enum { STRAGGLER_MS = 500 };

struct service_facts sentinel_reports_for_identity_check(const struct sentinel *sentinel) {
    return (struct service_facts){.reports = sentinel->reports,
                                  .count = sentinel->count,
                                  .named = &sentinel->current,
                                  .used_history = sentinel->history,
                                  .same_address =
                                      sentinel_same_primary(&sentinel->used, &sentinel->current)};
}

bool sentinel_is_failing_over(const struct sentinel *sentinel) {
    for (unsigned i = 0; i < sentinel->count; i++) {
        const struct sentinel_report *report = &sentinel->reports[i];

        if (report->state != SENTINEL_FAILED && report->failing_over &&
            sentinel_same_primary(report, &sentinel->current))
            return true;
    }
    return false;
}

bool sentinel_finish_check(const struct sentinel *sentinel, struct sentinel_check *out) {
    unsigned votes = 0;

    if (sentinel->asking)
        return false;
    for (unsigned i = 0; sentinel->agreed && i < sentinel->count; i++) {
        const struct sentinel_report *report = &sentinel->reports[i];

        if (report->state == SENTINEL_ASKED &&
            clock_now_ms() < sentinel->peers[i].silent_ms + STRAGGLER_MS)
            return false;
        votes += report->state == SENTINEL_ANSWERED &&
                 !may_be_cut_off(sentinel, &sentinel->peers[i]) &&
                 !(report->doubts && sentinel_same_primary(report, &sentinel->current));
    }
    out->asked_ms = sentinel->asked_ms;
    out->result = votes < sentinel_votes_needed(sentinel->count) ? CHECK_FAILED
                  : sentinel_is_failing_over(sentinel)           ? CHECK_DISPUTED
                                                                 : CHECK_CONFIRMED;
    return true;
}

/* To a Sentinel that is cut off, the replicas on the other side only look removed. */
unsigned sentinel_known_replicas(const struct sentinel *sentinel) {
    const struct peer *peer = sentinel->informant;
    unsigned gone =
        !peer ? 0 : peer->backups + (may_be_cut_off(sentinel, peer) ? 0 : peer->removed);

    return sentinel->current.replicas > gone ? sentinel->current.replicas - gone : 0;
}

unsigned sentinel_count_backups(const struct sentinel *sentinel, unsigned index) {
    return sentinel->peers[index].backups;
}

unsigned sentinel_count_unheard(const struct sentinel *sentinel, unsigned index) {
    const struct peer *peer = &sentinel->peers[index];

    return knows_unlisted_sentinels(sentinel, peer) ? peer->unheard : 0;
}

bool sentinel_is_busy(const struct sentinel *sentinel) {
    for (unsigned i = 0; i < sentinel->count; i++)
        if (sentinel->reports[i].state == SENTINEL_ASKED || sentinel->peers[i].unanswered)
            return true;
    return false;
}

int64_t sentinel_lookup_begun_ms(const struct sentinel *sentinel) {
    int64_t begun_ms = 0;

    for (unsigned i = 0; i < sentinel->count && !begun_ms; i++)
        if (sentinel->reports[i].state == SENTINEL_ASKED)
            begun_ms = wire_lookup_begun_ms(sentinel->peers[i].wire);
    return begun_ms;
}

int64_t sentinel_failover_time_ms(const struct sentinel *sentinel) {
    int64_t max_ms = 0;

    for (unsigned i = 0; i < sentinel->count; i++) {
        const struct sentinel_report *report = &sentinel->reports[i];
        int64_t ms = report->doubts ? report->down_after_ms + RETRY_ELECTION_MS
                                    : 2 * (int64_t)SENTINEL_NOTICE_MS;

        if (report->heard_ms && ms > max_ms)
            max_ms = ms;
    }
    return max_ms;
}

const char *sentinel_source_name(const struct sentinel *sentinel) {
    return sentinel->informant ? sentinel->informant->name : "";
}

const struct sentinel_report *sentinel_report(const struct sentinel *sentinel, unsigned index,
                                              const struct error **why) {
    *why = &sentinel->peers[index].why;
    return &sentinel->reports[index];
}
