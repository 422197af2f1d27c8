/* round.c - begins a round: sets up its Paxos message, and marks the members that must get it.
 * Also ends a request that has failed. */
#include "base/clock.h"
#include "store/quorum/internal.h"

uint64_t round_max_clock_us(const struct ballot *b, int64_t now_ms) {
    return (uint64_t)(b->clock_us + now_ms * 1000);
}

void round_send_to(struct ballot *b, unsigned member, enum peer_action action, int64_t now_ms) {
    b->peers[member].state = PEER_PENDING;
    b->peers[member].action = action;
    b->asked_ms = now_ms;
    if (!b->membership->members[member].unanswered_ms)
        b->membership->members[member].unanswered_ms = now_ms;
}

void round_begin(struct ballot *b, enum call_kind kind, int64_t now_ms) {
    const struct request *request = &b->request;
    struct call *call = &b->call;
    bool accepts = kind == CALL_ACCEPT;

    call->kind = kind;
    call->token =
        (accepts ? *b->holder : kind == CALL_READ && call->skips) ? b->holder : request->token;
    call->id = request->id;
    call->ticket = kind == CALL_PREPARE && request->waits && request->id ? b->acquire.ticket : 0;
    /* Keep the register at least as long as another member may still have the old lease. Otherwise
     * the record that the grant has ended could expire first. */
    call->keep_ms = accepts ? call->ttl_ms : 0;
    if (accepts && *b->target.id && b->target_ends_ms > now_ms + call->ttl_ms)
        call->keep_ms = b->target_ends_ms - now_ms;
    if (accepts)
        call->keep_ms += value_due_in_ms(&call->value, clocks_time_ms(b, now_ms));
    if (!accepts)
        call->ttl_ms = request->ttl_ms;
    b->acquire.queued = b->acquire.queued || call->ticket;
    b->phase = PHASE_CALLING;
    b->round++;
    b->round_ms = now_ms;
    b->resume_ms = 0;
    b->timed = false;
    b->skip_ms = 0;
    *b->behind = '\0';
    b->version = (struct version){0};
    b->newest.grant = (struct grant){0};
    *b->newest.fields = '\0';
    for (unsigned i = 0; i < b->membership->count; i++) {
        /* Send no accept to a member whose register is unreadable. A later version of vlock may
         * have written it. */
        if (accepts && b->peers[i].state == PEER_FAULTY && b->peers[i].damaged)
            continue;
        b->peers[i].failed = false;
        round_send_to(b, i, PEER_DO_CALL, now_ms);
    }
}

void round_begin_read(struct ballot *b, int64_t now_ms) {
    b->call.leaves = false;
    round_begin(b, CALL_READ, now_ms);
}

/* Returns how far ahead of the members' clocks a renewal sets the time in its ballot number, so
 * that its ballot is higher than those of competing clients.
 *
 * The head start doubles with each refusal. A renewal's ballot time must be ahead of the members'
 * clocks because other ballots may be in flight, and because a client that is closer to the member
 * with the highest clock reads a later time from it than we do. */
static int64_t head_start_ms(const struct ballot *b) {
    return 2 * clock_earlier(b->trip_ms << (b->tries < 10 ? b->tries : 10), PATIENCE_MS);
}

/* The ballot number is derived from the clock. So a member that was replaced, and kept down for a
 * while, only sees ballots that are higher than the promises it has forgotten. */
void round_begin_prepare(struct ballot *b, enum condition condition, int64_t now_ms) {
    uint64_t clock_us = round_max_clock_us(b, now_ms);

    b->leads = false;
    b->call.guesses = !b->clock_us;
    if (b->call.guesses)
        clock_us = (uint64_t)(b->env.wall_us + (now_ms - b->env.now_ms) * 1000);
    if (b->call.urgent && !b->call.guesses)
        clock_us += 1000 * (uint64_t)head_start_ms(b);
    b->call.version = (struct version){clock_us > b->highest_us ? clock_us : b->highest_us + 1,
                                       b->env.random % VERSION_CLIENTS, 0};
    if (!b->call.guesses)
        b->highest_us = b->call.version.time_us;
    b->call.condition = condition;
    b->call.leaves = b->request.kind == REQ_WITHDRAW;
    round_begin(b, CALL_PREPARE, now_ms);
}

void round_begin_accept(struct ballot *b, bool changes, int64_t now_ms) {
    bool acquires = b->request.kind == REQ_ACQUIRE;

    b->call.version.step++;
    b->call.guesses = false;
    b->call.leaves = b->request.id && (changes || !acquires);
    b->leads = *b->call.value.grant.id;
    b->wrote = b->wrote || changes;
    if (b->highest_us < b->call.version.time_us)
        b->highest_us = b->call.version.time_us;
    if (acquires && changes) {
        b->acquire.open = true;
        b->acquire.sent = b->call.version;
    }
    round_begin(b, CALL_ACCEPT, now_ms);
}

void round_fail_request(struct ballot *b, enum failure_reason failure, unsigned counted) {
    bool open = b->acquire.open && b->request.kind == REQ_ACQUIRE;

    b->failure = failure;
    b->counted = counted;
    b->outcome = b->unsure || b->wrote || open || (b->phase == PHASE_FORWARDING && counted)
                     ? UNSURE
                     : FAILED;
    b->phase = PHASE_ANSWERED;
}
