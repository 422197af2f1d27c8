/* simulation_test.c - the decisions of a quorum against model members, under a clock of its own.
 *
 * Clients acquire, wait, renew, release, stall and crash. Storms alternate with calms. In a storm,
 * messages are lost, late, doubled and out of order, each client is cut off from members of its
 * own, and any members are dead. In a calm, a minority is dead or frozen. Every clock drifts by up
 * to 0.4 %, and those of the members are up to 5 s apart.
 *
 * A step is one event: a message, a timer or a change of the weather. A seed gives the same run
 * each time. `simulation_test SEED` runs that one alone. */
#include <string.h>

#include "base/clock.h"
#include "check.h"
#include "lock/lease.h"
#include "store/quorum/ballot.h"

enum {
    CLIENTS = 4,
    TTL_MS = 600,
    REPLY_MS = 200,
    STORM_MS = 4000,
    CALM_MS = 5000,
    SETTLE_MS = 3500, /* of a calm: by then the messages and the grants of the storm are gone */
    EVENTS = 8192,
    MARKS = 1 << 16,
    QUEUE = 64,
    SEED_STEPS = 50000
};

enum flaw { SOUND, SMALL_MAJORITY, FENCE_NOT_WRITTEN, OUTRANKS_ALL };

enum happening { REQUEST, REPLY, SILENCE, BELL, WAKE, WEATHER };

struct event {
    int64_t at_us;
    enum happening what;
    unsigned client, member, serial;
    enum request_kind kind;
    enum outcome outcome;
    bool waits, outranks;
    int place;
    unsigned token; /* 0: none */
    uint64_t id, fence;
    int64_t ttl_ms;
};

struct member {
    double rate;
    int64_t ahead_us, ends_us;
    bool dead, frozen;
    unsigned token, waiting;
    uint64_t id, fence, adopted;
    struct event queue[QUEUE];
};

enum stage { RESTING, ASKING, WAITING, HOLDING, RENEWING, ENDING };

struct client {
    double rate;
    enum stage stage;
    struct panel panel;
    struct ballot ballot;
    struct seat seats[ADDRESS_MEMBERS];
    struct {
        unsigned serial;
        bool cut, listens, rung;
        int64_t asked_ms;
    } links[ADDRESS_MEMBERS];
    unsigned token, wake_serial;
    char token_text[16], id[REQUEST_ID_BYTES + 1];
    bool waits;
    int64_t due_ms, until_ms; /* its next move; the end of its wait, or of its work */
    int64_t stalled_us, granted_us;
    struct lease lease; /* ends_ms 0: it does not count on the lock */
};

struct totals {
    unsigned long steps, grants, overlaps, stale_fences, calms, idle_calms, calm_losses, mended;
    unsigned long replaced, robbed; /* grants; those of a client that holds the lock */
};

static struct world {
    uint64_t random, fence;
    enum flaw flaw;
    unsigned count, event_count, serials, calm_grants;
    int64_t now_us, calm_us; /* since when it is calm; 0: a storm */
    struct totals *totals;
    struct member members[ADDRESS_MEMBERS];
    struct client clients[CLIENTS];
    struct event events[EVENTS + 1];
    uint64_t marks[MARKS];
} w;

/* ---- chance and time ---- */

static unsigned below(unsigned bound) {
    w.random = w.random * 6364136223846793005U + 1442695040888963407U;
    return (unsigned)(w.random >> 33) % bound;
}

static bool in_storm(unsigned percent) {
    return !w.calm_us && below(100) < percent;
}

static bool is_settled(int64_t at_us) {
    return w.calm_us && at_us > w.calm_us + SETTLE_MS * 1000;
}

static int64_t clock_of(const struct client *c) {
    return (int64_t)((double)w.now_us * c->rate / 1000);
}

static int64_t true_us(const struct client *c, int64_t ms) {
    return (int64_t)((double)ms * 1000 / c->rate) + 2;
}

static void post(struct event event, int64_t at_us) {
    unsigned at = ++w.event_count;

    if (at > EVENTS)
        abort();
    event.at_us = at_us > w.now_us ? at_us : w.now_us;
    for (; at > 1 && w.events[at / 2].at_us > event.at_us; at /= 2)
        w.events[at] = w.events[at / 2];
    w.events[at] = event;
}

static struct event take_event(void) {
    struct event first = w.events[1], last = w.events[w.event_count--];
    unsigned at = 1;

