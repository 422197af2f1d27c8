/* lock_scan.c - scans the store in batches, and sends a peek request for each lock found. */
#include "cli/view/lock_scan.h"

#include <fnmatch.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "lock/last_result.h"
#include "lock/lock_poll.h"
#include "lock/report.h"
#include "store/events.h"

enum {
    MAX_PEEKS = 64, /* maximum number of concurrent requests for a lock's state */
    /* The number of dummy keys that are sent to discover the shards behind a proxy. With this many,
     * a shard that has a tenth of all keys is missed in one of 850 scans. */
    PROBE_KEYS = 64,
    /* Below this, the script around a SCAN costs the server more than the SCAN itself. */
    MIN_BATCH_KEYS = 500,
    MAX_BATCH_KEYS = 800, /* the longest array that wire/reader.c accepts in a reply */
    US_PER_KEY = 4,       /* batch time per key, including the network round trip */
    PROGRESS_MS = 1000,
    PATTERN_BYTES = 2 * KEY_MAX_BYTES + NAME_MAX_BYTES + 2
};

/* A request that reads the state of one lock. */
struct peek_request {
    struct store_lock *store_lock; /* NULL: this entry is unused */
    struct scanned_lock *lock_found;
    /* Receives the list of holders of a shared lock or semaphore. NULL in the first request for a
     * lock, which only counts its holders. */
    struct holding *holders;
    struct last_result history;
    struct events events;
};

/* The state of the key scan on one server. A cluster or proxy chooses the server by a request's
 * key, so the member `key` determines which server is scanned. */
struct shard_scan {
    struct scan_state *state;
    struct shard_scan *next;
    struct store_lock *store_lock; /* NULL: the scan has not started */
    struct listing listing;
    /* When the current batch was requested, and the shortest time that a batch has taken so far. */
    int64_t begun_us, best_us;
    uint64_t scanned;
    bool is_first;
    /* This scan was the first to reach its server, so it continues. Later scans of the same server
     * stop after one batch. */
    bool is_scanner;
    char key[KEY_MAX_BYTES + 1];
};

struct scan_state {
    struct lock_scan *scan;
    struct table found;
    struct shard_scan *first, *last;
    /* True once the cluster has listed its primaries. Each scan after `first` then covers one
     * primary. */
    bool has_cluster_map;
    struct peek_request peeks[MAX_PEEKS];
    /* The number of locks whose state was requested, and the number of those requests that await a
     * reply. */
    unsigned peeked, pending_peeks;
    unsigned pending_batches; /* shard scans with a batch in flight */
    int64_t next_progress_ms; /* when to call the `progress` callback next */
    unsigned capacity;        /* allocated entries of the `locks` array */
    bool no_memory;
    char begins[KEY_MAX_BYTES + 1], strings[PATTERN_BYTES];
};

/* ---- collecting locks ---- */

static bool is_already_found(const struct scan_state *s, const char *key, uint64_t hash) {
    struct table_entry *entry = table_first(&s->found, hash);

    for (; entry; entry = table_next(entry))
        if (strcmp(((struct scanned_lock *)entry->owner)->key, key) == 0)
            return true;
    return false;
}

/* Grows the `locks` array if it is full. Returns false if out of memory. */
static bool grow_locks(struct scan_state *s) {
    struct lock_scan *scan = s->scan;
    struct scanned_lock **larger;

    if (scan->count < s->capacity)
        return true;
    s->capacity = s->capacity ? 2 * s->capacity : MAX_PEEKS;
    larger = realloc(scan->locks, s->capacity * sizeof(struct scanned_lock *));
    if (larger)
        scan->locks = larger;
    return larger != NULL;
}

/* Adds `key` to the result if it matches the pattern and is not there yet. */
static void add_key(struct scan_state *s, const char *key, bool is_only_string) {
    struct lock_scan *scan = s->scan;
    uint64_t hash = text_hash(key, strlen(key));
    struct scanned_lock *lock;

    if (s->no_memory || !text_begins(key, scan->prefix) || !key[strlen(scan->prefix)] ||
        fnmatch(scan->pattern, key + strlen(scan->prefix), 0) != 0 ||
        is_already_found(s, key, hash))
        return;
    lock = grow_locks(s) ? calloc(1, sizeof *lock + strlen(key) + 1) : NULL;
    if (!lock) {
        s->no_memory = true;
        return;
    }
    memcpy(lock->key, key, strlen(key));
    lock->string = is_only_string;
    lock->by_key = (struct table_entry){.owner = lock, .hash = hash};
    table_add(&s->found, &lock->by_key);
    scan->locks[scan->count++] = lock;
}

