/* ballot.c - decides every request but an acquire, listens, and mends the members of a lease. */
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "store/quorum/internal.h"
#include "store/waiting.h"

enum {
    BREAK_MS = 250,
    FRESH_MS = 25, /* for the first answer of a member, before the process exits */
    DOUBT_MS = 20  /* until a waiter looks again at a lead that differs from the majority */
};

void ballot_init(struct ballot *b, struct panel *panel, struct seat *seats, const char *key) {
    *b = (struct ballot){.panel = panel, .seats = seats, .wake_ms = CLOCK_NEVER};
    b->key = text_hash(key, strlen(key));
    b->contest.home = -1;
    memset(seats, 0, panel->count * sizeof *seats);
}

/* ---- mending ---- */

static void mend_from_now(struct ballot *b) {
    b->mending.ends_ms = clock_after(b->answer.asked_ms, b->answer.ttl_ms);
    b->mending.fence = b->contest.written ? b->contest.fence : b->answer.fence;
    b->mending.at_ms = 0;
    if (b->request.kind == ASK_ACQUIRE || !b->mending.pause_ms)
        b->mending.pause_ms = 1;
}

/* Has the members that lack the lock adopt it: at once, and then ever more seldom. Most often such
 * a member has a grant of another client, which gives it back within a moment.
 *
 * A break reaches the members one by one, and the first of them has the holder renew. Mending at
 * once would undo the break, so a member that has let go of the lock is left alone for BREAK_MS. */
static void mend(struct ballot *b, int64_t now_ms) {
    bool due = now_ms >= b->mending.at_ms, lacks = false;

    if (now_ms >= b->mending.ends_ms)
        return;
    for (unsigned i = 0; i < b->panel->count; i++) {
        const struct seat *seat = &b->seats[i];

        if (seat->vote == VOTE_YES || seat->vote == VOTE_OPEN ||
            (seat->vote == VOTE_NO && seat->answer.released))
            continue;
        if (seat->lost_ms && now_ms < seat->lost_ms + BREAK_MS) {
            b->wake_ms = clock_earlier(b->wake_ms, seat->lost_ms + BREAK_MS);
            continue;
        }
        lacks = true;
        if (due)
            seats_ask(b, i, ASK_ADOPT, now_ms);
    }
    if (lacks && due) {
        b->mending.at_ms = now_ms + b->mending.pause_ms;
        b->mending.pause_ms = clock_earlier(2 * b->mending.pause_ms, SLOW_MS);
    } else if (lacks) {
        b->wake_ms = clock_earlier(b->wake_ms, b->mending.at_ms);
    } else if (tally_count(b, VOTE_YES) == b->panel->count) {
        b->mending.pause_ms = 1;
    }
}

/* ---- decisions ---- */

/* Returns the time for the other members. A holder that renews goes on, and so do its requests. */
static struct patience patience_of(const struct ballot *b) {
    if (store_only_reads(b->request.kind) || (b->request.kind == ASK_RENEW && b->by_holder))
        return (struct patience){0};
    return (struct patience){CAREFUL_MS, b->by_holder ? BRIEF_MS : FRESH_MS, 0};
}

static void end_with(struct ballot *b, enum outcome outcome, enum vote vote, int64_t now_ms) {
    tally_answer(b, tally_most(b, vote));
    seats_close(b, outcome, patience_of(b), now_ms);
}

static bool awaits_decision(struct ballot *b, int64_t now_ms) {
    return seats_await_any(b, (struct patience){.round_ms = DECISIVE_MS}, now_ms);
}

/* For votes that decide nothing: ends the request, unless those that are open may do so. */
static void fall_short(struct ballot *b, int64_t now_ms) {
    unsigned open = tally_count(b, VOTE_OPEN);

    if (tally_answered(b) + open >= b->panel->needed ? open > 0 : awaits_decision(b, now_ms))
        return;
    tally_shortfall(b);
    if (b->request.kind == ASK_PEEK && b->request.patient && b->shortfall <= SHORT_OF_VOTES &&
        seats_pause(b, b->pause_ms, now_ms))
        return;
    seats_close(b, b->unsure || tally_count(b, VOTE_YES) ? UNSURE : FAILED, (struct patience){0},
                now_ms);
}

