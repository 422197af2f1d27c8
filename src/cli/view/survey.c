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
    MAX_PEEKS = 64,       /* under way at a time */
    PROBE_KEYS = 64,      /* a shard with a tenth of the keys is missed once in 850 times */
    MIN_BATCH_KEYS = 25,  /* in one step */
    MAX_BATCH_KEYS = 800, /* the reader takes no longer arrays: wire/reader.c */
    US_PER_KEY = 4,       /* of a step, the way there and back included */
    PROGRESS_MS = 1000,
    PATTERN_BYTES = 2 * KEY_MAX_BYTES + NAME_MAX_BYTES + 2
};

/* A question about one lock. */
struct peek_request {
    struct store_lock *store_lock; /* NULL: none is under way */
    struct surveyed *lock_found;
    struct holding *holders; /* only when a group is asked about for the second time */
    struct history history;
};

/* The search of the server that `key` leads to. */
struct shard_scan {
    struct scan_state *state;
    struct shard_scan *next;
    struct store_lock *store_lock; /* NULL: it has not begun */
    struct listing listing;
    int64_t begun_us, best_us; /* the step under way, and the shortest one so far */
    uint64_t scanned;
    bool is_first;
    bool is_scanner; /* it has reached its server before all other routes, and so goes on */
    char key[KEY_MAX_BYTES + 1];
};

struct scan_state {
    struct survey *survey;
    struct table found;
    struct shard_scan *first, *last;
    bool has_cluster_map; /* the routes behind the first are those to the primaries of a cluster */
    struct peek_request peeks[MAX_PEEKS];
    unsigned peeked, pending_peeks; /* locks that were asked about; questions under way */
    unsigned pending_batches;       /* routes with a step under way */
    int64_t next_progress_ms;       /* when the next progress is due */
    unsigned capacity;              /* of survey->locks */
    bool no_memory;
    char begins[KEY_MAX_BYTES + 1], strings[PATTERN_BYTES];
};

/* ---- what is found ---- */

static bool is_already_found(const struct scan_state *s, const char *key, uint64_t hash) {
    struct table_entry *entry = table_first(&s->found, hash);

    for (; entry; entry = table_next(entry))
        if (strcmp(((struct surveyed *)entry->owner)->key, key) == 0)
            return true;
    return false;
}

/* Makes room for one more lock. */
static bool grow_locks(struct scan_state *s) {
    struct survey *survey = s->survey;
    struct surveyed **larger;

    if (survey->count < s->capacity)
        return true;
    s->capacity = s->capacity ? 2 * s->capacity : MAX_PEEKS;
    larger = realloc(survey->locks, s->capacity * sizeof(struct surveyed *));
    if (larger)
        survey->locks = larger;
    return larger != NULL;
}

/* The `found` of struct listing. */
static void on_key_found(void *arg, const char *key) {
    const struct shard_scan *shard = arg;
    struct scan_state *s = shard->state;
    struct survey *survey = s->survey;
    uint64_t hash = text_hash(key, strlen(key));
    struct surveyed *lock;

    if (s->no_memory || !text_begins(key, survey->prefix) || !key[strlen(survey->prefix)] ||
        fnmatch(survey->pattern, key + strlen(survey->prefix), 0) != 0 ||
        is_already_found(s, key, hash))
        return;
    lock = grow_locks(s) ? calloc(1, sizeof *lock + strlen(key) + 1) : NULL;
    if (!lock) {
        s->no_memory = true;
        return;
    }
    memcpy(lock->key, key, strlen(key));
    lock->string = shard->listing.strings != NULL;
    lock->by_key = (struct table_entry){.owner = lock, .hash = hash};
    table_add(&s->found, &lock->by_key);
    survey->locks[survey->count++] = lock;
}

/* ---- steps of the search ---- */

static void request_batch(struct shard_scan *shard) {
    const struct survey *survey = shard->state->survey;
    const struct request request = {.kind = ASK_LIST,
                                    .listing = &shard->listing,
                                    .patient = survey->deadline_ms != 0};

    shard->begun_us = clock_now_us();
    shard->state->pending_batches++;
    store_begin(shard->store_lock, &request,
                request.patient ? survey->deadline_ms : connect_deadline_ms(survey->connect));
}

