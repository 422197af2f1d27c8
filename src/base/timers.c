/* timers.c - a binary heap of timers. */
#include "base/timers.h"

#include <stdlib.h>

#include "base/clock.h"

bool timers_reserve(struct timers *timers, unsigned count) {
    unsigned room = timers->room ? timers->room : 4;
    struct timer **heap;

    if (timers->room > count)
        return true;
    while (room <= count)
        room *= 2;
    heap = realloc(timers->heap, room * sizeof(struct timer *));
    if (!heap)
        return false;
    timers->heap = heap;
    timers->room = room;
    return true;
}

static void store_in_heap(struct timers *timers, unsigned index, struct timer *timer) {
    timers->heap[index] = timer;
    timer->heap_index = index;
}

/* Starting at `index`, moves each parent that is due later than `timer` down one level. Returns the
 * index that this frees for `timer`. */
static unsigned sift_up(struct timers *timers, unsigned index, const struct timer *timer) {
    for (; index > 1 && timer->at_ms < timers->heap[index / 2]->at_ms; index /= 2)
        store_in_heap(timers, index, timers->heap[index / 2]);
    return index;
}

static unsigned sift_down(struct timers *timers, unsigned index, const struct timer *timer) {
    for (;;) {
        unsigned next = 2 * index;

        if (next < timers->count && timers->heap[next + 1]->at_ms < timers->heap[next]->at_ms)
            next++;
        if (next > timers->count || timer->at_ms <= timers->heap[next]->at_ms)
            return index;
        store_in_heap(timers, index, timers->heap[next]);
        index = next;
    }
}

static void sift_into_place(struct timers *timers, unsigned index, struct timer *timer) {
    store_in_heap(timers, sift_down(timers, sift_up(timers, index, timer), timer), timer);
}

static void remove_from_heap(struct timers *timers, struct timer *timer) {
    unsigned index = timer->heap_index;
    struct timer *last = timers->heap[timers->count--];

    timer->heap_index = 0;
    if (last != timer)
        sift_into_place(timers, index, last);
}

void timers_set(struct timers *timers, struct timer *timer, int64_t at_ms) {
    if (timer->heap_index && at_ms == timer->at_ms)
        return;
    timer->at_ms = at_ms;
    if (at_ms == CLOCK_NEVER) {
        if (timer->heap_index)
            remove_from_heap(timers, timer);
        return;
    }
    sift_into_place(timers, timer->heap_index ? timer->heap_index : ++timers->count, timer);
}

int64_t timers_next_ms(const struct timers *timers) {
    return timers->count ? timers->heap[1]->at_ms : CLOCK_NEVER;
}

struct timer *timers_take_due(struct timers *timers, int64_t now_ms) {
    struct timer *first = timers->count ? timers->heap[1] : NULL;

    if (!first || first->at_ms > now_ms)
        return NULL;
    remove_from_heap(timers, first);
    return first;
}

void timers_free(struct timers *timers) {
    free(timers->heap);
    *timers = (struct timers){0};
}
