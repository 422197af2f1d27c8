/* lock_scan.h - finds all locks of a store, and reads the state of each.
 *
 *     struct lock_scan scan = {.store = ..., .pattern = "deploy*", ...};
 *     outcome = lock_scan_run(&scan, &why);
 *     ... scan.locks[0] to scan.locks[scan.count - 1] ...
 *     lock_scan_free(&scan);
 *
 * A server keeps no list of its locks, so all its keys are scanned, in batches that take the server
 * less than a millisecond. Each server has one batch in flight at a time, alongside the peek
 * requests for the locks already found.
 *
 * A pattern without a wildcard needs no scan: that one lock is read directly.
 *
 * A cluster lists its primaries, and each primary is scanned. If one fails, the others are still
 * scanned, and `missing` holds the error.
 *
 * One address may also hide several servers: a proxy routes each request to a shard by its key, and
 * need not reveal that. So the first batch is repeated with many different keys, and each distinct
 * server that replies is scanned. This may still miss a shard, so `sharded` is then set. */
#ifndef VLOCK_CLI_VIEW_LOCK_SCAN_H
#define VLOCK_CLI_VIEW_LOCK_SCAN_H

#include <stdbool.h>
#include <stdint.h>

#include "base/loop.h"
#include "base/outcome.h"
#include "base/table.h"
#include "cli/view/timeline.h"
#include "conf/address/address.h"
#include "conf/connect.h"
#include "lock/holder.h"
#include "store/store.h"

struct scanned_lock {
    struct table_entry by_key;
    struct packed *answer;  /* the lock's state; NULL if it could not be read, or not in time */
    struct packed *history; /* the last result; NULL: not requested */
    int64_t failure_ms;     /* with `failures`: when the last failure ended; 0: none is known */
    int64_t rank;           /* a sort key that the caller may set */
    unsigned stopping;      /* how many of its holders are being stopped */
    bool string;            /* found only by the scan for string keys, so it may not be a lock */
    struct timeline_row release; /* with `releases`: see timeline_find_last_release() */
    char key[];
};

struct lock_scan {
    /* set by the caller */
    struct store *store;
    struct loop *loop;
    const struct connect_options *connect;
    const struct address *address; /* the store; NULL: always scan */
    const char *prefix;            /* the key prefix that precedes every lock name */
    const char *pattern;           /* the fnmatch(3) pattern that lock names must match */
    bool strings;     /* also find all matching string keys, as other clients' locks are strings */
    bool histories;   /* also read the last result of each lock */
    bool failures;    /* with `histories`: also find the last failure of each lock */
    bool releases;    /* with `histories`, instead of that: also find its last release */
    bool only_failed; /* with `on_events`: see NEED_ALL_IF_FAILED in events.h */
    bool only_names;  /* only collect the keys: read no lock's state, and call neither callback */
    int64_t deadline_ms; /* if not 0: retry through an outage, but only until this time */
    /* Called once a second. Returns false to stop the scan. */
    bool (*progress)(void *arg, const struct lock_scan *scan);
    /* Called if the state of a lock cannot be read. Returns false to stop the scan. */
    bool (*on_error)(void *arg, const char *key, const struct error *why);
    /* If not NULL, this gets the past of each lock, and `locks` keeps only the keys. Returns false
     * if out of memory. */
    bool (*on_events)(void *arg, const char *key, const struct answer *answer,
                      const struct last_result *history, const struct events *events);
    void *arg;
    /* the result */
    struct scanned_lock **locks;
    unsigned count;
    uint64_t scanned, keys; /* keys examined so far, and total number of keys; 0: unknown */
    int64_t answered_ms;    /* when the store last answered (CLOCK_BOOTTIME); 0: never */
    bool sharded;           /* the store has several shards, and some may have been missed */
    struct error missing;   /* why a cluster primary was not scanned; empty if all were */
    struct members members; /* quorum only: the status of the members, merged from all replies */
    /* For a store in a directory: `unreadable` counts other users' files that could not be read,
     * and `damaged` names a damaged file, or is empty. */
    unsigned unreadable;
    char damaged[256];
};

/* Runs the scan and fills in the result, even if the scan ends early. Returns DONE; STOPPED if the
 * event loop had to stop or `progress` returned false; or FAILED, with the reason in `why`. */
enum outcome lock_scan_run(struct lock_scan *scan, struct error *why);

/* Frees a lock that the caller has taken out of `locks`. */
void scanned_lock_free(struct scanned_lock *lock);

void lock_scan_free(struct lock_scan *scan);

#endif