/* ASK_RENEW, ASK_EXTEND, ASK_RESET, and an ASK_PEEK with a token. */
static void count_confirmations(struct ballot *b, int64_t now_ms) {
    if (tally_count(b, VOTE_YES) >= b->panel->needed)
        end_with(b, DONE, VOTE_YES, now_ms);
    else if (tally_count(b, VOTE_NO) >= b->panel->needed)
        end_with(b, LOST, VOTE_NO, now_ms);
    else
        fall_short(b, now_ms);
}

/* A renewal may overtake a break at one member. If the members that are away leave it undecided
 * then, it must not wait for them: it asks the others again, and finds the loss. */
static void count_renewals(struct ballot *b, int64_t now_ms) {
    count_confirmations(b, now_ms);
    if (b->phase != PHASE_ASKING || !tally_count(b, VOTE_NO) ||
        seats_wait_until(b, b->round_ms + BRIEF_MS + b->pause_ms, now_ms))
        return;
    b->round_ms = now_ms;
    b->pause_ms = clock_earlier(2 * b->pause_ms, PAUSE_MOST_MS);
    for (unsigned i = 0; i < b->panel->count; i++)
        if (b->seats[i].vote == VOTE_YES)
            seats_ask(b, i, ASK_RENEW, now_ms);
}

/* Once a majority has answered, the token holds the lock no longer. */
static void count_releases(struct ballot *b, int64_t now_ms) {
    unsigned needed = b->panel->needed;

    if (tally_answered(b) < needed || tally_count(b, VOTE_YES) >= needed ||
        tally_count(b, VOTE_NO) >= needed)
        count_confirmations(b, now_ms);
    else if (!awaits_decision(b, now_ms))
        end_with(b, DONE, VOTE_YES, now_ms);
}

/* A member may have the holder's grant under a greater fence (see tally.c). It is asked again with
 * that one, unless a majority has it: then the members that said YES had an old grant. */
static void count_breaks(struct ballot *b, int64_t now_ms) {
    const struct seat *most = tally_most(b, VOTE_NO);
    bool later = most && tally_alike(b, most, false) >= b->panel->needed &&
                 strcmp(most->answer.holder, b->token) == 0;

    if (tally_answered(b) < b->panel->needed) {
        fall_short(b, now_ms);
        return;
    }
    if (tally_count(b, VOTE_YES) >= b->panel->needed ? seats_await_any(b, patience_of(b), now_ms)
                                                     : awaits_decision(b, now_ms))
        return;
    if (later || !tally_count(b, VOTE_YES)) {
        end_with(b, LOST, VOTE_NO, now_ms);
        return;
    }
    end_with(b, DONE, VOTE_YES, now_ms);
    for (unsigned i = 0; i < b->panel->count; i++)
        if (b->seats[i].vote == VOTE_NO && strcmp(b->seats[i].answer.holder, b->token) == 0)
            seats_ask(b, i, ASK_BREAK, now_ms);
}

/* The waiters are at one member, which need not be among the first to answer. */
static void count_peeks(struct ballot *b, int64_t now_ms) {
    const struct seat *most = tally_most(b, VOTE_YES);
    bool agreed = most && tally_alike(b, most, false) >= b->panel->needed;
    int ms = b->request.waiters ? CAREFUL_MS : BRIEF_MS;

    if (tally_is_void(b)) {
        tally_shortfall(b);
        seats_close(b, FAILED, (struct patience){0}, now_ms);
    } else if (agreed && (b->request.waiters || tally_alike(b, most, true) < b->panel->needed) &&
               seats_await_any(b, (struct patience){ms, ms, 0}, now_ms)) {
        return;
    } else if (b->request.token || agreed || tally_answered(b) < b->panel->needed) {
        count_confirmations(b, now_ms);
    } else if (!awaits_decision(b, now_ms)) {
        end_with(b, DONE, VOTE_YES, now_ms);
        b->answer.split = true;
    }
}

