/* contest.c - acquires a lock from a majority of the members, and waits for it.
 *
 * Clients that ask at once may each get a minority. The lead settles that, and its queue gives the
 * waiters their order:
 *
 * - A client that has the lead keeps all that it has, and asks the other members again and again.
 *   After KEEP_MS without a majority it gives all back.
 *
 * - Every other client gives back at once what it has got, and waits in the queue of the lead. If
 *   it has got a majority, it does so, too: the lead has just handed the lock off to a waiter.
 *
 * - A waiter asks the lead alone, and the others once it has the lock there. So does a process that
 *   has just had to wait for the same lock, and will wait again. After ALONE_MS it asks all
 * members.
 *
 * - The lead may have a grant that nobody uses, because it has missed a release. So if a client
 *   finds the same grant there twice while the majority differs, the client passes the lead over.
 *
 * - A client that does not wait is told HELD when a majority names one holder. Otherwise it tries
 *   for half a second, so that one of several such clients gets the lock. */
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "store/quorum/internal.h"

enum {
    KEEP_MS = 60,       /* between half of this and all of it */
    LEAST_PAUSE_MS = 8, /* likewise */
    ALONE_MS = 1000,
    MOST_YIELDS = 3,
    ROUNDS_MS = 1000 /* two rounds take no longer */
};

static const struct patience careful = {.heard_ms = CAREFUL_MS, .unheard_ms = BRIEF_MS};

/* Returns a random time between half of `ms` and all of it. */
static int64_t spread_ms(struct contest *contest, int64_t ms) {
    contest->random = contest->random * 6364136223846793005U + 1442695040888963407U;
    return ms / 2 + (int64_t)(contest->random >> 33) % (ms / 2 + 1);
}

static void give_all_back(struct ballot *b, int64_t now_ms) {
    seats_give_back_all(b, -1, now_ms);
    b->contest.home = -1;
    b->contest.keeps_ms = 0;
    b->contest.written = false;
}

/* Begins a round. Asks all members but those whose grant we keep, or still expect. */
static void ask_others(struct ballot *b, int64_t now_ms) {
    b->phase = PHASE_ASKING;
    b->round_ms = now_ms;
    b->took_ms = -1;
    b->contest.alone = false;
    b->contest.all_ms = now_ms;
    for (unsigned i = 0; i < b->panel->count; i++)
        if (b->seats[i].vote != VOTE_YES && b->seats[i].vote != VOTE_OPEN)
            seats_ask(b, i, ASK_ACQUIRE, now_ms);
}

/* After a second round the ids must change. A late ASK_ADOPT would pass for a grant, with the fence
 * of whoever has held the lock meanwhile. */
void contest_begin(struct ballot *b, int64_t now_ms) {
    struct contest *contest = &b->contest;

    if (!b->by_holder) {
        *contest = (struct contest){.home = -1, .random = text_hash(b->id, REQUEST_ID_BYTES)};
        memcpy(contest->id, b->id, sizeof contest->id);
        memcpy(contest->token, b->token, sizeof contest->token);
        for (unsigned i = 0; i < b->panel->count; i++)
            b->seats[i].spent = true;
        b->by_holder = true;
        if ((b->request.waits || b->request.will_wait) && b->panel->crowded.key == b->key &&
            now_ms < b->panel->crowded.at_ms + ALONE_MS) {
            contest->home = b->panel->crowded.home;
            contest->all_ms = b->panel->crowded.at_ms;
        }
    }
    if (contest->written)
        give_all_back(b, now_ms);
    contest->keeps_ms = contest->yields = 0;
    for (unsigned i = 0; i < b->panel->count; i++)
        b->seats[i].vote = VOTE_ABSENT;
    contest->alone = contest->home >= 0 && !contest->doubts && now_ms < contest->all_ms + ALONE_MS;
    if (contest->alone)
        seats_ask(b, (unsigned)contest->home, ASK_ACQUIRE, now_ms);
    else
        ask_others(b, now_ms);
}

/* ---- without the lock ---- */

/* Pauses before the next round. Returns false if the request must end instead. */
static bool tries_again(struct ballot *b, bool for_long, int64_t now_ms) {
    int64_t pause_ms = b->pause_ms > LEAST_PAUSE_MS ? b->pause_ms : LEAST_PAUSE_MS;

    return (for_long || b->pause_ms < PAUSE_MOST_MS) &&
           seats_pause(b, spread_ms(&b->contest, pause_ms), now_ms);
}

