/* survey.c - searches the store step by step, and asks about what it has found. */
#include "cli/view/survey.h"

#include <fnmatch.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "lock/history.h"
#include "lock/report.h"
#include "lock/turn.h"

enum {
    QUESTIONS = 64,  /* under way at a time */
    ROUTES = 64,     /* a shard with a tenth of the keys is missed once in 850 times */
    LEAST_KEYS = 25, /* in one step */
    MOST_KEYS = 800, /* the reader takes no longer arrays: wire/reader.c */
    US_A_KEY = 4,    /* of a step, the way there and back included */
    PROGRESS_MS = 1000,
    PATTERN_BYTES = 2 * KEY_MAX_BYTES + NAME_MAX_BYTES + 2
};

/* A question about one lock. */
struct question {
    struct store_lock *at; /* NULL: none is under way */
    struct surveyed *about;
    struct holding *holders; /* only when a group is asked about for the second time */
    struct history history;
};

/* The search of the server that `key` leads to. */
struct route {
    struct search *search;
    struct route *next;
    struct store_lock *at; /* NULL: it has not begun */
    struct listing listing;
    int64_t begun_us, best_us; /* the step under way, and the shortest one so far */
    uint64_t scanned;
    bool is_first;
    bool leads; /* it has reached its server before all other routes, and so goes on */
    char key[KEY_MAX_BYTES + 1];
};

struct search {
    struct survey *survey;
    struct table found;
    struct route *first, *last;
    bool mapped; /* the routes behind the first are those to the primaries of a cluster */
    struct question questions[QUESTIONS];
    unsigned asked, open; /* locks that were asked about; questions under way */
    unsigned searches;    /* routes with a step under way */
    int64_t tell_ms;      /* when the next progress is due */
    unsigned room;        /* of survey->locks */
    bool no_memory;
    char begins[KEY_MAX_BYTES + 1], strings[PATTERN_BYTES];
};

/* ---- what is found ---- */

static bool is_known(const struct search *s, const char *key, uint64_t hash) {
    struct table_entry *entry = table_first(&s->found, hash);

    for (; entry; entry = table_next(entry))
        if (strcmp(((struct surveyed *)entry->owner)->key, key) == 0)
            return true;
    return false;
}

/* Makes room for one more lock. */
static bool make_room(struct search *s) {
    struct survey *survey = s->survey;
    struct surveyed **larger;

    if (survey->count < s->room)
        return true;
    s->room = s->room ? 2 * s->room : QUESTIONS;
    larger = realloc(survey->locks, s->room * sizeof(struct surveyed *));
    if (larger)
        survey->locks = larger;
    return larger != NULL;
}

/* The `found` of struct listing. */
static void found(void *arg, const char *key) {
    const struct route *route = arg;
    struct search *s = route->search;
    struct survey *survey = s->survey;
    uint64_t hash = text_hash(key, strlen(key));
    struct surveyed *lock;

    if (s->no_memory || !text_begins(key, survey->prefix) || !key[strlen(survey->prefix)] ||
        fnmatch(survey->pattern, key + strlen(survey->prefix), 0) != 0 || is_known(s, key, hash))
        return;
    lock = make_room(s) ? calloc(1, sizeof *lock + strlen(key) + 1) : NULL;
    if (!lock) {
        s->no_memory = true;
        return;
    }
    memcpy(lock->key, key, strlen(key));
    lock->string = route->listing.strings != NULL;
    lock->by_key = (struct table_entry){.owner = lock, .hash = hash};
    table_add(&s->found, &lock->by_key);
    survey->locks[survey->count++] = lock;
}

/* ---- steps of the search ---- */

static void begin_step(struct route *route) {
    const struct survey *survey = route->search->survey;
    const struct request request = {.kind = ASK_LIST,
                                    .listing = &route->listing,
                                    .patient = survey->deadline_ms != 0};

    route->begun_us = clock_now_us();
    route->search->searches++;
    store_begin(route->at, &request,
                request.patient ? survey->deadline_ms : connect_deadline_ms(survey->connect));
}