    for (unsigned next = 2; next <= w.event_count; at = next, next *= 2) {
        next += next < w.event_count && w.events[next + 1].at_us < w.events[next].at_us;
        if (w.events[next].at_us >= last.at_us)
            break;
        w.events[at] = w.events[next];
    }
    w.events[at] = last;
    return first;
}

static void transmit(struct event event) {
    if (w.clients[event.client].links[event.member].cut || in_storm(2))
        return;
    post(event, w.now_us + 50 + below(in_storm(4) ? 1500000 : in_storm(10) ? 30000 : 1000));
    if (event.what == REQUEST && in_storm(1))
        post(event, w.now_us + below(1500000));
}

/* ---- a member: what the scripts do ---- */

static void hold_for(struct member *m, int64_t ttl_ms) {
    int64_t ends_us = w.now_us + (int64_t)((double)ttl_ms * 1000 / m->rate);

    m->ends_us = ends_us > m->ends_us ? ends_us : m->ends_us;
}

static void grant(struct member *m, const struct event *to) {
    uint64_t clock_us = (uint64_t)((double)w.now_us * m->rate) + (uint64_t)m->ahead_us;

    m->fence = clock_us > m->fence ? clock_us : m->fence + 1;
    m->token = to->token;
    m->id = to->id;
    hold_for(m, to->ttl_ms);
}

static int place_of(const struct member *m, uint64_t id) {
    for (unsigned i = 0; i < m->waiting; i++)
        if (m->queue[i].id == id)
            return (int)i;
    return -1;
}

static void leave_queue(struct member *m, int place) {
    if (place >= 0)
        memmove(m->queue + place, m->queue + place + 1,
                (--m->waiting - (unsigned)place) * sizeof *m->queue);
}

/* Frees the lock, and hands it off to the first waiter that lives. */
static void let_go(struct member *m) {
    m->token = 0;
    m->ends_us = 0;
    while (m->waiting && !m->token) {
        struct event first = m->queue[0];

        leave_queue(m, 0);
        if (w.clients[first.client].token != first.token)
            continue;
        grant(m, &first);
        first.what = BELL;
        transmit(first);
    }
}

static enum outcome acquire_at(struct member *m, struct event *e) {
    if (!m->token)
        grant(m, e);
    if (m->id == e->id) {
        hold_for(m, e->ttl_ms);
        return DONE;
    }
    if (e->waits && place_of(m, e->id) < 0 && m->waiting < QUEUE)
        m->queue[m->waiting++] = *e;
    e->place = place_of(m, e->id);
    return HELD;
}

static uint64_t number_of(const char *id) {
    return strtoull(id + REQUEST_ID_BYTES / 2, NULL, 16);
}

static bool is_counted_on(const struct member *m) {
    for (const struct client *c = w.clients; c < w.clients + CLIENTS; c++)
        if (clock_of(c) < c->lease.ends_ms && number_of(c->seats[m - w.members].id) == m->id)
            return true;
    return false;
}

static enum outcome adopt_at(struct member *m, struct event *e) {
    if (m->token && m->id != e->id) {
        if (!e->outranks || m->adopted != m->fence ||
            (m->fence >= e->fence && w.flaw != OUTRANKS_ALL))
            return HELD;
        w.totals->replaced++;
        w.totals->robbed += is_counted_on(m);
        m->ends_us = 0;
    }
    w.totals->mended += !m->token;
    m->token = e->token;
    m->id = e->id;
    hold_for(m, e->ttl_ms);
    if (e->fence < m->fence)
        e->fence = m->fence;
    if (w.flaw != FENCE_NOT_WRITTEN)
        m->fence = e->fence;
    m->adopted = m->fence;
    return DONE;
}

static enum outcome run_at(struct member *m, struct event *e) {
    uint64_t *mark = &w.marks[(e->id * 0x9e3779b97f4a7c15U >> 32) % MARKS];
    bool ours = m->token == e->token && m->id == e->id;

    if (e->kind == ASK_ACQUIRE || e->kind == ASK_ADOPT)
        return *mark == e->id ? SPENT : e->kind == ASK_ADOPT ? adopt_at(m, e) : acquire_at(m, e);
    if (e->kind == ASK_WITHDRAW) {
        *mark = e->id;
        leave_queue(m, place_of(m, e->id));
    }
    if (ours && e->kind == ASK_RENEW)
        hold_for(m, e->ttl_ms);
    else if (ours)
        let_go(m);
    return ours || e->kind == ASK_WITHDRAW ? DONE : LOST;
}

