/* clocks.c - estimates the wall time from the members' clocks, of which a minority may be wrong.
 *
 * Results and --once use this estimate. Ballots and fences use the highest clock instead
 * (round_max_clock_us), because they must never decrease. */
#include <stdlib.h>

#include "store/quorum/internal.h"

enum { SLACK_MS = 250 }; /* the tolerance between two members' times, besides the latency */

static int compare_int64(const void *a, const void *b) {
    int64_t one = *(const int64_t *)a, other = *(const int64_t *)b;

    return (one > other) - (one < other);
}

/* Returns the median of the members' clock offsets. If their number is even, the client's own clock
 * breaks the tie. */
static int64_t median_clock_offset_us(const struct ballot *b) {
    int64_t clocks_us[ADDRESS_MEMBERS + 1];
    size_t count = 0;

    for (unsigned i = 0; i < b->membership->count; i++)
        if (b->membership->members[i].clock_us)
            clocks_us[count++] = b->membership->members[i].clock_us;
    if (count % 2 == 0)
        clocks_us[count++] = b->env.wall_us - b->env.now_ms * 1000;
    qsort(clocks_us, count, sizeof *clocks_us, compare_int64);
    return clocks_us[count / 2];
}

int64_t clocks_tolerance_ms(const struct ballot *b) {
    return SLACK_MS + b->trip_ms;
}

static bool is_near_median(const struct ballot *b, int64_t clock_us, int64_t middle_us) {
    return llabs(clock_us - middle_us) <= 1000 * clocks_tolerance_ms(b);
}

/* Network latency makes every member's clock look slow, so use the highest reading near the
 * median. */
int64_t clocks_time_ms(const struct ballot *b, int64_t now_ms) {
    int64_t middle_us = median_clock_offset_us(b), best_us = middle_us;

    for (unsigned i = 0; i < b->membership->count; i++)
        if (b->membership->members[i].clock_us &&
            is_near_median(b, b->membership->members[i].clock_us, middle_us))
            RAISE(best_us, b->membership->members[i].clock_us);
    return (best_us + now_ms * 1000) / 1000;
}

bool clocks_disagree(const struct ballot *b) {
    int64_t middle_us = median_clock_offset_us(b);
    unsigned known = 0, near = 0;

    for (unsigned i = 0; i < b->membership->count; i++) {
        int64_t clock_us = b->membership->members[i].clock_us;

        known += clock_us != 0;
        near += clock_us && is_near_median(b, clock_us, middle_us);
    }
    return near < known && near < b->membership->needed;
}