/* The `found` callback of struct listing. */
static void on_key_found(void *arg, const char *key) {
    const struct shard_scan *shard = arg;

    add_key(shard->state, key, shard->listing.strings != NULL);
}

/* For a pattern without a wildcard on a server: adds that lock if a scan would find it. Returns
 * PENDING if a scan is needed after all. That is also so if the key cannot be read: only a scan
 * tells a damaged lock from an application's key, and reports a part of a cluster as missing. */
static enum outcome look_up_single_name(struct scan_state *s, struct error *why) {
    static struct waiter none;
    struct lock_scan *scan = s->scan;
    static struct events events;
    struct last_result history;
    const struct request peek = {.kind = REQ_PEEK,
                                 .peek.waiters = &none,
                                 .peek.history = &history,
                                 .peek.events = &events};
    struct store_lock *at;
    struct answer answer;
    enum outcome outcome;
    bool has_key, has_record;

    if (!scan->address || scan->address->kind == ADDRESS_LOCAL ||
        strcmp(s->begins + strlen(scan->prefix), scan->pattern) != 0 ||
        !(at = store_lock_new(scan->store, s->begins, NULL)))
        return PENDING;
    outcome =
        lock_request_sync(at, scan->loop, &peek, connect_deadline_ms(scan->connect), &answer, why);
    store_lock_free(at);
    if (outcome == STOPPED)
        return STOPPED;
    if (outcome != DONE && why->cause == CAUSE_UNREACHABLE &&
        scan->address->topology != ADDRESS_CLUSTER)
        return FAILED;
    if (outcome != DONE || answer.doubt || answer.members.strangers)
        return PENDING;
    scan->scanned = 1;
    scan->members.count = answer.members.count;
    scan->members.silent = answer.members.silent & ~answer.members.unreadable;
    has_key = answer.ttl_ms != 0;
    answer.ttl_ms = 0;
    if (answer.grace.is_of_start)
        answer.grace.left_ms = 0;
    has_record = events.count || !report_lock_is_unknown(&answer, &history);
    if (has_record || (has_key && scan->strings))
        add_key(s, s->begins, !has_record);
    return DONE;
}

/* ---- scanning in batches ---- */

static void request_batch(struct shard_scan *shard) {
    const struct lock_scan *scan = shard->state->scan;
    const struct request request = {.kind = REQ_LIST,
                                    .listing = &shard->listing,
                                    .retry.patient = scan->deadline_ms != 0};

    shard->begun_us = clock_now_us();
    shard->state->pending_batches++;
    store_begin(shard->store_lock, &request,
                request.retry.patient ? scan->deadline_ms : connect_deadline_ms(scan->connect));
}

/* Appends a shard scan to the list without starting it. Returns NULL if out of memory. */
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

/* The `shard` callback of struct listing: adds a scan for one primary of the cluster. */
static void on_primary_found(void *arg, const char *key) {
    struct scan_state *s = ((struct shard_scan *)arg)->state;

    s->has_cluster_map = true;
    add_shard_scan(s, key, MIN_BATCH_KEYS);
}

/* Adds a scan that tries to discover another shard behind a proxy. A proxy chooses the shard by the
 * key of a request, so each scan sends a dummy key that contains `number`. The key begins with the
 * scanned prefix, so that the user's ACL allows it. The number comes before the fixed suffix,
 * because some hash functions distribute keys badly if they differ only at the end. */
static void add_shard_discovery_scan(struct scan_state *s, unsigned number) {
    char own[24] = "vlock-list", key[KEY_MAX_BYTES + 1];
    struct shard_scan *shard;

    if (number)
        snprintf(own, sizeof own, "%u-vlock-list", number);
    snprintf(key, sizeof key, "%.*s%s", (int)(KEY_MAX_BYTES - strlen(own)), s->begins, own);
    shard = add_shard_scan(s, key, number ? 1 : MIN_BATCH_KEYS);
    if (shard && !number)
        shard->listing.shard = on_primary_found;
}

/* Starts the scan `shard` and all scans after it in the list. */
static void start_shard_scans(struct scan_state *s, struct shard_scan *shard) {
    for (; shard && !s->no_memory; shard = shard->next) {
        shard->store_lock = store_lock_new(s->scan->store, shard->key, shard);
        if (shard->store_lock)
            request_batch(shard);
        else
            s->no_memory = true;
    }
}

