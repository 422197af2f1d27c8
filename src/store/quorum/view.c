/* view.c - takes the answers of a round together. Exclusion rests on find_lease(). */
#include <string.h>

#include "store/quorum/internal.h"

bool view_runs(const struct member_reply *reply, const struct grant *grant) {
    return reply->left_ms && !reply->foreign_key &&
           (reply->copy ? reply->fence == grant->fence : grant_equals(&reply->grant, grant));
}

int64_t view_lease_ms(const struct member_reply *reply, const struct grant *grant) {
    if (reply->copy || !grant_equals(&reply->grant, grant) || reply->grant.lease != grant->lease)
        return -1;
    return view_runs(reply, grant) ? reply->left_ms : reply->expired ? 0 : -1;
}

/* Once a majority has promised, a write may follow. Then only these members count: the others may
 * still accept a renewal. */
static bool is_bound(const struct ballot *b, const struct view *view,
                     const struct member_reply *reply) {
    return reply->yes || view->yes < b->membership->needed;
}

/* Returns true if a majority has had the newest lease, and has at most `most_ms` of it left. */
static bool ends_within(const struct ballot *b, const struct view *view, int64_t most_ms) {
    unsigned count = 0;

    for (const struct peer *peer = view_next(b, NULL); peer; peer = view_next(b, peer)) {
        int64_t left_ms = view_lease_ms(&peer->reply, &b->newest.grant);

        count += is_bound(b, view, &peer->reply) && left_ms >= 0 && left_ms <= most_ms;
    }
    return count >= b->membership->needed;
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

    for (const struct peer *peer = view_next(b, NULL); peer; peer = view_next(b, peer)) {
        const struct member_reply *reply = &peer->reply;

        without += !view_runs(reply, grant) && is_bound(b, view, reply);
        if (view_runs(reply, grant) && (reply->copy || reply->grant.lease == grant->lease) &&
            reply->left_ms > view->left_ms) {
            view->left_ms = reply->left_ms;
            view->holder = reply;
        }
    }
    for (const struct peer *peer = view_next(b, NULL); peer; peer = view_next(b, peer)) {
        int64_t left_ms = view_lease_ms(&peer->reply, grant);

        if (left_ms >= 0 && left_ms < view->left_ms && ends_within(b, view, left_ms))
            view->left_ms = left_ms;
    }
    if (without >= b->membership->needed && foreign_loss(b, grant))
        view->left_ms = 0;
}

static void note_queue(const struct ballot *b, const struct member_reply *reply,
                       struct view *view) {
    unsigned same = 0;

    RAISE(view->most.ticket, reply->ticket);
    RAISE(view->most.turn_ms, reply->turn_ms);
    RAISE(view->most.place, reply->place);
    RAISE(view->most.queued, reply->queued);
    view->behind += reply->first != 0;
    for (const struct peer *peer = view_next(b, NULL); peer && reply->first;
         peer = view_next(b, peer))
        same += peer->reply.first == reply->first;
    RAISE(view->behind_one, same);
}

/* Returns true if the member has a value of the newest ballot, and one that tells the request the
 * same: it has the same grant, or is past the target, too. */
static bool is_as_new(const struct ballot *b, const struct member_reply *reply) {
    return reply->version.time_us == b->version.time_us &&
           reply->version.client == b->version.client &&
           (grant_equals(&reply->grant, &b->newest.grant) ||
            (*b->target.id && reply->grant.fence > b->target.fence));
}

void view_take(const struct ballot *b, struct view *out) {
    unsigned same = 0;

    *out = (struct view){.most.place = -1};
    for (unsigned i = 0; i < b->membership->count; i++)
        out->open += b->peers[i].state == PEER_PENDING;
    for (const struct peer *peer = view_next(b, NULL); peer; peer = view_next(b, peer)) {
        const struct member_reply *reply = &peer->reply;
        unsigned alike = reply->foreign_key ? foreign_count(b, reply->token) : 0;

        out->replied++;
        out->yes += reply->yes;
        out->foreign_keys += reply->foreign_key;
        out->blanks += reply->blank;
        out->rival = out->rival || reply->rival;
        out->pending = out->pending || reply->promise_us > b->version.time_us;
        same += is_as_new(b, reply);
        if (alike > out->alike)
            out->foreign = reply;
        RAISE(out->alike, alike);
        RAISE(out->most.fence, reply->fence);
        RAISE(out->most.adopted, reply->adopted);
        RAISE(out->most.grants, reply->grants);
        RAISE(out->most.skips, reply->skips);
        RAISE(out->most.skip_ms, reply->skip_ms);
        RAISE(out->most.held_back_ms, reply->held_back_ms);
        note_queue(b, reply, out);
    }
    out->chosen = same >= b->membership->needed;
    find_lease(b, out);
}
