/* told_store.h - a store that answers as it is told, under a clock of its own, to be included once.
 *
 *     struct told_store told = {.store.kind = &told_kind, .fates = "dhl"};
 *
 * answers DONE to the first request, HELD to the second, LOST to the third, and so on, in a circle.
 * A dot before a letter: the answer comes late, after told_go_on().
 * It notes whether a lock that it gave was released. `wrong` says what did not hold. */
#ifndef VLOCK_TOLD_STORE_H
#define VLOCK_TOLD_STORE_H

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "store/store.h"

enum { MOST_PASSES_MS = 70000 }; /* at a time */

static const char *wrong; /* what did not hold */

/* ---- the clock ---- */

static int64_t now_ms = 1000000;

int64_t clock_now_ms(void) {
    return now_ms;
}

int64_t clock_wall_ms(void) {
    return now_ms;
}

int64_t clock_now_us(void) {
    return now_ms * 1000;
}

int64_t clock_wall_us(void) {
    return now_ms * 1000;
}

int64_t clock_after(int64_t start_ms, int64_t span_ms) {
    return start_ms == CLOCK_NEVER || span_ms > CLOCK_NEVER - start_ms ? CLOCK_NEVER
                                                                       : start_ms + span_ms;
}

int64_t clock_earlier(int64_t a_ms, int64_t b_ms) {
    return a_ms < b_ms ? a_ms : b_ms;
}

int64_t clock_randomize_delay_ms(int64_t pause_ms) {
    return pause_ms;
}

/* ---- the store ---- */

struct place {
    struct store_lock lock;
    struct place *next;
    enum request_kind kind;
    int64_t answer_by_ms;
    bool asked, listens;
    bool ours;    /* the store has the lock for us, as far as it was told */
    bool excused; /* ... and we cannot know: the last attempt to release it was not answered */
};

struct told_store {
    struct store store;
    struct place *places;
    const char *fates;
    size_t at;
    unsigned notices; /* so many may be sent before the next line */
    bool goes_on;     /* an answer that is late comes now */
    uint64_t fence;
};

static char next_letter(struct told_store *told) {
    char letter = told->fates[told->at];

    if (letter)
        told->at++;
    if (!told->fates[told->at])
        told->at = 0;
    return letter;
}

/* Returns the outcome of the next request: that of its letter, or one that any other letter stands
 * for. */
static enum outcome fate(struct told_store *told) {
    static const char letters[] = "dhluf";
    static const enum outcome outcomes[] = {DONE, HELD, LOST, UNSURE, FAILED};
    char letter = next_letter(told);
    const char *found;

    if (letter == '.')
        letter = next_letter(told);
    found = letter ? strchr(letters, letter) : letters;
    return outcomes[found ? (size_t)(found - letters) : (unsigned char)letter % 5];
}

static struct store_lock *place_new(struct store *store, const char *key) {
    struct told_store *told = (struct told_store *)(void *)store;
    struct place *place = calloc(1, sizeof *place);

    (void)key;
    place->next = told->places;
    told->places = place;
    return &place->lock;
}

static void place_free(struct store_lock *lock) {
    struct told_store *told = (struct told_store *)(void *)lock->store;
    struct place *place = (struct place *)(void *)lock, **at = &told->places;

    while (*at != place)
        at = &(*at)->next;
    *at = place->next;
    if (place->ours && !place->excused)
        wrong = "a lock is forgotten that the store still has for us";
    free(place);
}

static void place_begin(struct store_lock *lock, const struct request *request,
                        int64_t answer_by_ms) {
    struct place *place = (struct place *)(void *)lock;

    place->kind = request->kind;
    place->answer_by_ms = answer_by_ms;
    place->asked = true;
    place->listens = false;
}

static void place_listen(struct store_lock *lock, const struct request *request) {
    (void)request;
    ((struct place *)(void *)lock)->listens = true;
}

static void place_drop(struct store_lock *lock) {
    struct place *place = (struct place *)(void *)lock;

    place->asked = place->listens = false;
}

/* Returns what this kind of request can be answered: see struct answer. */
static enum outcome fitting(enum request_kind kind, enum outcome outcome) {
    if (kind == REQ_WITHDRAW)
        return outcome == HELD || outcome == LOST ? DONE : outcome;
    return outcome == HELD && kind != REQ_ACQUIRE ? LOST : outcome;
}

/* Notes whether the store has the lock for us now. */
static void settle(struct place *place, enum outcome outcome) {
    bool told = outcome != UNSURE && outcome != FAILED;
    bool releases = place->kind == REQ_RELEASE || place->kind == REQ_WITHDRAW;

    if (place->kind == REQ_ACQUIRE)
        place->ours = outcome == DONE || outcome == UNSURE;
    else if (outcome == LOST || (releases && told))
        place->ours = false;
    place->excused = releases && !told;
}

static void answer(struct told_store *told, struct place *place, struct store_event *out) {
    enum outcome outcome = fitting(place->kind, fate(told));

    *out = (struct store_event){.lock = &place->lock, .type = STORE_ANSWERED, .outcome = outcome};
    place->asked = false;
    settle(place, outcome);
    if (outcome == UNSURE) /* at the deadline */
        now_ms = clock_earlier(now_ms + MOST_PASSES_MS,
                               place->answer_by_ms > now_ms ? place->answer_by_ms : now_ms);
    if (outcome == UNSURE || outcome == FAILED) {
        error_set(&out->why, outcome, EXIT_UNREACHABLE, "no answer");
        return;
    }
    out->answer = (struct answer){.asked_ms = now_ms, .ttl_ms = 60000, .fence = ++told->fence};
    if (outcome == HELD)
        memcpy(out->answer.holder, "another", sizeof "another");
}

static bool place_next(struct store *store, struct store_event *out) {
    struct told_store *told = (struct told_store *)(void *)store;
    struct place *place = told->places;

    while (place && !place->asked)
        place = place->next;
    if (place && told->fates[told->at] == '.' && !told->goes_on)
        return false;
    told->goes_on = false;
    if (place) {
        answer(told, place, out);
        return true;
    }
    for (place = told->places; place && !place->listens;)
        place = place->next;
    if (!place || !told->notices)
        return false;
    told->notices--;
    place->listens = false;
    *out = (struct store_event){.lock = &place->lock, .type = STORE_NOTIFIED};
    return true;
}

/* Lets time pass until something is due. A request that is late is answered now. */
static void told_go_on(struct told_store *told, int64_t next_ms) {
    next_ms = clock_earlier(next_ms, timers_next_ms(&told->store.due));
    now_ms = next_ms > now_ms && next_ms < now_ms + MOST_PASSES_MS ? next_ms : now_ms + 1000;
    told->goes_on = true;
}

static const struct store_kind told_kind = {.lock_new = place_new,
                                            .lock_free = place_free,
                                            .begin = place_begin,
                                            .listen = place_listen,
                                            .cancel = place_drop,
                                            .next = place_next};

#endif
