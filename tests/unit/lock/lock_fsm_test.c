/* lock_fsm_test.c - the life of a lock (lock/lock_fsm.h) under a clock of its own: every order of
 * events up to a depth, and random walks far beyond it, against a store that is a few fields. */
#include "lock/lock_fsm.h"

#include <string.h>

#include "base/clock.h"
#include "check.h"
#include "fuzz.h"

enum { TTL_MS = 1000, LESS_MS = 300, CLAIM_MS = 200, LONG_MS = 2500, BEGAN_MS = 1000000 };

enum holder { NOBODY, US, OTHER };

/* What may happen next. Not everything can at any time: see happens(). */
enum turn {
    ANSWER,    /* the request under way is carried out and answered */
    LOSE_IT,   /* it is carried out, and the answer is lost */
    FAIL,      /* it never reaches the store */
    SPEND_ID,  /* a later copy of the acquire has overtaken it */
    WAKE,      /* the instant comes that the life has named */
    OVERSLEEP, /* this process is held up beyond that */
    LET_GO,    /* the other client releases the lock: to us, if we wait */
    TAKE,      /* the other client acquires it, if it is free */
    BREAK,     /* an operator takes it from us */
    NOTIFY,
    CANCEL,
    GIVE_BACK,
    CHANGE, /* the caller sets the time left, to less */
    KEEP,   /* the release was not confirmed, and the caller holds on to the lock */
    INSIST, /* the end was not confirmed, and the caller has the store asked again */
    TURNS
};

struct world {
    struct lock_fsm fsm;
    int64_t now_ms;
    enum holder holder;
    int64_t ends_ms;         /* the store's expiry of what is held */
    bool queued;             /* we are, at the store */
    enum fsm_action request; /* under way; FSM_NO_ACTION: none */
    int64_t asked_ms;
    bool listens;
    bool deceived; /* it was broken, and we were not told yet */
    bool changes;  /* the request under way is the caller's */
};

static const char *const names[] = {
    [ANSWER] = "answer", [LOSE_IT] = "lost answer", [FAIL] = "failure",  [SPEND_ID] = "spent id",
    [WAKE] = "wake",     [OVERSLEEP] = "oversleep", [LET_GO] = "let go", [TAKE] = "take",
    [BREAK] = "break",   [NOTIFY] = "notify",       [CANCEL] = "cancel", [GIVE_BACK] = "give back",
    [CHANGE] = "change", [KEEP] = "keep",           [INSIST] = "insist"};

static unsigned long checked;
static char broken[400];

/* ---- the store ---- */

static void expire(struct world *w) {
    if (w->holder != NOBODY && w->now_ms >= w->ends_ms)
        w->holder = NOBODY;
}

static void give(struct world *w, enum holder holder, int64_t ttl_ms) {
    w->holder = holder;
    w->ends_ms = w->now_ms + ttl_ms;
    if (holder == US)
        w->queued = false;
}

/* Carries out the request under way, as the store would. */
static enum outcome carry_out(struct world *w) {
    expire(w);
    switch (w->request) {
    case FSM_ACQUIRE:
    case FSM_ACQUIRE_NEW_ID:
        if (w->holder == OTHER) {
            w->queued = w->queued || (w->fsm.joins && w->fsm.deadline_ms);
            return HELD;
        }
        give(w, US, TTL_MS);
        return DONE;
    case FSM_RENEW:
        if (w->holder != US)
            return LOST;
        if (w->changes)
            give(w, US, LESS_MS);
        else if (!w->fsm.expires) /* then it only asks */
            give(w, US, TTL_MS);
        return DONE;
    case FSM_RELEASE:
        if (w->holder != US)
            return LOST;
        w->holder = NOBODY;
        return DONE;
    case FSM_WITHDRAW:
        w->queued = false;
        if (w->holder == US)
            w->holder = NOBODY;
        return DONE;
    case FSM_NO_ACTION:
    case FSM_LISTEN:
        break;
    }
    return FAILED;
}