/* Adds a route, which does not begin yet. Returns NULL without memory. */
static struct route *add_route(struct search *s, const char *key, unsigned most) {
    struct route *route = calloc(1, sizeof *route);

    s->no_memory = s->no_memory || !route;
    if (!route)
        return NULL;
    text_copy(route->key, sizeof route->key, key, strlen(key));
    route->search = s;
    route->is_first = !s->first;
    route->listing =
        (struct listing){.begins = s->begins, .most = most, .found = found, .arg = route};
    *(s->last ? &s->last->next : &s->first) = route;
    s->last = route;
    return route;
}

/* The `shard` of struct listing. */
static void found_shard(void *arg, const char *key) {
    struct search *s = ((struct route *)arg)->search;

    s->mapped = true;
    add_route(s, key, LEAST_KEYS);
}

/* Makes up a key that the user may read: see ASK_LIST. The number comes before the word, because
 * some hash functions spread keys badly that differ only at their end. */
static void guess_route(struct search *s, unsigned number) {
    char own[24] = "vlock-list", key[KEY_MAX_BYTES + 1];
    struct route *route;

    if (number)
        snprintf(own, sizeof own, "%u-vlock-list", number);
    snprintf(key, sizeof key, "%.*s%s", (int)(KEY_MAX_BYTES - strlen(own)), s->begins, own);
    route = add_route(s, key, number ? 1 : LEAST_KEYS);
    if (route && !number)
        route->listing.shard = found_shard;
}

/* Begins `route` and all behind it. */
static void begin_routes(struct search *s, struct route *route) {
    for (; route && !s->no_memory; route = route->next) {
        route->at = store_lock_new(s->survey->store, route->key, route);
        if (route->at)
            begin_step(route);
        else
            s->no_memory = true;
    }
}

/* Chooses how many keys the next step looks at. The shortest step so far tells how long the way
 * there and back takes. A server needs about 1 us for a key, so it is busy with us for a quarter of
 * the time: while vlock lists a million keys, the p99 of its other clients hardly more than
 * doubles. */
static void adapt(struct route *route) {
    int64_t took_us = clock_now_us() - route->begun_us;
    unsigned most;

    if (route->best_us == 0 || took_us < route->best_us)
        route->best_us = took_us;
    most = route->best_us < MOST_KEYS * US_A_KEY ? (unsigned)route->best_us / US_A_KEY : MOST_KEYS;
    route->listing.most = most > LEAST_KEYS ? most : LEAST_KEYS;
}

/* Takes the first step of a route. Returns false if another route searches its server already. */
static bool take_lead(struct search *s, struct route *route) {
    for (const struct route *other = s->first; other; other = other->next) {
        if (!other->leads || other->listing.server != route->listing.server)
            continue;
        if (s->mapped) /* so the slot of one of them has moved, and its primary is left out */
            error_set(&s->survey->missing, FAILED, EXIT_UNREACHABLE,
                      "slots of the cluster moved during the scan: retry");
        return false;
    }
    route->leads = true;
    if (route->listing.moves_away)
        error_set(
            &s->survey->missing, FAILED, EXIT_UNREACHABLE,
            "a slot is moving to a node that has no slot yet, and cannot be searched: retry soon");
    if (!s->mapped && (!route->is_first || route->listing.is_shard))
        s->survey->sharded = true;
    if (!route->is_first)
        return true;
    route->listing.shard = NULL;
    for (unsigned i = 1; route->listing.server && i < ROUTES; i++)
        guess_route(s, i);
    begin_routes(s, route->next);
    return true;
}

static void add_up(struct search *s) {
    struct survey *survey = s->survey;

    survey->keys = survey->scanned = 0;
    for (const struct route *route = s->first; route; route = route->next) {
        survey->keys += route->leads ? route->listing.keys : 0;
        survey->scanned += route->scanned;
        if (route->is_first) {
            survey->unreadable = route->listing.unreadable;
            memcpy(survey->damaged, route->listing.damaged, sizeof survey->damaged);
        }
    }
}