/* Adds a route, which does not begin yet. Returns NULL without memory. */
static struct shard_scan *add_shard_scan(struct scan_state *s, const char *key, unsigned max_keys) {
    struct shard_scan *shard = calloc(1, sizeof *shard);

    s->no_memory = s->no_memory || !shard;
    if (!shard)
        return NULL;
    text_copy(shard->key, sizeof shard->key, key, strlen(key));
    shard->state = s;
    shard->is_first = !s->first;
    shard->listing = (struct listing){.begins = s->begins,
                                      .most = max_keys,
                                      .found = on_key_found,
                                      .arg = shard};
    *(s->last ? &s->last->next : &s->first) = shard;
    s->last = shard;
    return shard;
}

/* The `shard` of struct listing. */
static void on_primary_found(void *arg, const char *key) {
    struct scan_state *s = ((struct shard_scan *)arg)->state;

    s->has_cluster_map = true;
    add_shard_scan(s, key, MIN_BATCH_KEYS);
}

/* Makes up a key that the user may read: see ASK_LIST. The number comes before the word, because
 * some hash functions spread keys badly that differ only at their end. */
static void add_probe_scan(struct scan_state *s, unsigned number) {
    char own[24] = "vlock-list", key[KEY_MAX_BYTES + 1];
    struct shard_scan *shard;

    if (number)
        snprintf(own, sizeof own, "%u-vlock-list", number);
    snprintf(key, sizeof key, "%.*s%s", (int)(KEY_MAX_BYTES - strlen(own)), s->begins, own);
    shard = add_shard_scan(s, key, number ? 1 : MIN_BATCH_KEYS);
    if (shard && !number)
        shard->listing.shard = on_primary_found;
}

/* Begins `shard` and all behind it. */
static void start_shard_scans(struct scan_state *s, struct shard_scan *shard) {
    for (; shard && !s->no_memory; shard = shard->next) {
        shard->store_lock = store_lock_new(s->survey->store, shard->key, shard);
        if (shard->store_lock)
            request_batch(shard);
        else
            s->no_memory = true;
    }
}

/* Chooses how many keys the next step looks at. The shortest step so far tells how long the way
 * there and back takes. A server needs about 1 us for a key, so it is busy with us for a quarter of
 * the time: while vlock lists a million keys, the p99 of its other clients hardly more than
 * doubles. */
static void adapt_batch_size(struct shard_scan *shard) {
    int64_t took_us = clock_now_us() - shard->begun_us;
    unsigned max_keys;

    if (shard->best_us == 0 || took_us < shard->best_us)
        shard->best_us = took_us;
    max_keys = shard->best_us < MAX_BATCH_KEYS * US_PER_KEY ? (unsigned)shard->best_us / US_PER_KEY
                                                            : MAX_BATCH_KEYS;
    shard->listing.most = max_keys > MIN_BATCH_KEYS ? max_keys : MIN_BATCH_KEYS;
}

/* Takes the first step of a route. Returns false if another route searches its server already. */
static bool claim_server(struct scan_state *s, struct shard_scan *shard) {
    for (const struct shard_scan *other = s->first; other; other = other->next) {
        if (!other->is_scanner || other->listing.server != shard->listing.server)
            continue;
        if (s->has_cluster_map) /* so the slot of one of them has moved, and its primary is left out
                                 */
            error_set(&s->survey->missing, FAILED, EXIT_UNREACHABLE,
                      "slots of the cluster moved during the scan: retry");
        return false;
    }
    shard->is_scanner = true;
    if (shard->listing.moves_away)
        error_set(
            &s->survey->missing, FAILED, EXIT_UNREACHABLE,
            "a slot is moving to a node that has no slot yet, and cannot be searched: retry soon");
    if (!s->has_cluster_map && (!shard->is_first || shard->listing.is_shard))
        s->survey->sharded = true;
    if (!shard->is_first)
        return true;
    shard->listing.shard = NULL;
    for (unsigned i = 1; shard->listing.server && i < PROBE_KEYS; i++)
        add_probe_scan(s, i);
    start_shard_scans(s, shard->next);
    return true;
}

