/* tally.c - counts the votes of the members, and makes one answer of them. */
#include <string.h>

#include "base/clock.h"
#include "store/quorum/internal.h"

unsigned tally_count(const struct ballot *b, enum vote vote) {
    unsigned count = 0;

    for (unsigned i = 0; i < b->panel->count; i++)
        count += b->seats[i].vote == vote;
    return count;
}

unsigned tally_answered(const struct ballot *b) {
    return tally_count(b, VOTE_YES) + tally_count(b, VOTE_NO);
}

static bool is_like(const struct seat *seat, const struct seat *like) {
    return seat->vote == like->vote && strcmp(seat->answer.holder, like->answer.holder) == 0;
}

unsigned tally_alike(const struct ballot *b, const struct seat *like, bool fenced) {
    unsigned count = 0;

    for (const struct seat *seat = b->seats; seat < b->seats + b->panel->count; seat++)
        count += is_like(seat, like) && (!fenced || seat->answer.fence == like->answer.fence);
    return count;
}

/* Short of a majority, a holder says more than members that are free. */
static unsigned weight(const struct ballot *b, const struct seat *seat) {
    unsigned alike = tally_alike(b, seat, false);

    return *seat->answer.holder || alike >= b->panel->needed ? alike + 1 : 1;
}

const struct seat *tally_most(const struct ballot *b, enum vote vote) {
    const struct seat *most = NULL;

    for (const struct seat *seat = b->seats; seat < b->seats + b->panel->count; seat++)
        if (seat->vote == vote && (!most || weight(b, seat) > weight(b, most)))
            most = seat;
    return most;
}

/* Returns the member with the fence of the lock. q members have had it written. Another one may
 * have granted a greater fence a moment too late, so the least is the best guess. Of a free lock,
 * the greatest is the last. */
static const struct seat *fenced_like(const struct ballot *b, const struct seat *like) {
    const struct seat *best = like;

    for (const struct seat *seat = b->seats; seat < b->seats + b->panel->count; seat++) {
        if (!is_like(seat, like))
            continue;
        if (tally_alike(b, seat, true) >= b->panel->needed)
            return seat;
        if (*like->answer.holder ? seat->answer.fence < best->answer.fence
                                 : seat->answer.fence > best->answer.fence)
            best = seat;
    }
    return best;
}

/* Returns the longest time for which q of these members have the lock, or all if they are fewer. */
static int64_t agreed_ttl_ms(const struct ballot *b, const struct seat *like) {
    const struct seat *end = b->seats + b->panel->count;
    unsigned alike = tally_alike(b, like, false);
    int64_t ttl_ms = 0;

    for (const struct seat *seat = b->seats; seat < end; seat++) {
        unsigned as_long = 0;

        if (!is_like(seat, like) || seat->answer.ttl_ms <= ttl_ms)
            continue;
        for (const struct seat *other = b->seats; other < end; other++)
            as_long += is_like(other, like) && other->answer.ttl_ms >= seat->answer.ttl_ms;
        if (as_long >= b->panel->needed || as_long == alike)
            ttl_ms = seat->answer.ttl_ms;
    }
    return ttl_ms;
}

void tally_answer(struct ballot *b, const struct seat *like) {
    struct answer *out = &b->answer;

    *out = fenced_like(b, like)->answer;
    out->ttl_ms = agreed_ttl_ms(b, like);
    out->server = 0;
    for (const struct seat *seat = b->seats; seat < b->seats + b->panel->count; seat++) {
        if (seat->vote == like->vote)
            out->released = out->released || seat->answer.released;
        if (is_like(seat, like))
            out->asked_ms = clock_earlier(out->asked_ms, seat->answer.asked_ms);
    }
}

bool tally_is_void(const struct ballot *b) {
    return b->misfit || b->panel->twins[0] != b->panel->twins[1];
}

void tally_shortfall(struct ballot *b) {
    b->counted = tally_answered(b);
    b->shortfall = SHORT_OF_ANSWERS;
    if (b->panel->twins[0] != b->panel->twins[1]) {
        b->shortfall = SHORT_TWINS;
    } else if (b->misfit || tally_count(b, VOTE_REFUSED) >= b->panel->needed) {
        b->shortfall = SHORT_REFUSED;
    } else if (b->counted >= b->panel->needed) {
        b->shortfall = SHORT_OF_VOTES;
        b->counted = tally_count(b, VOTE_YES);
    }
}
