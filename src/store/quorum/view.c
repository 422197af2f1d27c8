/* view.c - takes the answers of a round together. Exclusion rests on find_lease(). */
#include <string.h>

#include "store/quorum/internal.h"

bool view_runs(const struct told *told, const struct grant *grant) {
    return told->left_ms && !told->foreign_key &&
           (told->copy ? told->fence == grant->fence : grant_equals(&told->grant, grant));
}

int64_t view_lease_ms(const struct told *told, const struct grant *grant) {
    if (told->copy || !grant_equals(&told->grant, grant) || told->grant.lease != grant->lease)
        return -1;
    return view_runs(told, grant) ? told->left_ms : told->expired ? 0 : -1;
}

/* Once a majority has promised, a write may follow. Then only these members count: the others may
 * still accept a renewal. */
static bool is_bound(const struct ballot *b, const struct view *view, const struct told *told) {
    return told->yes || view->yes < b->panel->needed;
}

/* Returns true if a majority has had the newest lease, and has at most `most_ms` of it left. */
static bool ends_within(const struct ballot *b, const struct view *view, int64_t most_ms) {
    unsigned count = 0;

    for (const struct seat *seat = view_next(b, NULL); seat; seat = view_next(b, seat)) {
        int64_t left_ms = view_lease_ms(&seat->told, &b->newest.grant);

        count += is_bound(b, view, &seat->told) && left_ms >= 0 && left_ms <= most_ms;
    }
    return count >= b->panel->needed;
}

/* The time left is the longest that any member has for the newest lease. Another lease of the
 * same grant may be longer, but was reset on purpose, or is that of an extend that has not counted.
 *
 * A member that has executed a request late has too much time left. So a majority can overrule it:
 * its answers alone would have been enough for a decision. But a member that has never had the
 * lease must not count for that, because it may have lost its data.
 *
 * A grant that 0.2.0 has ended is never renewed, but its holder may not know yet. So it keeps
 * others out unless a majority is without it. */
static void find_lease(const struct ballot *b, struct view *view) {
    const struct grant *grant = &b->newest.grant;
    unsigned without = 0;

    for (const struct seat *seat = view_next(b, NULL); seat; seat = view_next(b, seat)) {
        const struct told *told = &seat->told;

        without += !view_runs(told, grant) && is_bound(b, view, told);
        if (view_runs(told, grant) && (told->copy || told->grant.lease == grant->lease) &&
            told->left_ms > view->left_ms) {
            view->left_ms = told->left_ms;
            view->holder = told;
        }
    }
    for (const struct seat *seat = view_next(b, NULL); seat; seat = view_next(b, seat)) {
        int64_t left_ms = view_lease_ms(&seat->told, grant);

        if (left_ms >= 0 && left_ms < view->left_ms && ends_within(b, view, left_ms))
            view->left_ms = left_ms;
    }
    if (without >= b->panel->needed && foreign_loss(b, grant))
        view->left_ms = 0;
}

static void note_queue(const struct ballot *b, const struct told *told, struct view *view) {
    unsigned same = 0;

    RAISE(view->most.ticket, told->ticket);
    RAISE(view->most.turn_ms, told->turn_ms);
    RAISE(view->most.place, told->place);
    RAISE(view->most.queued, told->queued);
    view->behind += told->first != 0;
    for (const struct seat *seat = view_next(b, NULL); seat && told->first;
         seat = view_next(b, seat))
        same += seat->told.first == told->first;
    RAISE(view->behind_one, same);
}

/* Returns true if the member has a value of the newest ballot, and one that tells the request the
 * same: it has the same grant, or is past the target, too. */
static bool is_as_new(const struct ballot *b, const struct told *told) {
    return told->version.time_us == b->version.time_us &&
           told->version.client == b->version.client &&
           (grant_equals(&told->grant, &b->newest.grant) ||
            (*b->target.id && told->grant.fence > b->target.fence));
}

void view_take(const struct ballot *b, struct view *out) {
    unsigned same = 0;

    *out = (struct view){.most.place = -1};
    for (unsigned i = 0; i < b->panel->count; i++)
        out->open += b->seats[i].state == SEAT_OPEN;
    for (const struct seat *seat = view_next(b, NULL); seat; seat = view_next(b, seat)) {
        const struct told *told = &seat->told;
        unsigned alike = told->foreign_key ? foreign_count(b, told->token) : 0;

        out->heard++;
        out->yes += told->yes;
        out->foreign_keys += told->foreign_key;
        out->blanks += told->blank;
        out->rival = out->rival || told->rival;
        out->pending = out->pending || told->promise_us > b->version.time_us;
        same += is_as_new(b, told);
        if (alike > out->alike)
            out->foreign = told;
        RAISE(out->alike, alike);
        RAISE(out->most.fence, told->fence);
        RAISE(out->most.adopted, told->adopted);
        RAISE(out->most.grants, told->grants);
        RAISE(out->most.skips, told->skips);
        RAISE(out->most.skip_ms, told->skip_ms);
        RAISE(out->most.held_back_ms, told->held_back_ms);
        note_queue(b, told, out);
    }
    out->chosen = same >= b->panel->needed;
    find_lease(b, out);
}