/* For a round that too few members have answered, or confirmed. A waiter keeps its place. */
static void fail(struct ballot *b, int64_t now_ms) {
    struct contest *contest = &b->contest;
    bool patient = b->request.patient, unsure = false;

    tally_shortfall(b);
    if (contest->written || contest->home < 0 || b->seats[contest->home].vote == VOTE_YES)
        give_all_back(b, now_ms);
    seats_give_back_all(b, contest->home, now_ms);
    contest->keeps_ms = 0;
    if ((b->shortfall == SHORT_OF_VOTES || (b->shortfall == SHORT_OF_ANSWERS && patient)) &&
        tries_again(b, patient, now_ms))
        return;
    for (unsigned i = 0; i < b->panel->count; i++)
        unsure = unsure || b->seats[i].dirty;
    seats_close(b, unsure && b->unsure ? UNSURE : FAILED, careful, now_ms);
}

/* Gives back all but a place at `home`. Then answers HELD if the caller can wait there, or if the
 * lock is surely `held`. Otherwise asks again. */
static void stand_back(struct ballot *b, int home, bool held, int64_t now_ms) {
    const struct seat *seat = home >= 0 ? &b->seats[home] : NULL;
    const struct seat *most = tally_most(b, VOTE_NO);
    bool waits = b->request.waits, placed = seat && seat->waits;

    tally_answer(b, most);
    b->answer.split = b->contest.split;
    b->answer.place = placed ? seat->answer.place : -1;
    b->answer.waiting = placed ? seat->answer.waiting : 0;
    seats_give_back_all(b, home, now_ms);
    b->contest.home = home;
    b->contest.keeps_ms = 0;
    if (waits && seat && !placed && seats_pause(b, 0, now_ms))
        return;
    if (placed || (held && !waits) || !tries_again(b, waits, now_ms))
        seats_close(b, HELD, placed ? (struct patience){0} : careful, now_ms);
}

/* Returns true if the lead had this grant the last time, too, when the majority differed. */
static bool is_stale(struct contest *contest, const struct seat *lead) {
    bool stale = contest->doubts && contest->doubted == lead->answer.fence;

    contest->doubts = true;
    contest->doubted = lead->answer.fence;
    return stale;
}

/* A majority has answered, and some of it NO. */
static void contend(struct ballot *b, int lead, int64_t now_ms) {
    struct contest *contest = &b->contest;
    const struct seat *seat = &b->seats[lead], *most = tally_most(b, VOTE_NO);
    unsigned alike = tally_alike(b, most, false);
    bool held = alike >= b->panel->needed;
    bool may_be_held = alike + b->panel->count - tally_answered(b) >= b->panel->needed;
    int there = may_be_held ? (int)(most - b->seats) : -1; /* where to wait for that holder */

    contest->split = !held;
    if (seat->vote == VOTE_NO) {
        if (there >= 0 && strcmp(seat->answer.holder, most->answer.holder) == 0)
            contest->doubts = false;
        else if (is_stale(contest, seat))
            lead = there;
        stand_back(b, lead, held, now_ms);
        return;
    }
    contest->doubts = false;
    if (!contest->keeps_ms)
        contest->keeps_ms = now_ms + spread_ms(contest, KEEP_MS);
    if ((held && !b->request.waits) || now_ms >= contest->keeps_ms ||
        !seats_pause(b, clock_earlier(b->pause_ms, contest->keeps_ms - now_ms), now_ms))
        stand_back(b, there, held, now_ms);
}

/* ---- the second round ---- */

static void write_fence(struct ballot *b, int64_t now_ms) {
    struct contest *contest = &b->contest;
    const struct answer *lease = &b->answer;

    tally_answer(b, tally_most(b, VOTE_YES));
    contest->first_ms = lease->asked_ms;
    contest->ends_ms = clock_after(lease->asked_ms, lease->ttl_ms - lease->ttl_ms / 100 - 1);
    contest->fence = 0;
    for (const struct seat *seat = b->seats; seat < b->seats + b->panel->count; seat++)
        if (seat->vote == VOTE_YES && seat->answer.fence > contest->fence)
            contest->fence = seat->answer.fence;
    if (contest->home >= 0 && b->seats[contest->home].vote != VOTE_YES) {
        seats_give_back(b, (unsigned)contest->home, now_ms);
    } else if (contest->home >= 0 && b->request.waits) {
        b->panel->crowded.key = b->key;
        b->panel->crowded.home = contest->home;
        b->panel->crowded.at_ms = now_ms;
    }
    contest->home = -1;
    contest->written = true;
    b->phase = PHASE_WRITING;
    seats_ask_all(b, ASK_ADOPT, now_ms);
}