static void serve(struct event e) {
    struct member *m = &w.members[e.member];

    if (m->frozen)
        return;
    if (m->token && w.now_us >= m->ends_us)
        let_go(m);
    e.place = -1;
    e.outcome = m->dead ? UNSURE : run_at(m, &e);
    if (e.kind != ASK_ADOPT || e.outcome != DONE)
        e.fence = m->fence;
    e.what = REPLY;
    e.token = m->token;
    e.ttl_ms = m->token ? (int64_t)((double)(m->ends_us - w.now_us) * m->rate / 1000) : 0;
    transmit(e);
}

/* ---- a client's stores ---- */

static void carry_out(struct client *c, unsigned member) {
    struct event e = {.client = (unsigned)(c - w.clients), .member = member, .token = c->token};
    enum order order = c->seats[member].order;
    struct request request;
    int64_t now_ms = clock_of(c), until_ms = ballot_request(&c->ballot, member, &request, now_ms);

    c->seats[member].order = ORDER_NONE;
    e.serial = c->links[member].serial = ++w.serials;
    c->links[member].listens = order == ORDER_LISTEN && request.waits;
    if (c->links[member].listens) { /* it looks when the lease has ended, if no bell comes */
        e.what = BELL;
        post(e,
             w.now_us + (c->links[member].rung ? 0 : c->seats[member].answer.ttl_ms * 1000 + 2000));
    }
    if (order != ORDER_BEGIN)
        return;
    c->links[member].asked_ms = now_ms;
    c->links[member].rung = false;
    e.what = SILENCE;
    e.outcome = w.members[member].dead ? FAILED : UNSURE;
    post(e, e.outcome == FAILED ? w.now_us + 100
                                : true_us(c, clock_earlier(until_ms, now_ms + REPLY_MS)));
    e.what = REQUEST;
    e.kind = request.kind;
    e.id = number_of(request.id);
    e.ttl_ms = request.ttl_ms;
    e.fence = request.fence;
    e.waits = request.waits;
    e.outranks = request.outranks;
    if (e.outcome != FAILED)
        transmit(e);
}

static void hear(struct client *c, const struct event *e) {
    static struct store_event told = {.why = {.status = EXIT_UNREACHABLE, .cause = CAUSE_AWAY}};

    if (e->what == BELL && e->id) /* from the member */
        c->links[e->member].rung = true;
    if (e->what == BELL && e->id ? !c->links[e->member].listens
                                 : e->serial != c->links[e->member].serial)
        return;
    c->links[e->member].serial = 0;
    c->links[e->member].listens = false;
    told.news = e->what == BELL ? STORE_NOTIFIED : STORE_ANSWERED;
    told.outcome = e->outcome;
    told.answer.asked_ms = c->links[e->member].asked_ms;
    told.answer.ttl_ms = e->ttl_ms;
    told.answer.fence = e->fence;
    told.answer.place = e->place;
    told.answer.server = e->member + 1;
    snprintf(told.answer.holder, sizeof told.answer.holder, "%.0u", e->token);
    ballot_hear(&c->ballot, e->member, &told, clock_of(c));
}

/* ---- a client ---- */

static void ask(struct client *c, enum request_kind kind, enum stage stage, int64_t deadline_ms) {
    const struct request request = {.kind = kind,
                                    .token = c->token_text,
                                    .id = c->id,
                                    .ttl_ms = TTL_MS,
                                    .waits = c->waits && kind == ASK_ACQUIRE,
                                    .will_wait = c->until_ms != 0,
                                    .patient = c->waits};

    c->stage = stage;
    c->due_ms = CLOCK_NEVER;
    if (stage == WAITING || stage == HOLDING)
        ballot_listen(&c->ballot, &request, clock_of(c));
    else
        ballot_begin(&c->ballot, &request, deadline_ms, clock_of(c));
}

/* A new process, or the old one with its next lock. */
static void rest(struct client *c, bool crashes) {
    if (crashes || below(2)) {
        c->panel = (struct panel){.count = w.count, .needed = w.count / 2 + 1};
        c->panel.needed -= w.flaw == SMALL_MAJORITY;
        ballot_init(&c->ballot, &c->panel, c->seats, "job");
        for (unsigned i = 0; i < w.count; i++)
            c->links[i].serial = c->links[i].listens = false;
        c->token = ++w.serials;
        snprintf(c->token_text, sizeof c->token_text, "%u", c->token);
    }
    c->lease.ends_ms = 0;
    c->stage = RESTING;
    c->due_ms = clock_of(c) + below(below(2) ? 2 : 150);
}