static void step_done(struct search *s, struct route *route) {
    struct listing *listing = &route->listing;
    uint64_t scanned = route->scanned + listing->most;

    if (route->leads) /* the first step takes longer, as it connects */
        adapt(route);
    else if (!take_lead(s, route))
        return;
    route->scanned = listing->next && scanned < listing->keys ? scanned : listing->keys;
    if (listing->next) {
        begin_step(route);
    } else if (s->survey->strings && !listing->strings) {
        listing->strings = s->strings; /* once more, for those */
        route->scanned = 0;
        begin_step(route);
    }
    add_up(s);
}

/* Returns true if the error concerns one primary of a cluster alone, and notes it. */
static bool misses_primary(struct search *s, const struct error *why) {
    if (!s->mapped || (why->cause != CAUSE_AWAY && why->cause != CAUSE_TOPOLOGY))
        return false;
    if (!*s->survey->missing.text)
        s->survey->missing = *why;
    return true;
}

/* Returns false if the survey must end. A node of a cluster refuses the keys of other nodes if the
 * URL may not lead there. */
static bool stepped(struct search *s, struct route *route, const struct store_event *event) {
    s->searches--;
    if (event->outcome == DONE && route->is_first && s->mapped) {
        s->survey->sharded = route->listing.is_shard;
        begin_routes(s, route->next);
    } else if (event->outcome == DONE) {
        step_done(s, route);
    } else if (!s->mapped && !route->is_first && event->why.cause == CAUSE_TOPOLOGY) {
        s->survey->sharded = true;
    } else {
        return misses_primary(s, &event->why);
    }
    return true;
}

/* ---- questions ---- */

static void ask(struct search *s, struct question *question, struct surveyed *about) {
    static struct waiter none;
    const struct request request = {.kind = ASK_PEEK,
                                    .waiters = &none,
                                    .holders = question->holders,
                                    .holders_room = question->holders ? REPORT_LISTED : 0,
                                    .history = s->survey->histories ? &question->history : NULL};

    question->about = about;
    question->at = store_lock_new(s->survey->store, about->key, question);
    if (!question->at) {
        s->no_memory = true;
        return;
    }
    s->open++;
    store_begin(question->at, &request, connect_deadline_ms(s->survey->connect));
}

static void ask_more(struct search *s) {
    if (s->survey->only_names)
        s->asked = s->survey->count;
    for (unsigned i = 0; i < QUESTIONS && s->asked < s->survey->count && !s->no_memory; i++)
        if (!s->questions[i].at)
            ask(s, &s->questions[i], s->survey->locks[s->asked++]);
}

static void end_question(struct question *question) {
    store_lock_free(question->at);
    question->at = NULL;
    free(question->holders);
    question->holders = NULL;
}

/* Returns false if the survey must end. */
static bool answered(struct search *s, struct question *question, const struct store_event *event) {
    struct surveyed *about = question->about;
    bool has_holders = question->holders != NULL;
    unsigned stopping =
        has_holders ? report_stopping(&event->answer, question->holders) : event->answer.stopping;

    end_question(question);
    s->open--;
    if (event->outcome != DONE)
        return misses_primary(s, &event->why) ||
               s->survey->on_error(s->survey->arg, about->key, &event->why);
    if (!has_holders && event->answer.holding > 1) { /* any of them may be a stop's marker */
        question->holders = calloc(REPORT_LISTED, sizeof *question->holders);
        s->no_memory = s->no_memory || !question->holders;
        if (question->holders)
            ask(s, question, about);
        return true;
    }
    about->stopping = stopping;
    about->answer = holder_copy(&event->answer);
    about->string = about->string && !event->answer.fence; /* it was acquired meanwhile */
    if (s->survey->histories)
        about->history = history_copy(&question->history);
    s->no_memory = s->no_memory || !about->answer || (s->survey->histories && !about->history);
    return true;
}

/* ---- the survey ---- */

