/* forward.c - forwards a request to the single-server scripts of the members: for a foreign grant,
 * a listing, or the waiters of a peek. */
#include <string.h>

#include "store/quorum/internal.h"

enum { LEFTOVER_MS = 100 }; /* once a majority agrees, wait this long for the other members */

/* Returns the member that knows the most recent waiter, or NULL if nobody waits. All members have
 * the same queue, except for waiters that they have missed. */
static struct peer *find_member_with_newest_waiter(struct ballot *b) {
    struct peer *best = NULL;

    for (struct peer *peer = b->peers; peer < b->peers + b->membership->count; peer++)
        if (peer->state == PEER_REPLIED && peer->reply.ticket &&
            (!best || peer->reply.ticket > best->reply.ticket ||
             (peer->reply.ticket == best->reply.ticket && peer->reply.queued > best->reply.queued)))
            best = peer;
    return best;
}

/* Returns true if the member has the grant that the request names, and that grant bypassed the
 * quorum protocol. Members may have that grant under different fences. So if one has the fence that
 * a break names, each member is sent the break with its own fence. */
static bool has_requested_grant(const struct ballot *b, const struct peer *peer) {
    return peer->state == PEER_REPLIED && peer->reply.foreign_key &&
           strcmp(peer->reply.token, b->token) == 0 &&
           (b->request.kind != REQ_BREAK || !b->request.fence ||
            peer->reply.fence == b->request.fence);
}

/* Returns true if the request is to be forwarded to this member. A listing continues with the
 * members that have replied to its last batch. The others count as failed, so they are retried
 * if a majority needs them. Other requests go to the members that have not replied yet. If
 * some member has the requested grant (`fenced`), they also go to all members with its token. */
static bool should_forward_to(const struct ballot *b, const struct peer *peer, bool fenced) {
    if (b->request.kind == REQ_LIST)
        return !b->request.listing->next || peer->state == PEER_REPLIED;
    return peer->state != PEER_REPLIED ||
           (fenced && peer->reply.foreign_key && strcmp(peer->reply.token, b->token) == 0);
}

bool forward_begin(struct ballot *b, int64_t now_ms) {
    const struct peer *queue =
        store_is_peek(b->request.kind) ? find_member_with_newest_waiter(b) : NULL;
    bool fenced = false;

    if (store_is_peek(b->request.kind) && !queue)
        return false;
    for (const struct peer *peer = b->peers; peer < b->peers + b->membership->count; peer++)
        fenced = fenced || has_requested_grant(b, peer);
    b->phase = PHASE_FORWARDING;
    b->round_ms = now_ms;
    b->resume_ms = 0;
    for (unsigned i = 0; i < b->membership->count; i++) {
        struct peer *peer = &b->peers[i];

        if (peer->state != PEER_REPLIED || b->request.kind == REQ_LIST)
            peer->reply = (struct member_reply){.fence = b->request.fence, .place = -1};
        peer->reply.yes = peer->failed = false;
        if (queue ? peer == queue : should_forward_to(b, peer, fenced)) {
            round_send_to(b, i, PEER_DO_FORWARD, now_ms);
        } else if (queue || b->request.kind == REQ_LIST) {
            peer->failed = !queue;
            peer->state = queue ? PEER_IDLE : PEER_UNREACHABLE;
            peer->action = PEER_DO_DROP;
        }
    }
    return true;
}

void forward_on_answer(struct ballot *b, unsigned member, const struct store_event *event) {
    const struct answer *answer = &event->answer;
    struct member_reply *reply = &b->peers[member].reply;
    bool yes = event->outcome == DONE;

    /* A member that has refused the forwarded request reports the current holder, but not whether
     * that holder used the quorum protocol. In that case `foreign_key` stays true only if it was
     * true in the member's previous reply. */
    *reply = (struct member_reply){.yes = yes,
                                   .foreign_key = answer->holding && (yes || reply->foreign_key),
                                   .fenced = answer->grant.fenced,
                                   .place = -1,
                                   .left_ms = answer->ttl_ms,
                                   .fence = answer->fence};
    stpcpy(reply->token, answer->holder);
    if (store_is_peek(b->request.kind))
        b->answer.queue.waiting = answer->queue.waiting;
}

static void finish_request(struct ballot *b, enum outcome outcome,
                           const struct round_summary *summary) {
    const struct member_reply *like = outcome == DONE ? NULL : summary->foreign;

    for (const struct peer *peer = b->peers; peer < b->peers + b->membership->count; peer++)
        if (outcome == DONE && peer->state == PEER_REPLIED && peer->reply.yes &&
            peer->reply.foreign_key)
            like = &peer->reply;
    if (like)
        answer_from_foreign_key(b, summary, like);
    else
        answer_from_newest(b, summary);
    b->outcome = outcome;
    b->phase = PHASE_ANSWERED;
}

/* Waits for the member that was asked for its waiters. If it fails, reads again to pick another. */
static void await_waiter_list(struct ballot *b, const struct round_summary *summary,
                              int64_t now_ms) {
    if (summary->replied)
        b->phase = PHASE_ANSWERED;
    else if (b->tries == b->membership->count && !summary->open)
        round_fail_request(b, FAIL_MEMBER_ERROR, 0);
    else if (b->tries < b->membership->count &&
             !timing_awaits_pending_members(b, PATIENCE_MS, now_ms) && ++b->tries)
        round_begin_read(b, now_ms);
}

/* Finishes a forwarded request once a majority has replied. That is enough for a listing, because
 * any majority includes every lock that a majority has stored. It is enough for a release or a
 * break, because the token then no longer has a majority. */
void forward_move(struct ballot *b, int64_t now_ms) {
    enum request_kind kind = b->request.kind;
    unsigned needed = b->membership->needed;
    struct round_summary summary;

    summarize_round(b, &summary);
    if (store_is_peek(kind)) {
        await_waiter_list(b, &summary, now_ms);
    } else if (summary.replied < needed) {
        timing_on_no_majority(b, &summary, now_ms);
    } else if (summary.yes >= needed) {
        if (!timing_awaits_pending_members(b, kind == REQ_LIST ? PATIENCE_MS : LEFTOVER_MS, now_ms))
            finish_request(b, DONE, &summary);
    } else if (!timing_awaits_pending_members(b, PATIENCE_MS, now_ms)) {
        if (summary.replied - summary.yes >= needed && !(store_is_break(kind) && summary.yes))
            finish_request(b, LOST, &summary);
        else if (kind == REQ_RELEASE || store_is_break(kind))
            finish_request(b, DONE, &summary);
        else if (!summary.open)
            round_fail_request(b, FAIL_FEW_VOTES, summary.yes);
    }
}
