/* timers_test.c - of many timers the earliest comes first, however they were set and moved. */
#include "base/timers.h"

#include <stdlib.h>

#include "base/clock.h"
#include "check.h"

enum { MANY = 200, STEPS = 20000, SPAN_MS = 1000 };

/* Takes all that is due at `now_ms`; how many came too early, too late or out of order. */
static int take(struct timers *timers, int64_t now_ms, int *taken) {
    int64_t last_ms = INT64_MIN;
    struct timer *timer;
    int wrong = 0;

    for (*taken = 0; (timer = timers_take_due(timers, now_ms)); ++*taken) {
        wrong += timer->at_ms > now_ms || timer->at_ms < last_ms || timer->heap_index != 0;
        last_ms = timer->at_ms;
    }
    return wrong + (timers_next_ms(timers) <= now_ms);
}

static void test_few(void) {
    struct timers timers = {0};
    struct timer a = {0}, b = {0}, c = {0};

    check(timers_next_ms(&timers) == CLOCK_NEVER && !timers_take_due(&timers, INT64_MAX - 1),
          "without a timer nothing is due");
    if (!timers_reserve(&timers, 3))
        exit(2);
    timers_set(&timers, &a, 30);
    timers_set(&timers, &b, 10);
    timers_set(&timers, &c, 20);
    check(timers_next_ms(&timers) == 10 && !timers_take_due(&timers, 9),
          "the earliest is the next, and not before its time");
    check(timers_take_due(&timers, 10) == &b && !timers_take_due(&timers, 10), "it is taken once");
    timers_set(&timers, &a, 5);
    check(timers_next_ms(&timers) == 5, "a timer can be moved");
    timers_set(&timers, &a, CLOCK_NEVER);
    timers_set(&timers, &b, CLOCK_NEVER);
    check(timers_next_ms(&timers) == 20 && timers_take_due(&timers, 20) == &c &&
              timers_next_ms(&timers) == CLOCK_NEVER,
          "and set to never, also when it is not set");
    timers_free(&timers);
}

/* Against the plainest way to do the same. */
static void test_many(void) {
    struct timers timers = {0};
    struct timer all[MANY] = {{0}};
    int64_t now_ms = 0;
    int wrong = 0;

    for (unsigned i = 1; i <= MANY; i++)
        wrong += !timers_reserve(&timers, i);
    for (int step = 0; step < STEPS; step++) {
        int64_t first_ms = CLOCK_NEVER;
        int due = 0, taken;

        timers_set(&timers, &all[random() % MANY],
                   random() % 8 ? now_ms + random() % SPAN_MS : CLOCK_NEVER);
        for (int i = 0; i < MANY; i++)
            if (all[i].heap_index)
                first_ms = clock_earlier(first_ms, all[i].at_ms);
        wrong += timers_next_ms(&timers) != first_ms;
        now_ms += random() % 8;
        for (int i = 0; i < MANY; i++)
            due += all[i].heap_index && all[i].at_ms <= now_ms;
        wrong += take(&timers, now_ms, &taken) + (taken != due);
    }
    check(wrong == 0, "of many timers, set and moved at random, each comes at its time");
    timers_free(&timers);
}

int main(void) {
    test_few();
    test_many();
    return check_done();
}