static void update_totals(struct scan_state *s) {
    struct survey *survey = s->survey;

    survey->keys = survey->scanned = 0;
    for (const struct shard_scan *shard = s->first; shard; shard = shard->next) {
        survey->keys += shard->is_scanner ? shard->listing.keys : 0;
        survey->scanned += shard->scanned;
        if (shard->is_first) {
            survey->unreadable = shard->listing.unreadable;
            memcpy(survey->damaged, shard->listing.damaged, sizeof survey->damaged);
        }
    }
}

static void continue_shard_scan(struct scan_state *s, struct shard_scan *shard) {
    struct listing *listing = &shard->listing;
    uint64_t scanned = shard->scanned + listing->most;

    if (shard->is_scanner) /* the first step takes longer, as it connects */
        adapt_batch_size(shard);
    else if (!claim_server(s, shard))
        return;
    shard->scanned = listing->next && scanned < listing->keys ? scanned : listing->keys;
    if (listing->next) {
        request_batch(shard);
    } else if (s->survey->strings && !listing->strings) {
        listing->strings = s->strings; /* once more, for those */
        shard->scanned = 0;
        request_batch(shard);
    }
    update_totals(s);
}

/* Returns true if the error concerns one primary of a cluster alone, and notes it. */
static bool record_missing_primary(struct scan_state *s, const struct error *why) {
    if (!s->has_cluster_map || (why->cause != CAUSE_AWAY && why->cause != CAUSE_TOPOLOGY))
        return false;
    if (!*s->survey->missing.text)
        s->survey->missing = *why;
    return true;
}

/* Returns false if the survey must end. A node of a cluster refuses the keys of other nodes if the
 * URL may not lead there. */
static bool on_batch_reply(struct scan_state *s, struct shard_scan *shard,
                           const struct store_event *event) {
    s->pending_batches--;
    if (event->outcome == DONE && shard->is_first && s->has_cluster_map) {
        s->survey->sharded = shard->listing.is_shard;
        start_shard_scans(s, shard->next);
    } else if (event->outcome == DONE) {
        continue_shard_scan(s, shard);
    } else if (!s->has_cluster_map && !shard->is_first && event->why.cause == CAUSE_TOPOLOGY) {
        s->survey->sharded = true;
    } else {
        return record_missing_primary(s, &event->why);
    }
    return true;
}

/* ---- questions ---- */

static void send_peek(struct scan_state *s, struct peek_request *peek,
                      struct surveyed *lock_found) {
    static struct waiter none;
    const struct request request = {.kind = ASK_PEEK,
                                    .waiters = &none,
                                    .holders = peek->holders,
                                    .holders_room = peek->holders ? REPORT_LISTED : 0,
                                    .history = s->survey->histories ? &peek->history : NULL};

    peek->lock_found = lock_found;
    peek->store_lock = store_lock_new(s->survey->store, lock_found->key, peek);
    if (!peek->store_lock) {
        s->no_memory = true;
        return;
    }
    s->pending_peeks++;
    store_begin(peek->store_lock, &request, connect_deadline_ms(s->survey->connect));
}

static void send_more_peeks(struct scan_state *s) {
    if (s->survey->only_names)
        s->peeked = s->survey->count;
    for (unsigned i = 0; i < MAX_PEEKS && s->peeked < s->survey->count && !s->no_memory; i++)
        if (!s->peeks[i].store_lock)
            send_peek(s, &s->peeks[i], s->survey->locks[s->peeked++]);
}

static void free_peek(struct peek_request *peek) {
    store_lock_free(peek->store_lock);
    peek->store_lock = NULL;
    free(peek->holders);
    peek->holders = NULL;
}