static void peek_step(struct ballot *b, int64_t now_ms) {
    if (b->phase == PHASE_ASKING)
        count_peeks(b, now_ms);
    if (b->phase == PHASE_PAUSED && !seats_wait_until(b, b->resume_ms, now_ms)) {
        b->phase = PHASE_ASKING;
        seats_ask_all(b, ASK_PEEK, now_ms);
    }
}

/* Any majority names every lock that a majority has had. */
static void count_listings(struct ballot *b, int64_t now_ms) {
    if (tally_count(b, VOTE_YES) < b->panel->needed)
        fall_short(b, now_ms);
    else if (!seats_await_any(b, (struct patience){CAREFUL_MS, CAREFUL_MS, 0}, now_ms))
        end_with(b, DONE, VOTE_YES, now_ms);
}

/* What stays on a minority holds nothing, and expires. */
static void count_withdrawals(struct ballot *b, int64_t now_ms) {
    unsigned dirty = 0, busy = 0;

    for (const struct seat *seat = b->seats; seat < b->seats + b->panel->count; seat++) {
        dirty += seat->dirty;
        busy += seat->dirty && seat->busy;
    }
    b->answer = (struct answer){.asked_ms = b->round_ms, .place = -1};
    b->shortfall = SHORT_OF_ANSWERS;
    b->counted = b->panel->count - dirty;
    if (dirty < b->panel->needed)
        seats_close(b, DONE, patience_of(b), now_ms);
    else if (!busy || now_ms >= b->deadline_ms)
        seats_close(b, UNSURE, (struct patience){0}, now_ms);
}

static void decide(struct ballot *b, int64_t now_ms) {
    enum request_kind kind = b->request.kind;

    if (kind == ASK_ACQUIRE)
        contest_step(b, now_ms);
    else if (kind == ASK_WITHDRAW)
        count_withdrawals(b, now_ms);
    else if (kind == ASK_RENEW)
        count_renewals(b, now_ms);
    else if (kind == ASK_RELEASE)
        count_releases(b, now_ms);
    else if (kind == ASK_BREAK)
        count_breaks(b, now_ms);
    else if (kind == ASK_PEEK)
        peek_step(b, now_ms);
    else if (kind == ASK_LIST)
        count_listings(b, now_ms);
    else
        count_confirmations(b, now_ms);
    if (b->phase == PHASE_CLOSING && b->outcome == LOST && kind == ASK_RENEW && b->by_holder)
        seats_give_back_all(b, -1, now_ms); /* a holder does not release a lock that it has lost */
    if (b->phase != PHASE_CLOSING || b->outcome != DONE)
        return;
    if (kind == ASK_RENEW && b->by_holder && b->contest.written)
        b->answer.fence = b->contest.fence;
    if (kind == ASK_ACQUIRE || kind == ASK_RENEW || kind == ASK_EXTEND || kind == ASK_RESET)
        mend_from_now(b);
}

enum ballot_news ballot_step(struct ballot *b, int64_t now_ms) {
    bool asks = b->phase == PHASE_ASKING || b->phase == PHASE_WRITING || b->phase == PHASE_PAUSED;

    b->wake_ms = asks ? b->deadline_ms : CLOCK_NEVER;
    for (unsigned i = 0; asks && now_ms >= b->deadline_ms && i < b->panel->count; i++) {
        if (b->seats[i].vote == VOTE_OPEN) {
            b->seats[i].vote = VOTE_ABSENT;
            b->unsure = true;
        }
    }
    if (asks)
        decide(b, now_ms);
    mend(b, now_ms);
    if (b->phase == PHASE_CLOSING && !seats_await_any(b, b->closing, now_ms)) {
        b->phase = PHASE_IDLE;
        return BALLOT_ANSWERED;
    }
    if (b->phase == PHASE_LISTENING && (b->notified || now_ms >= b->resume_ms)) {
        b->phase = PHASE_IDLE;
        return BALLOT_NOTIFIED;
    }
    if (b->phase == PHASE_LISTENING)
        b->wake_ms = clock_earlier(b->wake_ms, b->resume_ms);
    return BALLOT_NOTHING;
}

