/* internal.h - what the files behind ballot.h share.
 *
 *     seats.c    sends requests to members, and notes what they answer
 *     tally.c    counts the votes, and makes one answer of them
 *     contest.c  acquires and waits
 *     ballot.c   all other requests, listening and mending */
#ifndef VLOCK_STORE_QUORUM_INTERNAL_H
#define VLOCK_STORE_QUORUM_INTERNAL_H

#include "store/quorum/ballot.h"

/* Times for struct patience. */
enum {
    BRIEF_MS = 5,      /* nothing much depends on the answer */
    CAREFUL_MS = 100,  /* without it, a grant may stay behind, or a waiter lose its place */
    DECISIVE_MS = 250, /* it may change the outcome */
    PAUSE_MOST_MS = 256
};

/* ---- seats.c ---- */

/* Begins a round: asks every member. */
void seats_ask_all(struct ballot *b, enum request_kind kind, int64_t now_ms);

/* Asks one member, in place of its request under way, but only after a withdrawal. */
void seats_ask(struct ballot *b, unsigned member, enum request_kind kind, int64_t now_ms);

/* Withdraws what we may have at this member; at all members but `kept` (-1: none). */
void seats_give_back(struct ballot *b, unsigned member, int64_t now_ms);
void seats_give_back_all(struct ballot *b, int kept, int64_t now_ms);

/* Returns true, and has the ballot woken then, if the request is to wait until `until_ms`. */
bool seats_wait_until(struct ballot *b, int64_t until_ms, int64_t now_ms);

/* Return true if this member, or any member, is still waited for. */
bool seats_await(struct ballot *b, unsigned member, struct patience patience, int64_t now_ms);
bool seats_await_any(struct ballot *b, struct patience patience, int64_t now_ms);

/* Ends the request with `outcome`, once no member is waited for. */
void seats_close(struct ballot *b, enum outcome outcome, struct patience patience, int64_t now_ms);

/* Has the members asked again after `pause_ms`, and doubles b->pause_ms. Returns false if the
 * deadline leaves no time for that. */
bool seats_pause(struct ballot *b, int64_t pause_ms, int64_t now_ms);

/* ---- tally.c ---- */

unsigned tally_count(const struct ballot *b, enum vote vote);

/* Returns how many members have voted YES or NO. */
unsigned tally_answered(const struct ballot *b);

/* Returns how many members have voted as `like` has, and name the same holder; with `fenced`, the
 * same fence as well. */
unsigned tally_alike(const struct ballot *b, const struct seat *like, bool fenced);

/* Returns the first of the most members that are alike and have this vote; NULL: none has it. */
const struct seat *tally_most(const struct ballot *b, enum vote vote);

/* Sets b->answer from the members that are like this one. */
void tally_answer(struct ballot *b, const struct seat *like);

/* Returns true if the members are no proper quorum. That ends an acquire or a peek. A holder goes
 * on as long as a majority confirms its lock. */
bool tally_is_void(const struct ballot *b);

/* Sets b->shortfall for a request without a majority. */
void tally_shortfall(struct ballot *b);

/* ---- contest.c ---- */

void contest_begin(struct ballot *b, int64_t now_ms);

/* For PHASE_ASKING, PHASE_WRITING and PHASE_PAUSED. */
void contest_step(struct ballot *b, int64_t now_ms);

#endif