/* ---- this process ---- */

static bool is_over(const struct world *w) {
    return w->fsm.state == FSM_WITHDRAWN || w->fsm.state == FSM_RELEASED;
}

static void tell(struct world *w, enum fsm_event event, const struct fsm_answer *answer) {
    bool was_over =
        is_over(w) && event != FSM_WANTED && event != FSM_KEPT && event != FSM_UNCONFIRMED;
    enum fsm_action action = fsm_next(&w->fsm, event, answer, w->now_ms);

    if (was_over && action != FSM_NO_ACTION)
        snprintf(broken, sizeof broken, "a request after the end");
    if (action == FSM_ACQUIRE_NEW_ID && w->queued)
        snprintf(broken, sizeof broken, "a place in the queue is left behind under another id");
    if (action == FSM_LISTEN) {
        w->listens = true;
    } else if (action != FSM_NO_ACTION) {
        w->request = action;
        w->asked_ms = w->now_ms;
        w->listens = false;
    } else if (w->fsm.state == FSM_LOST) {
        w->request = FSM_NO_ACTION; /* as lock.c, which drops a renewal then */
    }
}

static void answer(struct world *w, enum outcome outcome) {
    struct fsm_answer answer = {.outcome = outcome,
                                .asked_ms = w->asked_ms,
                                .ttl_ms = w->holder == US ? w->ends_ms - w->now_ms : 0};

    if (outcome != DONE) /* must not be believed */
        answer.ttl_ms = 10 * TTL_MS;
    w->deceived = w->deceived && (outcome == UNSURE || outcome == FAILED);
    w->request = FSM_NO_ACTION;
    w->changes = false;
    tell(w, FSM_ANSWERED, &answer);
}

static void pass_time(struct world *w, int64_t deadline_ms) {
    w->now_ms = deadline_ms > w->now_ms ? deadline_ms : w->now_ms + 1;
    expire(w);
}

/* False: that cannot happen now. */
static bool happens(struct world *w, enum turn turn) {
    int64_t due_ms = fsm_due_ms(&w->fsm);
    enum outcome outcome;

    switch (turn) {
    case ANSWER:
    case LOSE_IT:
        if (w->request == FSM_NO_ACTION)
            return false;
        pass_time(w, w->now_ms + 1);
        outcome = carry_out(w);
        answer(w, turn == ANSWER ? outcome : UNSURE);
        return true;
    case FAIL:
        if (w->request == FSM_NO_ACTION)
            return false;
        if (w->fsm.anew) /* the place under the old id is given up by the store, in time */
            w->queued = false;
        answer(w, w->request == FSM_WITHDRAW ? UNSURE : FAILED);
        return true;
    case SPEND_ID:
        if (w->request != FSM_ACQUIRE && w->request != FSM_ACQUIRE_NEW_ID)
            return false;
        answer(w, SPENT);
        return true;
    case WAKE:
    case OVERSLEEP:
        if (due_ms == CLOCK_NEVER)
            return false;
        pass_time(w, turn == WAKE ? due_ms : due_ms + LONG_MS);
        tell(w, FSM_DUE, NULL);
        return true;
    case LET_GO:
        if (w->holder != OTHER)
            return false;
        w->holder = NOBODY;
        if (w->queued)
            give(w, US, CLAIM_MS);
        return true;
    case TAKE:
        if (w->holder != NOBODY)
            return false;
        give(w, OTHER, TTL_MS);
        return true;
    case BREAK:
        if (w->holder != US || w->request != FSM_NO_ACTION || w->fsm.state != FSM_HELD)
            return false;
        w->holder = NOBODY;
        w->deceived = true;
        return true;
    case NOTIFY:
        if (!w->listens)
            return false;
        w->listens = false;
        tell(w, FSM_NOTIFIED, NULL);
        return true;
    case CANCEL:
        tell(w, FSM_UNWANTED, NULL);
        return true;
    case GIVE_BACK:
        if (w->fsm.state != FSM_HELD && w->fsm.state != FSM_RENEWING && w->fsm.state != FSM_LOST)
            return false;
        tell(w, FSM_RELEASE_WANTED, NULL);
        return true;
    case CHANGE:
        if (w->fsm.state != FSM_HELD)
            return false;
        lease_shorten(&w->fsm.lease, w->now_ms, LESS_MS);
        tell(w, FSM_CHANGED, NULL);
        w->request = FSM_RENEW;
        w->asked_ms = w->now_ms;
        w->listens = false;
        w->changes = true;
        return true;
    case KEEP:
        if (w->fsm.state != FSM_RELEASED || !w->fsm.unanswered)
            return false;
        w->deceived = w->holder != US; /* until the answer */
        tell(w, FSM_KEPT, NULL);
        return true;
    case INSIST:
        if (!is_over(w) || !w->fsm.unanswered)
            return false;
        tell(w, FSM_UNCONFIRMED, NULL);
        return true;
    case TURNS:
        break;
    }
    return false;
}