/* Makes the batches larger for a distant server, where the round trips take most of the time. The
 * fastest batch so far is the estimate of a round trip. */
static void adapt_batch_size(struct shard_scan *shard) {
    int64_t took_us = clock_now_us() - shard->begun_us;
    unsigned max_keys;

    if (shard->best_us == 0 || took_us < shard->best_us)
        shard->best_us = took_us;
    max_keys = shard->best_us < MAX_BATCH_KEYS * US_PER_KEY ? (unsigned)shard->best_us / US_PER_KEY
                                                            : MAX_BATCH_KEYS;
    shard->listing.most = max_keys > MIN_BATCH_KEYS ? max_keys : MIN_BATCH_KEYS;
}

/* Handles the reply to the first batch of `shard`, and makes it the scan responsible for the server
 * that replied. Returns false if another scan already covers that server. The very first scan also
 * starts the probes for other shards. */
static bool assign_server_to_scan(struct scan_state *s, struct shard_scan *shard) {
    for (const struct shard_scan *other = s->first; other; other = other->next) {
        if (!other->is_scanner || other->listing.server != shard->listing.server)
            continue;
        /* Two scans have reached the same primary. So a hash slot has moved, and another primary
         * will not be scanned. */
        if (s->has_cluster_map)
            error_set(&s->scan->missing, FAILED, EXIT_UNREACHABLE,
                      "slots of the cluster moved during the scan: retry");
        return false;
    }
    shard->is_scanner = true;
    if (shard->listing.moves_away)
        error_set(
            &s->scan->missing, FAILED, EXIT_UNREACHABLE,
            "a slot is moving to a node that has no slot yet, and cannot be searched: retry soon");
    if (!s->has_cluster_map && (!shard->is_first || shard->listing.is_shard))
        s->scan->sharded = true;
    if (!shard->is_first)
        return true;
    shard->listing.shard = NULL;
    for (unsigned i = 1; shard->listing.server && i < PROBE_KEYS; i++)
        add_shard_discovery_scan(s, i);
    start_shard_scans(s, shard->next);
    return true;
}

static void update_totals(struct scan_state *s) {
    struct lock_scan *scan = s->scan;

    scan->keys = scan->scanned = 0;
    for (const struct shard_scan *shard = s->first; shard; shard = shard->next) {
        scan->keys += shard->is_scanner ? shard->listing.keys : 0;
        scan->scanned += shard->scanned;
        if (shard->is_first) {
            scan->unreadable = shard->listing.unreadable;
            memcpy(scan->damaged, shard->listing.damaged, sizeof scan->damaged);
        }
    }
}

static void continue_shard_scan(struct scan_state *s, struct shard_scan *shard) {
    struct listing *listing = &shard->listing;
    uint64_t scanned = shard->scanned + listing->most;

    if (shard->is_scanner) /* do not time the first batch, which includes connecting */
        adapt_batch_size(shard);
    else if (!assign_server_to_scan(s, shard))
        return;
    shard->scanned = listing->next && scanned < listing->keys ? scanned : listing->keys;
    if (listing->next) {
        request_batch(shard);
    } else if (s->scan->strings && !listing->strings) {
        listing->strings = s->strings; /* scan again, this time for string keys */
        shard->scanned = 0;
        request_batch(shard);
    }
    update_totals(s);
}

/* If the error affects only one primary of a cluster, records it in `missing` and returns true: the
 * other primaries can still be scanned. */
static bool record_missing_primary(struct scan_state *s, const struct error *why) {
    if (!s->has_cluster_map || (why->cause != CAUSE_UNREACHABLE && why->cause != CAUSE_TOPOLOGY))
        return false;
    if (!*s->scan->missing.text)
        s->scan->missing = *why;
    return true;
}

/* Handles the reply to one batch. Returns false if the whole scan must fail. A probe that gets
 * CAUSE_TOPOLOGY only shows that the store is sharded: a cluster node refuses the keys of other
 * nodes, and the URL may not allow us to follow it there. */
static bool on_batch_reply(struct scan_state *s, struct shard_scan *shard,
                           const struct store_event *event) {
    s->pending_batches--;
    if (event->outcome == DONE && shard->is_first && s->has_cluster_map) {
        s->scan->sharded = shard->listing.is_shard;
        start_shard_scans(s, shard->next);
    } else if (event->outcome == DONE) {
        continue_shard_scan(s, shard);
    } else if (!s->has_cluster_map && !shard->is_first && event->why.cause == CAUSE_TOPOLOGY) {
        s->scan->sharded = true;
    } else {
        return record_missing_primary(s, &event->why);
    }
    return true;
}

