/* choice.c - chooses the primary from the Sentinels' reports: see choice.h. */
#include "store/valkey/sentinel/choice.h"

#include <string.h>

/* With two Sentinels, one is enough, because a true majority would not survive the loss of
 * either. */
unsigned sentinel_votes_needed(unsigned count) {
    return count == 2 ? 1 : count / 2 + 1;
}

bool sentinel_same_primary(const struct sentinel_report *a, const struct sentinel_report *b) {
    return strcmp(a->primary.host, b->primary.host) == 0 &&
           strcmp(a->primary.port, b->primary.port) == 0;
}

static bool reports_healthy_primary(const struct sentinel_report *report) {
    return report->state == SENTINEL_ANSWERED && !report->failing_over && !report->down;
}

static bool is_down_and_outvoted(const struct sentinel_report *report,
                                 const struct sentinel_report *reports, unsigned count) {
    for (unsigned i = 0; report->down && i < count; i++) {
        unsigned votes = 0;

        for (unsigned j = 0; j < count; j++)
            votes += reports_healthy_primary(&reports[j]) &&
                     sentinel_same_primary(&reports[j], &reports[i]);
        if (votes > count / 2 && !sentinel_same_primary(report, &reports[i]))
            return true;
    }
    return false;
}

static bool report_counts_for_epoch(const struct sentinel_report *report,
                                    const struct sentinel_report *reports, unsigned count,
                                    int64_t now_ms) {
    return (report->state == SENTINEL_ANSWERED ||
            (report->heard_ms && now_ms - report->heard_ms < SENTINEL_MEMORY_MS)) &&
           !is_down_and_outvoted(report, reports, count);
}

/* Returns true if `report` counts as a vote for the primary in `named`. A Sentinel that is failing
 * over votes for any address but its old one: a leader that is still reconfiguring the other
 * replicas thus supports the primary that it has promoted. */
static bool supports_primary(const struct sentinel_report *report,
                             const struct sentinel_report *named) {
    if (report->state != SENTINEL_ANSWERED)
        return false;
    return (report->epoch < named->epoch && !named->down) ||
           sentinel_same_primary(report, named) != report->failing_over;
}

static unsigned count_supporters(const struct sentinel_report *named,
                                 const struct sentinel_report *reports, unsigned count) {
    unsigned support = 0;

    for (unsigned i = 0; i < count; i++)
        support += supports_primary(&reports[i], named);
    return support;
}

struct sentinel_choice sentinel_choose(const struct sentinel_report *reports, unsigned count,
                                       int64_t now_ms) {
    struct sentinel_choice choice = {.newest = -1};
    unsigned max_support = 0;
    uint64_t epoch = 0;
    bool failing_over = false;

    for (unsigned i = 0; i < count; i++) {
        choice.answered += reports[i].state == SENTINEL_ANSWERED;
        if (report_counts_for_epoch(&reports[i], reports, count, now_ms) &&
            reports[i].epoch > epoch)
            epoch = reports[i].epoch;
    }
    for (unsigned i = 0; i < count; i++) {
        unsigned support = count_supporters(&reports[i], reports, count);

        if (!report_counts_for_epoch(&reports[i], reports, count, now_ms) ||
            reports[i].epoch != epoch)
            continue;
        if (reports[i].failing_over) {
            failing_over = true;
        } else if (choice.newest < 0 || support > max_support) {
            choice.newest = (int)i;
            max_support = support;
        }
    }
    if (max_support >= sentinel_votes_needed(count))
        choice.verdict = SENTINELS_AGREE;
    else if (choice.answered < sentinel_votes_needed(count))
        choice.verdict = SENTINELS_TOO_FEW;
    else
        choice.verdict = failing_over ? SENTINELS_FAIL_OVER : SENTINELS_DISAGREE;
    return choice;
}