/* ---- what must hold ---- */

static const char *wrong_with(const struct world *w) {
    const struct lock_fsm *fsm = &w->fsm;
    bool holds = fsm->state == FSM_HELD || fsm->state == FSM_RENEWING;

    if (*broken)
        return broken;
    if (holds && !w->deceived && w->now_ms < fsm->lease.ends_ms && w->holder != US)
        return "it is held for us, and not at the store";
    if (holds && fsm->lease.ends_ms > w->ends_ms && w->holder == US)
        return "the lease is believed longer than the store gave it";
    if (is_over(w) && !fsm->unanswered && w->holder == US)
        return "it is over, and the store still has the lock for us";
    if (is_over(w) && !fsm->unanswered && w->queued)
        return "it is over, and we are still in the queue";
    if (fsm->state == FSM_WAITING && !w->listens)
        return "it waits, and listens for nothing";
    if (fsm->state == FSM_WAITING && fsm_due_ms(fsm) == fsm->deadline_ms &&
        fsm->deadline_ms != CLOCK_NEVER && fsm->held_ms < fsm->deadline_ms - FSM_FRESH_MS)
        return "the wait would end as busy on an old answer";
    if (w->request != FSM_NO_ACTION && fsm_due_ms(fsm) == CLOCK_NEVER && fsm->answer_by_ms == 0)
        return "a request has no end";
    return NULL;
}

/* With answers, and time that passes, everything comes to an end. */
static const char *ends(struct world w) {
    for (int steps = 0; steps < 60; steps++) {
        bool quiet = w.request == FSM_NO_ACTION;

        if (is_over(&w) || w.fsm.state == FSM_FREE || w.fsm.state == FSM_LOST)
            return NULL;
        if (w.fsm.state == FSM_HELD) {
            happens(&w, GIVE_BACK);
        } else if (!quiet) {
            happens(&w, ANSWER);
        } else if (w.fsm.deadline_ms == CLOCK_NEVER && w.fsm.state == FSM_WAITING) {
            happens(&w, CANCEL);
        } else if (!happens(&w, WAKE)) {
            return "nothing is to come, and it is not over";
        }
    }
    return "it goes on for ever";
}

static void report(const char *wrong, const enum turn *path, unsigned length) {
    char text[300] = "";

    for (unsigned i = 0; i < length; i++) {
        strncat(text, names[path[i]], sizeof text - strlen(text) - 1);
        strncat(text, ", ", sizeof text - strlen(text) - 1);
    }
    if (check_failed < 5)
        check(false, "%s, after: %s", wrong, text);
    *broken = '\0';
}

static bool is_well(const struct world *w, const enum turn *path, unsigned length) {
    const char *wrong = wrong_with(w);

    checked++;
    if (!wrong)
        wrong = ends(*w);
    if (wrong)
        report(wrong, path, length);
    return !wrong;
}

