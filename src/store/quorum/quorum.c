/* quorum.c - locks on a majority of 3, 5 or 7 independent stores.
 *
 * ballot.h has the scheme and makes the decisions. This file carries them out, through store.h
 * alone: each lock has a lock at every member. What can be lost at each instant:
 *
 * - A minority of the members is dead, frozen or cut off: nothing.
 *
 * - The process ends before a member has had its release or withdrawal: that member keeps a grant
 *   until it expires. Other clients pass it over as long as a majority is left.
 *
 * - A member restarts without its data, or its clock steps forward: its vote. If it had one of just
 *   q, another client can acquire the lock before the holder's next renewal mends that. */
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "conf/connect.h"
#include "store/quorum/ballot.h"

struct quorum {
    struct store store;
    const struct address *address;
    const struct connect_options *connect;
    struct panel panel;
    struct store *members[ADDRESS_MEMBERS];
    bool reported[ADDRESS_MEMBERS]; /* connect->event knows that the member fails */
    struct quorum_lock *locks;
    unsigned lock_count; /* those that are `freed` included */
    struct timers timers;
    bool releases;   /* a release is to be sent */
    int64_t away_ms; /* since when no majority answers; else 0 */
};

/* Where a member writes its part of a peek or a listing. It may do so after the request has ended,
 * so it gets no memory of the caller. */
struct sheet {
    struct listing listing;
    unsigned room;
    struct waiter waiters[];
};

struct quorum_lock {
    struct store_lock base;
    struct quorum_lock *next, *before;
    struct timer timer;
    bool freed;          /* by its owner: it stays until its releases and withdrawals have ended */
    bool no_memory;      /* for the request under way */
    struct error *fault; /* the most telling error of a member in this request, or NULL */
    struct store_lock *at[ADDRESS_MEMBERS];
    struct sheet *sheets[ADDRESS_MEMBERS];
    char *key;
    struct ballot ballot;
    struct seat seats[];
};

static struct quorum *quorum_of(const struct quorum_lock *lock) {
    return (struct quorum *)lock->base.store;
}

static void step_soon(struct quorum_lock *lock) {
    timers_set(&quorum_of(lock)->timers, &lock->timer, 0);
}

/* ---- errors ---- */

/* Names the members whose last request has failed, if `fault` is not about the only one. */
static void explain_few(const struct quorum *q, const char *verb, unsigned count,
                        const struct error *fault, struct error *why) {
    char names[ADDRESS_URL_BYTES] = "", *end = names; /* they fit into the quorum's URL */
    unsigned failed = 0;

    for (unsigned i = 0; i < q->panel.count; i++)
        if (!q->panel.voters[i].heard)
            end = stpcpy(stpcpy(end, failed++ ? " " : ""), q->address->members[i].shown);
    error_set(why, FAILED, EXIT_UNREACHABLE, "only %u of %u %s, %u are needed%s%s%s%s", count,
              q->panel.count, verb, q->panel.needed, fault ? ": " : "", fault ? fault->text : "",
              failed > 1 ? "; missing: " : "", failed > 1 ? names : "");
}

static void explain(const struct quorum_lock *lock, struct error *why) {
    const struct quorum *q = quorum_of(lock);
    const struct ballot *b = &lock->ballot;
    const struct error *fault = lock->fault;

    for (unsigned i = 0; !fault && i < q->panel.count; i++)
        if (*q->members[i]->last_error.text)
            fault = &q->members[i]->last_error;
    if (b->shortfall == SHORT_TWINS)
        error_because(why, CAUSE_TOPOLOGY,
                      error_set(why, FAILED, EXIT_CONFIG,
                                "%s and %s are the same server: a quorum needs independent ones",
                                q->address->members[q->panel.twins[0]].shown,
                                q->address->members[q->panel.twins[1]].shown));
    else if (b->shortfall == SHORT_REFUSED && fault)
        *why = *fault;
    else
        explain_few(q, b->shortfall == SHORT_OF_VOTES ? "confirm the lock" : "answer", b->counted,
                    fault, why);
}

