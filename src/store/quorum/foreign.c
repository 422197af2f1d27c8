/* foreign.c - the rules beside clients that know no register: vlock 0.2.0, and other programs.
 *
 * A key that the register has not written is foreign, and its member takes no grant. A client of
 * 0.2.0 needs the keys of a majority, so it never holds the lock beside a grant of the register.
 * It can also release, break or extend such a grant, without writing the register. */
#include <string.h>

#include "store/quorum/internal.h"

unsigned foreign_count(const struct ballot *b, const char *token) {
    unsigned count = 0;

    for (const struct seat *seat = view_next(b, NULL); seat; seat = view_next(b, seat))
        count += seat->told.foreign_key && strcmp(seat->told.token, token) == 0;
    return count;
}

void foreign_sort_copies(struct ballot *b) {
    const struct grant *newest = &b->newest.grant;

    for (struct seat *seat = b->seats; seat < b->seats + b->panel->count; seat++)
        if (seat->told.copy)
            seat->told.foreign_key = !*newest->id || seat->told.fence != newest->fence;
}

/* Such a client records its fence on a majority before it holds the lock. */
enum loss foreign_loss(const struct ballot *b, const struct grant *grant) {
    enum loss loss = LOSS_NONE;

    for (const struct seat *seat = view_next(b, NULL); seat && *grant->id;
         seat = view_next(b, seat)) {
        if (seat->told.ended && grant_equals(&seat->told.grant, grant))
            return seat->told.released ? LOSS_RELEASED : LOSS_BROKEN;
        if (seat->told.adopted >= grant->fence)
            loss = LOSS_EXPIRED;
    }
    return loss;
}

bool foreign_blocks(const struct ballot *b, const struct view *view) {
    return view->heard - view->foreign_keys < b->panel->needed;
}

bool foreign_has_passed(const struct ballot *b, const struct view *view) {
    return view->most.adopted >= b->newest.grant.fence;
}

/* ---- answers ---- */

static bool is_like(const struct told *told, const struct told *like) {
    return told->foreign_key && strcmp(told->token, like->token) == 0;
}

/* The lease is the longest that a majority has, or all if they are fewer. A member may have given
 * the grant a greater fence than the majority has, so the least is the best guess. */
void foreign_answer(struct ballot *b, const struct view *view, const struct told *like) {
    unsigned alike = foreign_count(b, like->token);
    const struct told *least = like;
    int64_t left_ms = 0;

    for (const struct seat *seat = view_next(b, NULL); seat; seat = view_next(b, seat)) {
        const struct told *told = &seat->told;
        unsigned as_long = 0;

        if (!is_like(told, like))
            continue;
        if (told->fenced && (!least->fenced || told->fence < least->fence))
            least = told;
        for (const struct seat *other = view_next(b, NULL); other; other = view_next(b, other))
            as_long += is_like(&other->told, like) && other->told.left_ms >= told->left_ms;
        if (as_long >= b->panel->needed || as_long == alike)
            RAISE(left_ms, told->left_ms);
    }
    answer_newest(b, view);
    b->answer.fence = least->fence;
    b->answer.grants = least->grants;
    b->answer.split = alike < b->panel->needed;
    answer_holder(&b->answer, like->token, left_ms, least->fenced);
}

/* A key that 0.2.0 has granted as a quorum is a mere leftover by now. */
uint8_t foreign_rivals(const struct ballot *b) {
    unsigned mask = 0;

    for (const struct seat *seat = view_next(b, NULL); seat; seat = view_next(b, seat))
        if (seat->told.foreign_key &&
            !(seat->told.adopted && seat->told.adopted == seat->told.fence))
            mask |= 1U << (seat - b->seats);
    return (uint8_t)mask;
}