/* ---- peek requests ---- */

static void request_lock_state(struct scan_state *s, struct peek_request *peek,
                               struct scanned_lock *lock_found) {
    static struct waiter none;
    struct request request = {.kind = REQ_PEEK,
                              .peek.waiters = &none,
                              .peek.holders = peek->holders,
                              .peek.holders_room = peek->holders ? REPORT_LISTED : 0,
                              .peek.history = s->scan->histories ? &peek->history : NULL};

    if (s->scan->on_events)
        request = (struct request){.kind = REQ_PEEK, .peek.history = &peek->history};
    if (s->scan->on_events || s->scan->failures || s->scan->releases) {
        events_clear(&peek->events);
        peek->events.need = s->scan->failures      ? NEED_LAST_FAILURE
                            : s->scan->releases    ? NEED_LAST_END
                            : s->scan->only_failed ? NEED_ALL_IF_FAILED
                                                   : NEED_ALL_EVENTS;
        request.peek.events = &peek->events;
    }
    peek->lock_found = lock_found;
    peek->store_lock = store_lock_new(s->scan->store, lock_found->key, peek);
    if (!peek->store_lock) {
        s->no_memory = true;
        return;
    }
    s->pending_peeks++;
    store_begin(peek->store_lock, &request, connect_deadline_ms(s->scan->connect));
}

static void request_more_lock_states(struct scan_state *s) {
    if (s->scan->only_names)
        s->peeked = s->scan->count;
    for (unsigned i = 0; i < MAX_PEEKS && s->peeked < s->scan->count && !s->no_memory; i++)
        if (!s->peeks[i].store_lock)
            request_lock_state(s, &s->peeks[i], s->scan->locks[s->peeked++]);
}

static void free_state_request(struct peek_request *peek) {
    store_lock_free(peek->store_lock);
    peek->store_lock = NULL;
    free(peek->holders);
    peek->holders = NULL;
}

/* Saves the reply to a state query (peek) in the lock's struct scanned_lock. If the lock has
 * several holders, first sends a second query that lists them. Returns false if the whole scan must
 * fail. */
static bool on_lock_state_reply(struct scan_state *s, struct peek_request *peek,
                                const struct store_event *event) {
    struct scanned_lock *lock_found = peek->lock_found;
    bool has_holders = peek->holders != NULL;
    unsigned stopping = has_holders ? report_count_stopping(&event->answer, peek->holders)
                                    : event->answer.grant.stopping;

    free_state_request(peek);
    s->pending_peeks--;
    if (event->outcome != DONE)
        return record_missing_primary(s, &event->why) ||
               s->scan->on_error(s->scan->arg, lock_found->key, &event->why);
    if (s->scan->on_events) {
        s->no_memory =
            s->no_memory || !s->scan->on_events(s->scan->arg, lock_found->key, &event->answer,
                                                &peek->history, &peek->events);
        return true;
    }
    /* If the lock has several holders, list them with a second request, to count how many of them
     * `vlock stop` is stopping. */
    if (!has_holders && event->answer.holding > 1) {
        peek->holders = calloc(REPORT_LISTED, sizeof *peek->holders);
        s->no_memory = s->no_memory || !peek->holders;
        if (peek->holders)
            request_lock_state(s, peek, lock_found);
        return true;
    }
    lock_found->stopping = stopping;
    lock_found->answer = holder_pack(&event->answer);
    /* Only vlock gives a key a fencing number, so a key that has one by now is certainly a lock. */
    lock_found->string = lock_found->string && !event->answer.fence;
    if (s->scan->histories)
        lock_found->history = last_result_pack(&peek->history);
    if (s->scan->failures)
        lock_found->failure_ms = timeline_last_failure_ms(&peek->events, &peek->history);
    if (s->scan->releases &&
        !timeline_find_last_release(&peek->events, &peek->history, &lock_found->release))
        s->no_memory = true;
    s->no_memory =
        s->no_memory || !lock_found->answer || (s->scan->histories && !lock_found->history);
    return true;
}

/* ---- the main loop ---- */

static bool is_shard_scan(const struct scan_state *s, const struct store_lock *at) {
    for (const struct shard_scan *shard = s->first; shard; shard = shard->next)
        if (shard->store_lock == at)
            return true;
    return false;
}

static void merge_quorum_member_status(struct members *all, const struct members *reply) {
    all->count = reply->count;
    all->silent |= reply->silent & ~reply->unreadable;
    all->unreadable |= reply->unreadable;
    all->strangers |= reply->strangers;
}