/* A refusal tells more than a member that is away, and a wrong configuration most. */
static int gravity(const struct error *why) {
    return why->status == EXIT_CONFIG ? 2 : why->cause != CAUSE_AWAY;
}

static void note_fault(struct quorum_lock *lock, unsigned member, const struct error *why) {
    struct quorum *q = quorum_of(lock);

    if (q->connect->event && !q->reported[member])
        q->connect->event(q->connect->event_arg, why->text);
    q->reported[member] = true;
    if (lock->fault && gravity(lock->fault) >= gravity(why))
        return;
    if (!lock->fault)
        lock->fault = malloc(sizeof *lock->fault);
    if (lock->fault)
        *lock->fault = *why;
}

/* The `away` of each member. The quorum is away if no majority is left. */
static void note_away(void *arg, int64_t since_ms) {
    struct quorum *q = arg;
    const struct error *fault = NULL;
    unsigned answer = q->panel.count;

    for (unsigned i = 0; i < q->panel.count; i++)
        if (*q->members[i]->last_error.text && answer--)
            fault = &q->members[i]->last_error;
    if (!since_ms || answer >= q->panel.needed)
        return;
    explain_few(q, "answer", answer, fault, &q->store.last_error);
    if (!q->away_ms)
        q->away_ms = since_ms;
    connect_away(q->connect, q->away_ms);
}

static void note_back(struct quorum *q) {
    *q->store.last_error.text = '\0';
    if (q->away_ms)
        connect_away(q->connect, 0);
    q->away_ms = 0;
}

/* ---- peeks and listings ---- */

/* Gives each member a sheet for the request. Returns false without memory. */
static bool hand_out_sheets(struct quorum_lock *lock, const struct request *request) {
    unsigned room = request->waiters ? request->room : 0;

    for (unsigned i = 0; i < lock->ballot.panel->count; i++) {
        struct sheet **sheet = &lock->sheets[i];
        struct listing own;

        if (!*sheet || (*sheet)->room < room) {
            free(*sheet);
            *sheet = calloc(1, sizeof **sheet + room * sizeof(struct waiter));
            if (!*sheet)
                return false;
            (*sheet)->room = room;
        }
        if (request->kind != ASK_LIST)
            continue;
        own = request->listing->next ? (*sheet)->listing : (struct listing){0};
        own.begins = request->listing->begins;
        own.strings = request->listing->strings;
        own.most = request->listing->most;
        own.found = request->listing->found;
        own.arg = request->listing->arg;
        (*sheet)->listing = own;
    }
    return true;
}

/* A member that was too slow must not go on calling `found`. */
static void finish_listing(struct quorum_lock *lock) {
    struct listing *listing = lock->ballot.request.listing;

    listing->next = listing->keys = 0;
    for (unsigned i = 0; i < lock->ballot.panel->count; i++) {
        const struct listing *own = &lock->sheets[i]->listing;

        if (lock->seats[i].vote != VOTE_YES)
            continue;
        listing->next = listing->next || own->next;
        if (own->keys > listing->keys)
            listing->keys = own->keys;
    }
    ballot_drop(&lock->ballot);
}

/* The waiters are those of the longest queue. */
static void finish_peek(struct quorum_lock *lock) {
    const struct request *request = &lock->ballot.request;
    struct answer *answer = &lock->ballot.answer;

    answer->waiting = 0;
    for (unsigned i = 0; request->waiters && i < lock->ballot.panel->count; i++) {
        const struct seat *seat = &lock->seats[i];
        unsigned count = seat->answer.waiting;

        if (seat->vote < VOTE_YES || count <= answer->waiting)
            continue;
        answer->waiting = count;
        memcpy(request->waiters, lock->sheets[i]->waiters,
               (count < request->room ? count : request->room) * sizeof(struct waiter));
    }
    if (request->history)
        *request->history = (struct history){0};
    if (!request->holders || !request->holders_room || !*answer->holder)
        return;
    *request->holders = (struct holding){.ttl_ms = answer->ttl_ms, .limit = 1};
    request->holders->fence = answer->fenced ? answer->fence : 0;
    request->holders->since_ms = answer->since_ms;
    memcpy(request->holders->token, answer->holder, sizeof answer->holder);
}

