/* seats.c - sends the requests of a ballot to the members, and notes what they answer. */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "store/quorum/internal.h"

enum {
    WITHDRAW_MS = 2000, /* a member that is back by then is still told */
    LAST_ROUND_MS = 20  /* no round begins so close to the deadline */
};

/* ---- what is sent ---- */

static bool takes(enum request_kind kind) {
    return kind == ASK_ACQUIRE || kind == ASK_ADOPT;
}

/* The first half of an id names the waiter's bell. The second one counts. */
static void renew_id(struct contest *contest, struct seat *seat) {
    enum { HALF = REQUEST_ID_BYTES / 2 };

    snprintf(seat->id, sizeof seat->id, "%.*s%016llx", HALF, contest->id,
             (unsigned long long)text_hash(contest->id, REQUEST_ID_BYTES) + ++contest->ids);
    seat->spent = seat->dirty = false;
}

static void start(struct ballot *b, unsigned member, enum request_kind kind, int64_t now_ms) {
    struct seat *seat = &b->seats[member];
    struct voter *voter = &b->panel->voters[member];

    seat->dirty = seat->dirty || (seat->busy && takes(seat->kind));
    if (kind != ASK_WITHDRAW && seat->spent && b->by_holder)
        renew_id(&b->contest, seat);
    seat->spent = seat->spent || kind == ASK_WITHDRAW;
    seat->waits = b->request.waits &&
                  (kind == ASK_ACQUIRE ? (int)member == b->contest.home : kind == ASK_PEEK);
    seat->kind = kind;
    seat->busy = true;
    seat->queued = false;
    seat->order = ORDER_BEGIN;
    if (!voter->owes_ms)
        voter->owes_ms = now_ms;
}

void seats_ask(struct ballot *b, unsigned member, enum request_kind kind, int64_t now_ms) {
    struct seat *seat = &b->seats[member];

    seat->vote = VOTE_OPEN;
    seat->queued = seat->busy && seat->kind == ASK_WITHDRAW;
    seat->next = kind;
    if (!seat->queued)
        start(b, member, kind, now_ms);
}

void seats_ask_all(struct ballot *b, enum request_kind kind, int64_t now_ms) {
    b->round_ms = now_ms;
    b->took_ms = -1;
    for (unsigned i = 0; i < b->panel->count; i++)
        seats_ask(b, i, kind, now_ms);
}

void seats_give_back(struct ballot *b, unsigned member, int64_t now_ms) {
    struct seat *seat = &b->seats[member];

    seat->vote = VOTE_ABSENT;
    seat->queued = false;
    if (seat->busy ? seat->kind != ASK_WITHDRAW && (seat->dirty || takes(seat->kind)) : seat->dirty)
        start(b, member, ASK_WITHDRAW, now_ms);
}

void seats_give_back_all(struct ballot *b, int kept, int64_t now_ms) {
    for (unsigned i = 0; i < b->panel->count; i++)
        if ((int)i != kept)
            seats_give_back(b, i, now_ms);
}

/* An acquire or a peek is not patient at a member, because a round must not count answers that are
 * minutes apart, nor keep a minority for so long. The ballot asks again instead. */
int64_t ballot_request(const struct ballot *b, unsigned member, struct request *out,
                       int64_t now_ms) {
    const struct seat *seat = &b->seats[member];
    const struct request *request = &b->request;
    enum request_kind kind = seat->order == ORDER_LISTEN ? request->kind : seat->kind;

    *out = (struct request){.kind = kind,
                            .token = request->token,
                            .id = b->by_holder ? seat->id : request->id,
                            .ttl_ms = request->ttl_ms,
                            .fence = request->fence,
                            .waits = seat->waits,
                            .tell = request->tell,
                            .reply_ms = request->reply_ms,
                            .patient = request->patient && !takes(kind) && !store_only_reads(kind),
                            .identifies = kind != ASK_RELEASE && kind != ASK_BREAK};
    if (kind == ASK_WITHDRAW) {
        *out = (struct request){.kind = kind, .token = b->contest.token, .id = seat->id};
        return now_ms + WITHDRAW_MS;
    }
    if (kind == ASK_ADOPT && !b->by_holder)
        out->id = NULL;
    if (kind == ASK_ADOPT && b->mending.ends_ms) {
        out->ttl_ms = b->mending.ends_ms > now_ms ? b->mending.ends_ms - now_ms : 1;
        out->fence = b->mending.fence;
        out->patient = out->outranks = true;
        return b->mending.ends_ms;
    }
    if (kind == ASK_ADOPT)
        out->fence = b->contest.fence;
    if (kind == ASK_ACQUIRE && out->ttl_ms < b->contest.least_ttl_ms)
        out->ttl_ms = b->contest.least_ttl_ms;
    if (kind == ASK_BREAK && b->phase != PHASE_ASKING && seat->answer.fence)
        out->fence = seat->answer.fence;
    return b->deadline_ms;
}