/* A member with a greater fence does not count. It may have granted that to us a moment too late,
 * but also to another client, after an operator has broken our first round. */
static void count_written(struct ballot *b, int64_t now_ms) {
    struct contest *contest = &b->contest;
    const struct patience decisive = {BRIEF_MS, BRIEF_MS, DECISIVE_MS};
    const struct seat *like = NULL;
    unsigned written = 0, needed = b->panel->needed;

    for (const struct seat *seat = b->seats; seat < b->seats + b->panel->count; seat++)
        if (seat->vote == VOTE_YES && seat->answer.fence == contest->fence && ++written)
            like = seat;
    if (written >= needed && now_ms < contest->ends_ms) {
        tally_answer(b, like);
        b->answer.fence = contest->fence;
        seats_close(b, DONE, (struct patience){BRIEF_MS, 0, (now_ms - contest->first_ms) / 4},
                    now_ms);
        return;
    }
    if (written < needed && written + tally_count(b, VOTE_OPEN) >= needed &&
        (tally_answered(b) < needed || seats_await_any(b, decisive, now_ms)))
        return;
    if (written >= needed)
        contest->least_ttl_ms = clock_earlier(2 * (now_ms - contest->first_ms) + 8, ROUNDS_MS);
    fail(b, now_ms);
    b->counted = b->shortfall == SHORT_OF_VOTES && written >= needed ? 0 : written;
}

/* ---- the first round ---- */

static bool has_answered(const struct seat *seat) {
    return seat->vote == VOTE_YES || seat->vote == VOTE_NO;
}

/* Returns the lead, or -1 while a member that would be the lead is waited for. A home that has
 * granted is the lead only with a majority: two clients with a home each would both keep theirs. */
static int find_lead(struct ballot *b, int64_t now_ms) {
    int home = b->contest.home, lead = 0;

    if (home >= 0 && has_answered(&b->seats[home]) &&
        (b->seats[home].vote == VOTE_NO || tally_count(b, VOTE_YES) >= b->panel->needed))
        return home;
    if (home >= 0 && seats_await(b, (unsigned)home, careful, now_ms))
        return -1;
    for (; !has_answered(&b->seats[lead]); lead++)
        if (seats_await(b, (unsigned)lead, (struct patience){.heard_ms = BRIEF_MS}, now_ms))
            return -1;
    return lead;
}

static void count_grants(struct ballot *b, int64_t now_ms) {
    struct contest *contest = &b->contest;
    unsigned needed = b->panel->needed, open = tally_count(b, VOTE_OPEN);
    unsigned yes = tally_count(b, VOTE_YES), answered = tally_answered(b);
    struct patience patience = {BRIEF_MS, BRIEF_MS, yes + open >= needed ? b->pause_ms : 0};
    int lead;

    if (tally_is_void(b) || answered + open < needed) {
        if (tally_is_void(b) ||
            !seats_await_any(b, (struct patience){.round_ms = DECISIVE_MS}, now_ms))
            fail(b, now_ms);
        return;
    }
    lead = answered >= needed ? find_lead(b, now_ms) : -1;
    if (lead < 0)
        return;
    if (yes < needed) {
        if (!seats_await_any(b, patience, now_ms))
            contend(b, lead, now_ms);
    } else if (b->seats[lead].vote == VOTE_YES || is_stale(contest, &b->seats[lead]) ||
               contest->yields++ == MOST_YIELDS) {
        write_fence(b, now_ms);
    } else {
        stand_back(b, lead, false, now_ms);
    }
}

/* A lock that rests at the lead, after its restart or for foreign clients, may be free elsewhere.
 */
static void hear_home(struct ballot *b, int64_t now_ms) {
    int home = b->contest.home;
    const struct seat *seat = &b->seats[home];

    if (seat->vote == VOTE_NO && !seat->answer.kept)
        stand_back(b, home, true, now_ms);
    else if (seat->vote != VOTE_OPEN || !seats_await(b, (unsigned)home, careful, now_ms))
        ask_others(b, now_ms);
}

void contest_step(struct ballot *b, int64_t now_ms) {
    if (b->phase == PHASE_ASKING && b->contest.alone)
        hear_home(b, now_ms);
    else if (b->phase == PHASE_ASKING)
        count_grants(b, now_ms);
    else if (b->phase == PHASE_WRITING)
        count_written(b, now_ms);
    if (b->phase == PHASE_PAUSED && !seats_wait_until(b, b->resume_ms, now_ms))
        ask_others(b, now_ms);
}