/* Judges a lease as its client counts on it. */
static void hold(struct client *c, bool is_new) {
    const struct answer *answer = &c->ballot.answer;

    lease_given(&c->lease, TTL_MS, answer->asked_ms, answer->ttl_ms, false);
    for (const struct client *other = w.clients; other < w.clients + CLIENTS; other++)
        w.totals->overlaps +=
            other != c && clock_of(other) < other->lease.ends_ms && clock_of(c) < c->lease.ends_ms;
    if (is_new && clock_of(c) < c->lease.ends_ms) {
        w.totals->grants++;
        w.totals->stale_fences += answer->fence <= w.fence;
        w.fence = answer->fence;
        w.calm_grants += is_settled(w.now_us);
    }
    if (is_new) {
        c->granted_us = w.now_us;
        c->until_ms = clock_of(c) + below(below(20) ? 20 : 2 * TTL_MS);
    }
    ask(c, ASK_RENEW, HOLDING, 0);
    c->due_ms = clock_earlier(c->until_ms, c->lease.renew_at_ms);
}

static void release(struct client *c) {
    c->lease.ends_ms = 0;
    ask(c, ASK_RELEASE, ENDING, clock_of(c) + REPLY_MS);
}

static void answered(struct client *c) {
    enum outcome outcome = c->ballot.outcome;

    if (c->stage == ENDING) {
        rest(c, false);
    } else if (outcome == DONE) {
        hold(c, c->stage == ASKING);
    } else if (c->stage == RENEWING) {
        w.totals->calm_losses += is_settled(c->granted_us);
        release(c);
    } else if (outcome == HELD && c->waits) {
        ask(c, ASK_ACQUIRE, WAITING, 0);
        c->due_ms = c->until_ms;
    } else if (outcome == HELD && clock_of(c) < c->until_ms) {
        c->waits = true;
        ask(c, ASK_ACQUIRE, ASKING, c->until_ms + 15);
    } else {
        ask(c, ASK_WITHDRAW, ENDING, clock_of(c) + 25);
    }
}

static void move(struct client *c) {
    int64_t now_ms = clock_of(c);

    if (c->stage == RESTING) {
        snprintf(c->id, sizeof c->id, "%016x%016x", below(1U << 30), below(1U << 30));
        c->waits = false;
        c->until_ms = below(4) ? now_ms + below(3000) : 0;
        ask(c, ASK_ACQUIRE, ASKING, c->until_ms ? c->until_ms + 15 : CLOCK_NEVER);
    } else if (c->stage == WAITING) {
        ask(c, now_ms < c->until_ms ? ASK_ACQUIRE : ASK_WITHDRAW,
            now_ms < c->until_ms ? ASKING : ENDING,
            now_ms < c->until_ms ? c->until_ms + 15 : now_ms + 25);
    } else if (now_ms < c->until_ms) {
        ask(c, ASK_RENEW, RENEWING, now_ms + TTL_MS / 2);
    } else {
        release(c);
    }
}

static void carry_out_all(struct client *c) {
    for (unsigned i = 0; i < w.count; i++)
        if (c->seats[i].order != ORDER_NONE)
            carry_out(c, i);
}

static void act(struct client *c) {
    struct event wake = {.what = WAKE, .client = (unsigned)(c - w.clients)};
    int64_t wake_ms;

    for (;;) {
        enum ballot_news news = ballot_step(&c->ballot, clock_of(c));

        carry_out_all(c);
        if (news == BALLOT_ANSWERED)
            answered(c);
        else if (news == BALLOT_NOTIFIED || clock_of(c) >= c->due_ms)
            move(c);
        else
            break;
        carry_out_all(c);
    }
    if (!w.calm_us && !below(1000))
        rest(c, true);
    if (!w.calm_us && !below(300))
        c->stalled_us = w.now_us + below(2 * TTL_MS * 1000);
    wake_ms = clock_earlier(c->due_ms, c->ballot.wake_ms);
    wake.serial = c->wake_serial = ++w.serials;
    if (wake_ms != CLOCK_NEVER)
        post(wake, true_us(c, wake_ms) < w.now_us + 50000 ? true_us(c, wake_ms) : w.now_us + 50000);
}

/* ---- the world ---- */