static bool is_route(const struct search *s, const struct store_lock *at) {
    for (const struct route *route = s->first; route; route = route->next)
        if (route->at == at)
            return true;
    return false;
}

static void note_members(struct members *all, const struct members *told) {
    all->count = told->count;
    all->silent |= told->silent & ~told->unreadable;
    all->unreadable |= told->unreadable;
    all->strangers |= told->strangers;
}

/* Handles all events that there are. */
static enum outcome hear_answers(struct search *s, struct error *why) {
    struct store_event event = {0};

    while (store_next(s->survey->store, &event)) {
        if (event.news != STORE_ANSWERED)
            continue;
        if (is_route(s, event.lock) ? !stepped(s, event.lock->owner, &event)
                                    : !answered(s, event.lock->owner, &event))
            return error_because(why, event.why.cause,
                                 error_set(why, FAILED, event.why.status, "%s", event.why.text));
        if (event.outcome == DONE)
            note_members(&s->survey->members, &event.answer.members);
        if (s->no_memory)
            return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
        event = (struct store_event){0};
    }
    return DONE;
}

static enum outcome search_all(struct search *s, struct error *why) {
    struct survey *survey = s->survey;

    guess_route(s, 0);
    begin_routes(s, s->first);
    while (s->no_memory || s->searches || s->open || s->asked < survey->count) {
        int64_t now_ms = clock_now_ms();

        if (hear_answers(s, why) != DONE)
            return FAILED;
        ask_more(s);
        if (s->no_memory)
            return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
        if (now_ms >= s->tell_ms) {
            s->tell_ms = now_ms + PROGRESS_MS;
            if (!survey->only_names && !survey->progress(survey->arg, survey))
                return error_set(why, STOPPED, EXIT_UNREACHABLE, "stopped");
        }
        if ((s->searches || s->open) &&
            turn_sleep(survey->store, survey->loop, s->tell_ms) == WAKE_STOP)
            return STOPPED;
    }
    return DONE;
}

/* Copies the prefix and the part of the pattern in which each character stands for itself. */
static void find_beginning(struct search *s) {
    const char *pattern = s->survey->pattern;
    char *to = stpcpy(s->begins, s->survey->prefix);
    size_t plain = strcspn(pattern, "*?[\\"), room = (size_t)(s->begins + KEY_MAX_BYTES - to);

    memcpy(to, pattern, plain < room ? plain : room);
}

/* Writes the prefix, in which a special character stands for itself, and the beginning of the
 * pattern: SCAN and fnmatch(3) read brackets differently, so fnmatch() alone decides about
 * those. */
static void write_pattern(struct search *s) {
    char *to = s->strings;
    size_t plain;

    for (const char *at = s->survey->prefix; *at; at++) {
        if (strchr("*?[]\\", *at))
            *to++ = '\\';
        *to++ = *at;
    }
    plain = strcspn(s->survey->pattern, "[\\");
    memcpy(to, s->survey->pattern, plain);
    to[plain] = s->survey->pattern[plain] ? '*' : '\0';
}

enum outcome survey_run(struct survey *survey, struct error *why) {
    struct search *s = calloc(1, sizeof *s);
    enum outcome outcome;

    if (!s)
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    s->survey = survey;
    s->tell_ms = clock_now_ms() + PROGRESS_MS;
    find_beginning(s);
    write_pattern(s);
    outcome = search_all(s, why);
    for (unsigned i = 0; i < QUESTIONS; i++)
        end_question(&s->questions[i]);
    for (struct route *route = s->first, *next; route; route = next) {
        next = route->next;
        store_lock_free(route->at);
        free(route);
    }
    table_free(&s->found);
    free(s);
    return outcome;
}

void survey_forget(struct surveyed *lock) {
    free(lock->answer);
    free(lock->history);
    free(lock);
}

void survey_free(struct survey *survey) {
    for (unsigned i = 0; i < survey->count; i++)
        survey_forget(survey->locks[i]);
    free(survey->locks);
    survey->locks = NULL;
    survey->count = 0;
}