/* `kind`: a sum of these. */
enum { COMMAND = 1, HELD_BY_OTHER = 2, EXPIRES = 4, KINDS = 8 };

static struct world begin(int64_t deadline_ms, unsigned kind) {
    struct world w = {.now_ms = BEGAN_MS, .request = FSM_NO_ACTION};

    w.fsm.lease.ttl_ms = TTL_MS;
    w.fsm.deadline_ms = deadline_ms;
    w.fsm.poll_ms = CLOCK_NEVER;
    w.fsm.stops_command = w.fsm.watches = (kind & COMMAND) != 0;
    w.fsm.expires = (kind & EXPIRES) != 0;
    w.fsm.withdraw_ms = w.fsm.expires ? LONG_MS : 0;
    if (kind & HELD_BY_OTHER)
        give(&w, OTHER, TTL_MS);
    tell(&w, FSM_WANTED, NULL);
    return w;
}

static void explore(const struct world *from, enum turn *path, unsigned length, unsigned depth) {
    for (enum turn turn = ANSWER; turn < TURNS; turn++) {
        struct world w = *from;

        path[length] = turn;
        if (happens(&w, turn) && is_well(&w, path, length + 1) && length + 1 < depth)
            explore(&w, path, length + 1, depth);
    }
}

static void walk(const struct world *from, struct fuzz *fuzz) {
    enum { STEPS = 200 };
    enum turn path[STEPS];
    struct world w = *from;

    for (unsigned length = 0; length < STEPS;) {
        enum turn turn = fuzz_below(fuzz, TURNS);

        if (!happens(&w, turn))
            continue;
        path[length++] = turn;
        if (!is_well(&w, path + (length > 8 ? length - 8 : 0), length > 8 ? 8 : length))
            return;
        if (is_over(&w) || w.fsm.state == FSM_LOST) { /* and again, as a session does */
            w.request = FSM_NO_ACTION;
            w.holder = w.holder == US ? NOBODY : w.holder;
            w.queued = w.deceived = w.fsm.joins = w.fsm.joined = false;
            tell(&w, FSM_WANTED, NULL);
        }
    }
}

/* Returns what follows the first answer, to a wait that may have joined the queue with it. */
static enum fsm_action after_first(bool joins, struct fsm_answer answer, int64_t now_ms) {
    struct lock_fsm fsm = {.deadline_ms = BEGAN_MS + 500, .joins = joins};

    fsm_next(&fsm, FSM_WANTED, NULL, BEGAN_MS);
    return fsm_next(&fsm, FSM_ANSWERED, &answer, now_ms);
}

static void test_ends_of_jobs(void) {
    const struct fsm_answer held = {.outcome = HELD}, counted = {.outcome = HELD, .counted = true};

    check(after_first(true, held, BEGAN_MS) == FSM_LISTEN &&
              after_first(true, (struct fsm_answer){.outcome = HELD, .declined = true}, BEGAN_MS) ==
                  FSM_NO_ACTION,
          "an acquire that the store declines neither waits nor withdraws");
    check(after_first(false, held, BEGAN_MS + 500) == FSM_NO_ACTION &&
              after_first(false, counted, BEGAN_MS + 500) == FSM_WITHDRAW &&
              after_first(false, counted, BEGAN_MS) == FSM_ACQUIRE,
          "a wait that ends before it has joined the queue withdraws only to be counted");
}

/* Returns a wait that has heard of a holder at its beginning, and whose last look ends with `last`.
 */
static struct lock_fsm after_last_look(struct fsm_answer last, bool answered_first) {
    enum { END_MS = BEGAN_MS + 5000 };
    const struct fsm_answer held = {.outcome = HELD};
    struct lock_fsm fsm = {.deadline_ms = END_MS, .poll_ms = CLOCK_NEVER, .joins = true};