/* ---- orders ---- */

static void begin_at(struct quorum_lock *lock, unsigned member, int64_t now_ms) {
    static const struct store_event done = {.news = STORE_ANSWERED, .outcome = DONE};
    struct quorum *q = quorum_of(lock);
    struct sheet *sheet = lock->sheets[member];
    struct request request;
    int64_t deadline_ms = ballot_request(&lock->ballot, member, &request, now_ms);

    if (request.kind == ASK_LIST && lock->ballot.request.listing->next && !sheet->listing.next) {
        ballot_hear(&lock->ballot, member, &done, now_ms); /* it has listed all that it has */
        return;
    }
    if (request.kind == ASK_LIST)
        request.listing = &sheet->listing;
    if (request.kind == ASK_PEEK && lock->ballot.request.waiters) {
        request.waiters = sheet->waiters;
        request.room = lock->ballot.request.room;
    }
    q->releases = q->releases || request.kind == ASK_RELEASE;
    store_begin(lock->at[member], &request, deadline_ms);
}

/* Returns true if a request was begun. */
static bool carry_out(struct quorum_lock *lock, int64_t now_ms) {
    bool begun = false;

    for (unsigned i = 0; i < lock->ballot.panel->count; i++) {
        struct seat *seat = &lock->seats[i];
        struct request request;

        if (seat->order == ORDER_BEGIN) {
            begin_at(lock, i, now_ms);
            begun = true;
        } else if (seat->order == ORDER_LISTEN) {
            ballot_request(&lock->ballot, i, &request, now_ms);
            store_listen(lock->at[i], &request);
        } else if (seat->order == ORDER_DROP) {
            store_drop(lock->at[i]);
        }
        seat->order = ORDER_NONE;
    }
    return begun;
}

static void drop(struct store_lock *base) {
    struct quorum_lock *lock = (struct quorum_lock *)base;

    ballot_drop(&lock->ballot);
    carry_out(lock, clock_now_ms());
    lock->no_memory = false;
    step_soon(lock);
}

static void begin(struct store_lock *base, const struct request *request, int64_t deadline_ms) {
    struct quorum_lock *lock = (struct quorum_lock *)base;
    int64_t now_ms = clock_now_ms();

    drop(base);
    free(lock->fault);
    lock->fault = NULL;
    lock->no_memory = (request->waiters || request->listing) && !hand_out_sheets(lock, request);
    if (lock->no_memory)
        return;
    ballot_begin(&lock->ballot, request, deadline_ms, now_ms);
    carry_out(lock, now_ms);
}

static void listen_for(struct store_lock *base, const struct request *request) {
    struct quorum_lock *lock = (struct quorum_lock *)base;
    int64_t now_ms = clock_now_ms();

    ballot_listen(&lock->ballot, request, now_ms);
    carry_out(lock, now_ms);
    step_soon(lock);
}

/* ---- locks ---- */

static void destroy(struct quorum *q, struct quorum_lock *lock) {
    timers_set(&q->timers, &lock->timer, CLOCK_NEVER);
    *(lock->before ? &lock->before->next : &q->locks) = lock->next;
    if (lock->next)
        lock->next->before = lock->before;
    q->lock_count--;
    for (unsigned i = 0; i < q->panel.count; i++) {
        store_lock_free(lock->at[i]);
        free(lock->sheets[i]);
    }
    free(lock->fault);
    free(lock->key);
    free(lock);
}

static struct store_lock *lock_new(struct store *store, const char *key) {
    struct quorum *q = (struct quorum *)store;
    struct quorum_lock *lock = timers_reserve(&q->timers, q->lock_count + 1)
                                   ? calloc(1, sizeof *lock + q->panel.count * sizeof(struct seat))
                                   : NULL;