/* ---- what is answered ---- */

/* Returns true if this server has voted YES already, under another name. */
static bool votes_twice(struct ballot *b, unsigned member, uint64_t server) {
    struct panel *panel = b->panel;
    bool twice = false;

    if (server)
        panel->voters[member].server = server;
    server = panel->voters[member].server;
    for (unsigned i = 0; server && i < panel->count; i++) {
        if (i == member || panel->voters[i].server != server)
            continue;
        panel->twins[0] = i < member ? i : member;
        panel->twins[1] = i < member ? member : i;
        twice = twice || b->seats[i].vote == VOTE_YES;
    }
    return twice;
}

static enum vote vote_of(struct ballot *b, unsigned member, const struct store_event *event) {
    if (!ballot_is_answer(event->outcome)) {
        b->misfit = b->misfit || event->why.status == EXIT_CONFIG;
        return event->why.cause == CAUSE_AWAY ? VOTE_ABSENT : VOTE_REFUSED;
    }
    b->seats[member].answer = event->answer;
    if (votes_twice(b, member, event->answer.server))
        return VOTE_REFUSED;
    return event->outcome == DONE ? VOTE_YES : VOTE_NO;
}

void ballot_hear(struct ballot *b, unsigned member, const struct store_event *event,
                 int64_t now_ms) {
    struct seat *seat = &b->seats[member];
    struct voter *voter = &b->panel->voters[member];
    enum outcome outcome = event->outcome;

    if (event->news != STORE_ANSWERED) {
        b->notified = true;
        return;
    }
    seat->busy = false;
    voter->heard = ballot_is_answer(outcome);
    if (voter->heard)
        voter->owes_ms = 0;
    if (seat->kind == ASK_WITHDRAW) {
        seat->dirty = seat->dirty && outcome != DONE;
        if (seat->queued)
            start(b, member, seat->next, now_ms);
        return;
    }
    if (takes(seat->kind) && outcome != FAILED && (outcome != HELD || seat->waits))
        seat->dirty = true;
    b->unsure = b->unsure || outcome == UNSURE;
    if (seat->vote != VOTE_OPEN) /* the round has ended without it */
        return;
    seat->vote = vote_of(b, member, event);
    if (seat->vote == VOTE_YES)
        seat->lost_ms = 0;
    else if (seat->vote == VOTE_NO && seat->kind == ASK_RENEW && b->by_holder &&
             !seat->answer.forgotten && !seat->lost_ms)
        seat->lost_ms = now_ms;
    if (b->took_ms < 0 && tally_answered(b) >= b->panel->needed)
        b->took_ms = now_ms - b->round_ms;
    if (b->phase == PHASE_LISTENING && b->request.kind == ASK_RENEW && seat->vote == VOTE_YES)
        seat->order = ORDER_LISTEN;
}

/* ---- waiting for answers ---- */

bool seats_wait_until(struct ballot *b, int64_t until_ms, int64_t now_ms) {
    until_ms = clock_earlier(until_ms, b->deadline_ms);
    if (now_ms >= until_ms)
        return false;
    b->wake_ms = clock_earlier(b->wake_ms, until_ms);
    return true;
}

/* The time counts from when the member first owed an answer. So a process waits once for a member
 * that is frozen, not once for each request. */
bool seats_await(struct ballot *b, unsigned member, struct patience patience, int64_t now_ms) {
    const struct voter *voter = &b->panel->voters[member];
    int64_t since_ms = voter->owes_ms ? clock_earlier(voter->owes_ms, b->round_ms) : b->round_ms;
    int64_t span_ms = voter->heard ? patience.heard_ms : patience.unheard_ms;

    if (span_ms && span_ms < 3 * b->took_ms)
        span_ms = 3 * b->took_ms;
    return b->seats[member].busy && (seats_wait_until(b, since_ms + span_ms, now_ms) ||
                                     seats_wait_until(b, b->round_ms + patience.round_ms, now_ms));
}

bool seats_await_any(struct ballot *b, struct patience patience, int64_t now_ms) {
    for (unsigned i = 0; i < b->panel->count; i++)
        if (seats_await(b, i, patience, now_ms))
            return true;
    return false;
}

void seats_close(struct ballot *b, enum outcome outcome, struct patience patience, int64_t now_ms) {
    b->phase = PHASE_CLOSING;
    b->outcome = outcome;
    b->closing = patience;
    b->round_ms = now_ms;
}

bool seats_pause(struct ballot *b, int64_t pause_ms, int64_t now_ms) {
    if (now_ms + pause_ms + LAST_ROUND_MS > b->deadline_ms)
        return false;
    b->phase = PHASE_PAUSED;
    b->resume_ms = now_ms + pause_ms;
    b->pause_ms = clock_earlier(2 * b->pause_ms, PAUSE_MOST_MS);
    return true;
}
