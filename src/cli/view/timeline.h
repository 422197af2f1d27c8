/* timeline.h - the events of a lock, as `vlock history` prints them. */
#ifndef VLOCK_CLI_VIEW_TIMELINE_H
#define VLOCK_CLI_VIEW_TIMELINE_H

#include <stdio.h>

#include "store/events.h"

struct timeline {
    /* `unseen` counts the acquisitions that ended without a recorded event since the newest event.
     * `dropped` counts the events that the store has discarded between an old failure, which it
     * keeps, and the newer events. */
    uint64_t unseen, dropped;
    bool is_quorum;
    unsigned count;
    struct event all[EVENTS_KEPT + 1];
};

/* Fills *out with the stored `events`, plus the events that can only be derived from the lock's
 * state: holder deaths that the store has not recorded yet, and the last run if there are no stored
 * events, as on a quorum. */
void timeline_build(struct timeline *out, const struct events *events,
                    const struct last_result *history, const struct answer *now);

/* Returns true if `event` says that a lock holder died, or that a run ended without success. */
bool timeline_is_failure(const struct event *event);

void timeline_print_table(FILE *to, const struct timeline *timeline);
void timeline_print_json(FILE *to, const struct timeline *timeline, const char *name,
                         const char *key, const char *store);

#endif