    if (!lock)
        return NULL;
    lock->timer.owner = lock;
    lock->next = q->locks;
    if (lock->next)
        lock->next->before = lock;
    q->locks = lock;
    q->lock_count++;
    ballot_init(&lock->ballot, &q->panel, lock->seats, key);
    lock->key = strdup(key);
    for (unsigned i = 0; i < q->panel.count; i++) {
        lock->at[i] = lock->key ? store_lock_new(q->members[i], lock->key, lock) : NULL;
        if (!lock->at[i]) {
            destroy(q, lock);
            return NULL;
        }
    }
    return &lock->base;
}

static bool is_busy(const struct quorum_lock *lock) {
    for (unsigned i = 0; i < lock->ballot.panel->count; i++)
        if (lock->seats[i].busy)
            return true;
    return false;
}

static void lock_free(struct store_lock *base) {
    struct quorum_lock *lock = (struct quorum_lock *)base;

    drop(base);
    lock->freed = true;
    if (!is_busy(lock))
        destroy(quorum_of(lock), lock);
}

/* ---- events ---- */

static void hear_members(struct quorum *q) {
    struct store_event event;

    for (unsigned i = 0; i < q->panel.count; i++) {
        q->members[i]->hurries = q->store.hurries;
        q->members[i]->proven = q->store.proven;
        while (store_next(q->members[i], &event)) {
            struct quorum_lock *lock = event.lock->owner;

            if (event.news == STORE_ANSWERED && ballot_is_answer(event.outcome))
                q->reported[i] = false;
            else if (event.news == STORE_ANSWERED && lock->seats[i].kind != ASK_WITHDRAW)
                note_fault(lock, i, &event.why);
            ballot_hear(&lock->ballot, i, &event, clock_now_ms());
            step_soon(lock);
        }
    }
}

/* The first member gets a release last, because it hands the lock off: its waiter then finds the
 * others free. */
static void before_sleep(struct store *store, struct sleeper *sleeper) {
    struct quorum *q = (struct quorum *)store;

    for (unsigned i = 0; i < q->panel.count; i++)
        store_before_sleep(q->members[q->releases ? q->panel.count - 1 - i : i], sleeper);
    q->releases = false;
    sleeper_until(sleeper, timers_next_ms(&q->timers));
}

/* Sends what is queued, because the process may exit without another sleep. */
static void flush(struct quorum *q) {
    struct sleeper sleeper;

    sleeper.deadline_ms = CLOCK_NEVER;
    sleeper.count = 0;
    hear_members(q);
    before_sleep(&q->store, &sleeper);
}

static void report_answer(struct quorum_lock *lock, struct store_event *out) {
    const struct ballot *b = &lock->ballot;
    bool decided = ballot_is_answer(b->outcome);

    if (b->request.kind == ASK_LIST)
        finish_listing(lock);
    if (decided && b->request.kind == ASK_PEEK)
        finish_peek(lock);
    if (decided ? b->request.kind != ASK_WITHDRAW : b->shortfall == SHORT_REFUSED)
        note_back(quorum_of(lock));
    out->outcome = b->outcome;
    if (decided)
        out->answer = b->answer;
    else
        explain(lock, &out->why);
}

/* Returns true if *out reports an event of the lock. */
static bool step(struct quorum *q, struct quorum_lock *lock, struct store_event *out) {
    struct ballot *b = &lock->ballot;
    int64_t now_ms = clock_now_ms();
    enum ballot_news news = ballot_step(b, now_ms);

    if (lock->freed && !is_busy(lock)) {
        destroy(q, lock);
        return false;
    }
    if (b->phase == PHASE_PAUSED && b->request.patient)
        note_away(q, b->round_ms);
    if (news == BALLOT_ANSWERED)
        report_answer(lock, out);
    timers_set(&q->timers, &lock->timer, b->wake_ms);
    if (carry_out(lock, now_ms) && news == BALLOT_ANSWERED)
        flush(q);
    if (lock->no_memory) {
        lock->no_memory = false;
        out->outcome = error_set(&out->why, FAILED, EXIT_SYSTEM, "out of memory");
        news = BALLOT_ANSWERED;
    }
    out->lock = &lock->base;
    out->news = news == BALLOT_NOTIFIED ? STORE_NOTIFIED : STORE_ANSWERED;
    return news != BALLOT_NOTHING;
}