/* ---- what the caller wants ---- */

/* Copies the request, because those to the members may outlast its strings. */
static void take(struct ballot *b, const struct request *request) {
    bool of_acquire = request->kind == ASK_RENEW || request->kind == ASK_RELEASE;

    b->request = *request;
    if (request->token) {
        text_copy(b->token, sizeof b->token, request->token, strlen(request->token));
        b->request.token = b->token;
    }
    if (request->id)
        text_copy(b->id, sizeof b->id, request->id, strlen(request->id));
    /* An extend has an id of its own, also if the holder sends it. */
    b->by_holder = request->id && strcmp(b->id, b->contest.id) == 0;
    b->request.id = request->id && !of_acquire ? b->id : NULL;
}

void ballot_drop(struct ballot *b) {
    b->phase = PHASE_IDLE;
    b->mending.ends_ms = 0;
    for (struct seat *seat = b->seats; seat < b->seats + b->panel->count; seat++) {
        seat->queued = false;
        if (seat->vote == VOTE_OPEN)
            seat->vote = VOTE_ABSENT;
        if (seat->busy && (seat->kind == ASK_WITHDRAW || seat->kind == ASK_RELEASE))
            continue;
        if (seat->busy && (seat->kind == ASK_ACQUIRE || seat->kind == ASK_ADOPT))
            seat->dirty = true;
        seat->busy = false;
        seat->order = ORDER_DROP;
    }
}

/* A listing goes on with the members that have answered all its steps. */
static void begin_listing(struct ballot *b, int64_t now_ms) {
    for (unsigned i = 0; i < b->panel->count; i++)
        if (!b->request.listing->next || b->seats[i].vote == VOTE_YES)
            seats_ask(b, i, ASK_LIST, now_ms);
        else
            b->seats[i].vote = VOTE_ABSENT;
}

void ballot_begin(struct ballot *b, const struct request *request, int64_t deadline_ms,
                  int64_t now_ms) {
    ballot_drop(b);
    take(b, request);
    b->phase = PHASE_ASKING;
    b->deadline_ms = deadline_ms;
    b->round_ms = now_ms;
    b->took_ms = -1;
    b->pause_ms = 1;
    b->unsure = b->misfit = false;
    if (request->kind == ASK_ACQUIRE) {
        contest_begin(b, now_ms);
    } else if (request->kind == ASK_WITHDRAW) {
        seats_give_back_all(b, -1, now_ms);
        b->contest.home = -1;
        b->contest.written = false;
    } else if (request->kind == ASK_LIST) {
        begin_listing(b, now_ms);
    } else {
        seats_ask_all(b, request->kind, now_ms);
    }
}

/* A holder listens at every member that has the lock, and a waiter at one. That one may freeze
 * without a sign, so the first waiter also looks from time to time, as those behind it always
 * do. */
void ballot_listen(struct ballot *b, const struct request *request, int64_t now_ms) {
    const struct seat *at = request->kind == ASK_PEEK ? tally_most(b, VOTE_YES)
                            : b->contest.home >= 0    ? &b->seats[b->contest.home]
                                                      : NULL;

    take(b, request);
    b->phase = PHASE_LISTENING;
    b->notified = false;
    b->resume_ms = CLOCK_NEVER;
    for (struct seat *seat = b->seats; seat < b->seats + b->panel->count; seat++)
        if (!seat->busy &&
            (request->kind == ASK_RENEW ? seat->vote == VOTE_YES : seat == at && seat->waits))
            seat->order = ORDER_LISTEN;
    if (request->kind == ASK_RENEW)
        return;
    if (!at || !at->waits || (request->kind == ASK_ACQUIRE && b->contest.doubts))
        b->resume_ms = now_ms + DOUBT_MS;
    else if (at->answer.place <= 0)
        b->resume_ms = now_ms + SLOW_STEP_MS;
}