static void change_weather(void) {
    static int64_t storm_ends_us;
    unsigned down = below(w.count / 2 + 1), first = below(w.count);

    if (w.calm_us) {
        w.totals->calms += w.calm_us > 1;
        w.totals->idle_calms += w.calm_us > 1 && !w.calm_grants;
        storm_ends_us = w.now_us + STORM_MS * 1000;
    }
    w.calm_us = w.now_us >= storm_ends_us ? w.now_us : 0;
    w.calm_grants = 0;
    for (unsigned i = 0; i < w.count; i++) {
        bool fails = w.calm_us ? (i + first) % w.count < down : below(8) == 0;

        w.members[i].dead = fails && below(2);
        w.members[i].frozen = fails && !w.members[i].dead;
        for (struct client *c = w.clients; c < w.clients + CLIENTS; c++)
            c->links[i].cut = in_storm(20);
    }
    post((struct event){.what = WEATHER}, w.now_us + (w.calm_us ? CALM_MS : below(800)) * 1000);
}

static double drift(void) {
    return 1 + ((int)below(801) - 400) / 1e5;
}

static void simulate(unsigned seed, enum flaw flaw, struct totals *totals) {
    memset(&w, 0, sizeof w);
    w.random = seed;
    w.flaw = flaw;
    w.totals = totals;
    w.count = 3 + 2 * (seed % 3);
    w.now_us = 1000000;
    w.calm_us = 1;
    for (struct member *m = w.members; m < w.members + w.count; m++)
        *m = (struct member){.rate = drift(), .ahead_us = below(5000000)};
    for (struct client *c = w.clients; c < w.clients + CLIENTS; c++) {
        c->rate = drift();
        rest(c, true);
        act(c);
    }
    change_weather();
    for (unsigned steps = 0; steps < SEED_STEPS;) {
        struct event e = take_event();
        struct client *c = &w.clients[e.client];

        w.now_us = e.at_us;
        if (e.what == WEATHER) {
            change_weather();
        } else if (e.what == REQUEST) {
            serve(e);
        } else if (e.what == WAKE ? e.serial != c->wake_serial
                                  : e.what == SILENCE && e.serial != c->links[e.member].serial) {
            continue; /* a timer that was cancelled */
        } else if (w.now_us < c->stalled_us) {
            post(e, c->stalled_us + below(100));
            continue;
        } else {
            if (e.what != WAKE)
                hear(c, &e);
            act(c);
        }
        steps++;
        totals->steps++;
    }
}

static unsigned long faults_in(const struct totals *t) {
    return t->overlaps + t->stale_fences + t->idle_calms + t->calm_losses + t->robbed;
}

static struct totals run_seeds(unsigned first, unsigned count, enum flaw flaw) {
    struct totals t = {0};

    for (unsigned seed = first; seed < first + count; seed++) {
        unsigned long faults = faults_in(&t);

        simulate(seed, flaw, &t);
        if (flaw == SOUND && faults_in(&t) > faults)
            printf("# seed %u fails\n", seed);
    }
    printf("# %lu steps, %lu grants, %lu calms: %lu overlaps, %lu fences that did not grow\n",
           t.steps, t.grants, t.calms, t.overlaps, t.stale_fences);
    return t;
}

int main(int argc, char **argv) {
    struct totals t = argc > 1 ? run_seeds((unsigned)strtoul(argv[1], NULL, 10), 1, SOUND)
                               : run_seeds(1, rounds(21, 600), SOUND);

    check(t.grants > 0 && t.overlaps == 0, "two clients never hold the lock together");
    check(t.stale_fences == 0, "each grant has a greater fence than the one before");
    check(t.calms > 0 && t.idle_calms == 0, "a client gets the lock while a majority lives");
    check(t.calm_losses == 0, "no holder loses its lock while a majority lives");
    check(t.mended > 0, "members that lack the lock adopt it");
    check(t.replaced > 0 && t.robbed == 0, "a holder replaces leftovers, and no holder's grant");
    check(run_seeds(1, 3, OUTRANKS_ALL).robbed > 0,
          "if it replaces grants under any fence, it robs a later holder");
    check(run_seeds(1, 3, SMALL_MAJORITY).overlaps > 0,
          "with a majority that is one too small, two clients hold the lock");
    check(run_seeds(1, 3, FENCE_NOT_WRITTEN).stale_fences > 0,
          "if the members do not keep the fence that is written back, it does not always grow");
    return check_done();
}