/* All members are heard before anything is decided, so that a decision knows as much as it can. */
static bool next_event(struct store *store, struct store_event *out) {
    struct quorum *q = (struct quorum *)store;

    for (;;) {
        struct timer *due;

        hear_members(q);
        due = timers_take_due(&q->timers, clock_now_ms());
        if (!due)
            return false;
        if (step(q, due->owner, out))
            return true;
    }
}

/* ---- the store ---- */

static int64_t busy_until(const struct store *store) {
    const struct quorum *q = (const struct quorum *)store;
    int64_t until_ms = 0;

    for (unsigned i = 0; i < q->panel.count; i++)
        if (store_busy_until(q->members[i]) > until_ms)
            until_ms = store_busy_until(q->members[i]);
    return until_ms;
}

static void after_sleep(struct store *store, const struct sleeper *sleeper) {
    struct quorum *q = (struct quorum *)store;

    for (unsigned i = 0; i < q->panel.count; i++)
        store_after_sleep(q->members[i], sleeper);
}

static unsigned name_traces(struct store_lock *base, const char *id,
                            char names[][STORE_TRACE_BYTES]) {
    return store_traces(((struct quorum_lock *)base)->at[0], id, names);
}

/* The requests under way are those of the other process, and their answers go there. */
static unsigned forked(struct store *store, int kept[]) {
    static const struct store_event cut = {.news = STORE_ANSWERED,
                                           .outcome = UNSURE,
                                           .why.cause = CAUSE_AWAY};
    struct quorum *q = (struct quorum *)store;

    for (unsigned i = 0; i < q->panel.count; i++) {
        store_forked(q->members[i], kept); /* a server keeps none */
        for (struct quorum_lock *lock = q->locks; lock; lock = lock->next) {
            if (!lock->seats[i].busy)
                continue;
            store_drop(lock->at[i]);
            ballot_hear(&lock->ballot, i, &cut, clock_now_ms());
            step_soon(lock);
        }
    }
    return 0;
}

static void close_store(struct store *store) {
    struct quorum *q = (struct quorum *)store;

    while (q->locks)
        destroy(q, q->locks);
    for (unsigned i = 0; i < q->panel.count; i++) {
        store_close(q->members[i]);
        if (q->connect->members[i].away_arg == q)
            q->connect->members[i].away = NULL;
    }
    timers_free(&q->timers);
    free(q);
}

static enum outcome open_store(const struct address *address, const struct connect_options *connect,
                               struct store **out, struct error *why) {
    struct quorum *q = calloc(1, sizeof *q);

    if (!q)
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    q->store.kind = &store_quorum;
    q->address = address;
    q->connect = connect;
    q->panel.count = address->member_count;
    q->panel.needed = address->member_count / 2 + 1;
    for (unsigned i = 0; i < q->panel.count; i++) {
        if (store_open(&address->members[i], &connect->members[i], &q->members[i], why) != DONE) {
            close_store(&q->store);
            return FAILED;
        }
        if (!connect->members[i].away) { /* doctor opens the store more than once */
            connect->members[i].away = note_away;
            connect->members[i].away_arg = q;
        }
    }
    *out = &q->store;
    return DONE;
}

const struct store_kind store_quorum = {
    .lacks = STORE_CAN_GROUP | STORE_CAN_RECORD | STORE_CAN_ENDLESS | STORE_CAN_RECOVER |
             STORE_CAN_STOP | STORE_CAN_PASS_ID,
    .open = open_store,
    .lock_new = lock_new,
    .lock_free = lock_free,
    .begin = begin,
    .listen = listen_for,
    .drop = drop,
    .busy_until = busy_until,
    .next = next_event,
    .before_sleep = before_sleep,
    .after_sleep = after_sleep,
    .traces = name_traces,
    .forked = forked,
    .close = close_store,
};
