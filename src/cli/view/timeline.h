/* timeline.h - the events of one lock or of many, as `vlock history` prints them.
 *
 *     struct timeline timeline = {.has_names = true, .only_failures = true};
 *     timeline_add_lock(&timeline, ...);    for each lock
 *     timeline_sort(&timeline);
 *     timeline_print_table(stdout, &timeline);
 *     timeline_free(&timeline);
 */
#ifndef VLOCK_CLI_VIEW_TIMELINE_H
#define VLOCK_CLI_VIEW_TIMELINE_H

#include <stdio.h>

#include "base/packed.h"
#include "lock/last_result.h"
#include "lock/token.h"
#include "store/events.h"

struct timeline_row {
    const char *name; /* of the lock */
    struct packed *event;
    int64_t started_ms;
    size_t number; /* the order in which the rows were added */
    /* The selection asks for older events of this lock, which the store may have discarded. */
    bool may_lack_older;
};

struct timeline {
    /* set by the caller */
    bool has_names; /* the rows are of any number of locks */
    bool is_quorum;
    bool only_failures;
    int64_t since_ms; /* only events that have ended since this wall time; 0: all */
    /* the result */
    uint64_t unseen; /* without `has_names`: as in struct events */
    struct timeline_row *rows;
    size_t count, room;
};

/* Adds the selected events of a lock, the newest first. `name` must outlive the timeline. Returns
 * false if out of memory. */
bool timeline_add_lock(struct timeline *timeline, const char *name, const struct events *events,
                       const struct last_result *history);

/* Returns when the last failure of a lock ended, or 0. That is a row of `history --failed`, or a
 * holder with a failed step, which gets its row only when it ends. If the store knows no end, as of
 * a death that it has not recorded yet, the start counts: the present time would be a new failure
 * at each call. */
int64_t timeline_last_failure_ms(const struct events *events, const struct last_result *history);

/* If the last result is stale, and the last grant that has ended is known to be a released
 * `vlock acquire`, sets out->event to its event, which the caller frees. Returns false if out of
 * memory. */
bool timeline_find_last_release(const struct events *events, const struct last_result *history,
                                struct timeline_row *out);

/* Sorts the rows of all locks by their start, the newest first. */
void timeline_sort(struct timeline *timeline);

void timeline_free(struct timeline *timeline);

/* Copies the row's event to *out, and returns `out`. */
const struct event *timeline_unpack(const struct timeline_row *row, struct event *out);

/* Returns true if the event's duration is known. A run without an outcome has none: its command
 * continued without the lock for an unknown time. */
bool timeline_has_duration(const struct event *event);

/* Writes how the event's grant has ended, as in "exit 3" or "released"; or "-". */
void timeline_format_result(char text[LAST_RESULT_STEP_BYTES], const struct event *event);

/* Returns the host, PID and note of the process that caused `event`. For a pause, the note is the
 * pause's reason, and the PID is 0. */
struct token_holder timeline_actor(const struct event *event);

/* ---- timeline_table.c ---- */

void timeline_print_table(FILE *to, const struct timeline *timeline);

/* ---- timeline_json.c ---- */

/* Prints further members of an object, the last of which is "events". */
void timeline_print_json(FILE *to, const struct timeline *timeline);

#endif