    fsm_next(&fsm, FSM_WANTED, NULL, BEGAN_MS);
    fsm_next(&fsm, FSM_ANSWERED, &held, BEGAN_MS);
    fsm_next(&fsm, FSM_DUE, NULL, fsm_due_ms(&fsm));
    if (answered_first) {
        fsm_next(&fsm, FSM_ANSWERED, &held, END_MS - FSM_FRESH_MS);
        fsm_next(&fsm, FSM_NOTIFIED, NULL, END_MS - 1);
    }
    fsm_next(&fsm, FSM_ANSWERED, &last, END_MS + FSM_GRACE_MS);
    return fsm;
}

static void test_busy(void) {
    const struct fsm_answer unsure = {.outcome = UNSURE};

    check(after_last_look((struct fsm_answer){.outcome = HELD}, false).busy,
          "a wait whose last look finds the lock held ends as busy");
    check(!after_last_look(unsure, false).busy, "one whose last look is not answered does not");
    check(after_last_look(unsure, true).busy, "a request that only lacks the time changes nothing");
    check(!after_last_look((struct fsm_answer){.outcome = UNSURE, .unacked = true}, true).busy,
          "a grant that lacks replicas is never busy");
}

/* Returns when a wait gives up, if its first answer is `first` and all others `later`. */
static int64_t gives_up_at(int64_t deadline_ms, struct fsm_answer first, struct fsm_answer later) {
    struct lock_fsm fsm = {.deadline_ms = deadline_ms,
                           .poll_ms = CLOCK_NEVER,
                           .joins = deadline_ms != 0};
    int64_t now_ms = BEGAN_MS;

    fsm_next(&fsm, FSM_WANTED, NULL, now_ms);
    fsm_next(&fsm, FSM_ANSWERED, &first, now_ms);
    while (fsm.state == FSM_WAITING && now_ms < BEGAN_MS + 60000) {
        now_ms = fsm_due_ms(&fsm);
        if (fsm_next(&fsm, FSM_DUE, NULL, now_ms) == FSM_ACQUIRE)
            fsm_next(&fsm, FSM_ANSWERED, &later, now_ms);
    }
    return now_ms - BEGAN_MS;
}

static void test_overtime(void) {
    const struct fsm_answer held = {.outcome = HELD}, stopped = {.outcome = HELD, .stop_ms = 5000};
    int64_t ms = gives_up_at(BEGAN_MS + 500, stopped, stopped);

    check(ms >= 5000 && ms < 6000, "behind a holder that was stopped for it, a wait lasts for one "
                                   "lease, even if that is renewed");
    check(gives_up_at(BEGAN_MS + 500, stopped, held) < 5000,
          "it ends if another client has got the lock");
    check(gives_up_at(BEGAN_MS + 9000, stopped, stopped) == 9000, "it never gets shorter");
    check(gives_up_at(0, stopped, stopped) == 0, "and what does not wait does not begin to");
}

int main(void) {
    const int64_t waits[] = {0, BEGAN_MS + 500, BEGAN_MS + 5000, CLOCK_NEVER};
    unsigned depth = rounds(7, 9);
    struct fuzz fuzz = fuzz_start();
    enum turn path[16];

    for (unsigned i = 0; i < sizeof waits / sizeof *waits; i++)
        for (unsigned kind = 0; kind < KINDS; kind++) {
            struct world w = begin(waits[i], kind);

            explore(&w, path, 0, depth);
        }
    check(!check_failed, "every order of %u events: %lu states are as they should be", depth,
          checked);
    checked = 0;
    for (unsigned long i = 0; i < rounds(3000, 100000) && !check_failed; i++) {
        struct world w = begin(waits[i % 4], i / 4 % KINDS);

        walk(&w, &fuzz);
    }
    check(!check_failed, "random walks of 200 events: %lu states are as they should be", checked);
    test_ends_of_jobs();
    test_busy();
    test_overtime();
    return check_done();
}
