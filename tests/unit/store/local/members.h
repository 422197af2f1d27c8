/* members.h - what the tests of a store object with many locks share: its locks, and the loop of a
 * process that has them. */
#ifndef VLOCK_TESTS_LOCAL_MEMBERS_H
#define VLOCK_TESTS_LOCAL_MEMBERS_H

#include "store/local/handoff.h"

enum { LONG_MS = 30000 };

/* One lock, as a process that has many of them sees it. */
struct member {
    struct store_lock *lock;
    char key[24], id[REQUEST_ID_BYTES + 1], token[24];
    struct request request;
    enum outcome outcome; /* of the last answer */
    int answers, place;
    bool waits; /* for the lock, if it is held */
};

static inline void begin(struct member *member) {
    store_begin(member->lock, &member->request, clock_now_ms() + LONG_MS);
}

static inline void ask_for(struct member *member, enum request_kind kind) {
    member->request.kind = kind;
    member->request.waits = kind == REQ_PEEK || (kind == REQ_ACQUIRE && member->waits);
    member->request.token = kind == REQ_PEEK ? NULL : member->token;
    member->outcome = UNSURE;
    begin(member);
}

/* The id and the token of the next acquire are made of `number`. */
static inline void be_number(struct member *member, int number) {
    snprintf(member->id, sizeof member->id, "%032d", number);
    snprintf(member->token, sizeof member->token, "%s", token_of(number));
}

static inline void member_init(struct member *member, struct local *local, const char *key,
                               int number, bool waits) {
    *member = (struct member){.outcome = UNSURE, .waits = waits};
    snprintf(member->key, sizeof member->key, "%s", key);
    be_number(member, number);
    member->request = (struct request){.kind = REQ_ACQUIRE,
                                       .token = member->token,
                                       .id = member->id,
                                       .ttl_ms = WAIT_TTL_MS,
                                       .waits = waits};
    member->lock = store_lock_new(local->store, member->key, member);
    if (!member->lock)
        exit(2);
}

/* Takes one event, and asks again or listens as it says. False: there is none. */
static inline bool take_event(struct local *local) {
    struct store_event event;
    struct member *member;

    if (!store_next(local->store, &event))
        return false;
    member = event.lock->owner;
    if (event.type == STORE_NOTIFIED) {
        begin(member);
        return true;
    }
    member->outcome = event.outcome;
    member->answers++;
    member->place = event.outcome == HELD ? event.answer.queue.place : -1;
    if (event.outcome == HELD && member->request.waits)
        store_listen(member->lock, &member->request);
    return true;
}

/* Goes on, sleeping in between, until all of them have this outcome; false if that takes too
 * long. */
static inline bool all_are(struct local *local, const struct member *members, int count,
                           enum outcome outcome) {
    int64_t until_ms = clock_now_ms() + LONG_MS;

    for (;;) {
        int right = 0;

        while (take_event(local))
            ;
        for (int i = 0; i < count; i++)
            right += members[i].outcome == outcome;
        if (right == count)
            return true;
        if (clock_now_ms() >= until_ms)
            return false;
        lock_poll_sleep(local->store, &local->loop, until_ms);
    }
}

#endif