/* Handles all replies that the store has received so far. */
static enum outcome handle_replies(struct scan_state *s, struct error *why) {
    struct store_event event = {0};

    while (store_next(s->scan->store, &event)) {
        if (event.type != STORE_ANSWERED)
            continue;
        if (is_shard_scan(s, event.lock) ? !on_batch_reply(s, event.lock->owner, &event)
                                         : !on_lock_state_reply(s, event.lock->owner, &event)) {
            error_set(why, FAILED, event.why.status, "%s", event.why.text);
            error_copy_detail(why, &event.why);
            return error_set_cause(why, event.why.cause, FAILED);
        }
        if (event.outcome == DONE) {
            s->scan->answered_ms = clock_now_ms();
            merge_quorum_member_status(&s->scan->members, &event.answer.members);
        }
        if (s->no_memory)
            return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
        event = (struct store_event){0};
    }
    return DONE;
}

static enum outcome run_scan_loop(struct scan_state *s, struct error *why) {
    struct lock_scan *scan = s->scan;
    enum outcome outcome = look_up_single_name(s, why);

    if (outcome == PENDING)
        add_shard_discovery_scan(s, 0);
    else if (outcome != DONE)
        return outcome;
    start_shard_scans(s, s->first);
    while (s->no_memory || s->pending_batches || s->pending_peeks || s->peeked < scan->count) {
        int64_t now_ms = clock_now_ms();

        if (handle_replies(s, why) != DONE)
            return FAILED;
        request_more_lock_states(s);
        if (s->no_memory)
            return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
        if (now_ms >= s->next_progress_ms) {
            s->next_progress_ms = now_ms + PROGRESS_MS;
            if (!scan->only_names && !scan->progress(scan->arg, scan))
                return error_set(why, STOPPED, EXIT_UNREACHABLE, "stopped");
        }
        if ((s->pending_batches || s->pending_peeks) &&
            lock_poll_sleep(scan->store, scan->loop, s->next_progress_ms) == WAKE_STOP)
            return STOPPED;
    }
    return DONE;
}

/* Sets s->begins to the text with which every matching key starts: the prefix, followed by the
 * pattern up to its first special character. */
static void build_key_prefix(struct scan_state *s) {
    const char *pattern = s->scan->pattern;
    char *to = stpcpy(s->begins, s->scan->prefix);
    size_t plain = strcspn(pattern, "*?[\\"), room = (size_t)(s->begins + KEY_MAX_BYTES - to);

    memcpy(to, pattern, plain < room ? plain : room);
}

/* Sets s->strings to the pattern for SCAN MATCH: the escaped prefix, then the user's pattern. From
 * the first bracket or backslash on, the user's pattern is replaced by `*`. SCAN and fnmatch(3)
 * interpret brackets differently, so only fnmatch() checks that part. */
static void build_scan_pattern(struct scan_state *s) {
    char *to = s->strings;
    size_t plain;

    for (const char *at = s->scan->prefix; *at; at++) {
        if (strchr("*?[]\\", *at))
            *to++ = '\\';
        *to++ = *at;
    }
    plain = strcspn(s->scan->pattern, "[\\");
    memcpy(to, s->scan->pattern, plain);
    to[plain] = s->scan->pattern[plain] ? '*' : '\0';
}

enum outcome lock_scan_run(struct lock_scan *scan, struct error *why) {
    struct scan_state *s = calloc(1, sizeof *s);
    enum outcome outcome;

    if (!s)
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    s->scan = scan;
    s->next_progress_ms = clock_now_ms() + PROGRESS_MS;
    build_key_prefix(s);
    build_scan_pattern(s);
    outcome = run_scan_loop(s, why);
    for (unsigned i = 0; i < MAX_PEEKS; i++)
        free_state_request(&s->peeks[i]);
    for (struct shard_scan *shard = s->first, *next; shard; shard = next) {
        next = shard->next;
        store_lock_free(shard->store_lock);
        free(shard);
    }
    table_free(&s->found);
    free(s);
    return outcome;
}

void scanned_lock_free(struct scanned_lock *lock) {
    free(lock->answer);
    free(lock->history);
    free(lock->release.event);
    free(lock);
}

void lock_scan_free(struct lock_scan *scan) {
    for (unsigned i = 0; i < scan->count; i++)
        scanned_lock_free(scan->locks[i]);
    free(scan->locks);
    scan->locks = NULL;
    scan->count = 0;
}