/* Returns false if the survey must end. */
static bool on_peek_reply(struct scan_state *s, struct peek_request *peek,
                          const struct store_event *event) {
    struct surveyed *lock_found = peek->lock_found;
    bool has_holders = peek->holders != NULL;
    unsigned stopping =
        has_holders ? report_stopping(&event->answer, peek->holders) : event->answer.stopping;

    free_peek(peek);
    s->pending_peeks--;
    if (event->outcome != DONE)
        return record_missing_primary(s, &event->why) ||
               s->survey->on_error(s->survey->arg, lock_found->key, &event->why);
    if (!has_holders && event->answer.holding > 1) { /* any of them may be a stop's marker */
        peek->holders = calloc(REPORT_LISTED, sizeof *peek->holders);
        s->no_memory = s->no_memory || !peek->holders;
        if (peek->holders)
            send_peek(s, peek, lock_found);
        return true;
    }
    lock_found->stopping = stopping;
    lock_found->answer = holder_copy(&event->answer);
    lock_found->string = lock_found->string && !event->answer.fence; /* it was acquired meanwhile */
    if (s->survey->histories)
        lock_found->history = history_copy(&peek->history);
    s->no_memory =
        s->no_memory || !lock_found->answer || (s->survey->histories && !lock_found->history);
    return true;
}

/* ---- the survey ---- */

static bool is_shard_scan(const struct scan_state *s, const struct store_lock *at) {
    for (const struct shard_scan *shard = s->first; shard; shard = shard->next)
        if (shard->store_lock == at)
            return true;
    return false;
}

static void merge_members(struct members *all, const struct members *reply) {
    all->count = reply->count;
    all->silent |= reply->silent & ~reply->unreadable;
    all->unreadable |= reply->unreadable;
    all->strangers |= reply->strangers;
}

/* Handles all events that there are. */
static enum outcome handle_replies(struct scan_state *s, struct error *why) {
    struct store_event event = {0};

    while (store_next(s->survey->store, &event)) {
        if (event.news != STORE_ANSWERED)
            continue;
        if (is_shard_scan(s, event.lock) ? !on_batch_reply(s, event.lock->owner, &event)
                                         : !on_peek_reply(s, event.lock->owner, &event))
            return error_because(why, event.why.cause,
                                 error_set(why, FAILED, event.why.status, "%s", event.why.text));
        if (event.outcome == DONE)
            merge_members(&s->survey->members, &event.answer.members);
        if (s->no_memory)
            return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
        event = (struct store_event){0};
    }
    return DONE;
}

static enum outcome run_scan_loop(struct scan_state *s, struct error *why) {
    struct survey *survey = s->survey;

    add_probe_scan(s, 0);
    start_shard_scans(s, s->first);
    while (s->no_memory || s->pending_batches || s->pending_peeks || s->peeked < survey->count) {
        int64_t now_ms = clock_now_ms();

        if (handle_replies(s, why) != DONE)
            return FAILED;
        send_more_peeks(s);
        if (s->no_memory)
            return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
        if (now_ms >= s->next_progress_ms) {
            s->next_progress_ms = now_ms + PROGRESS_MS;
            if (!survey->only_names && !survey->progress(survey->arg, survey))
                return error_set(why, STOPPED, EXIT_UNREACHABLE, "stopped");
        }
        if ((s->pending_batches || s->pending_peeks) &&
            turn_sleep(survey->store, survey->loop, s->next_progress_ms) == WAKE_STOP)
            return STOPPED;
    }
    return DONE;
}

/* Copies the prefix and the part of the pattern in which each character stands for itself. */
static void build_key_prefix(struct scan_state *s) {
    const char *pattern = s->survey->pattern;
    char *to = stpcpy(s->begins, s->survey->prefix);
    size_t plain = strcspn(pattern, "*?[\\"), room = (size_t)(s->begins + KEY_MAX_BYTES - to);

    memcpy(to, pattern, plain < room ? plain : room);
}

/* Writes the prefix, in which a special character stands for itself, and the beginning of the
 * pattern: SCAN and fnmatch(3) read brackets differently, so fnmatch() alone decides about
 * those. */
static void build_scan_pattern(struct scan_state *s) {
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
    struct scan_state *s = calloc(1, sizeof *s);
    enum outcome outcome;

    if (!s)
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    s->survey = survey;
    s->next_progress_ms = clock_now_ms() + PROGRESS_MS;
    build_key_prefix(s);
    build_scan_pattern(s);
    outcome = run_scan_loop(s, why);
    for (unsigned i = 0; i < MAX_PEEKS; i++)
        free_peek(&s->peeks[i]);
    for (struct shard_scan *shard = s->first, *next; shard; shard = next) {
        next = shard->next;
        store_lock_free(shard->store_lock);
        free(shard);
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
