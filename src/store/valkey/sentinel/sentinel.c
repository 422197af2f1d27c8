/* sentinel.c - queries all Sentinels, and chooses the primary from their reports: see
 * sentinel_next(). */
#include "store/valkey/sentinel/sentinel.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "store/valkey/sentinel/peer.h"
#include "wire/wire.h"

void sentinel_query(struct sentinel *sentinel) {
    if (sentinel->asking)
        return;
    sentinel->asking = true;
    sentinel->agreed = false;
    sentinel->asked_ms = clock_now_ms();
    sentinel->patient_until_ms = clock_after(clock_now_ms(), sentinel->connect->reply_timeout_ms);
    for (unsigned i = 0; i < sentinel->count; i++) {
        sentinel->reports[i].state = SENTINEL_ASKED;
        sentinel->peers[i].tries_ms = clock_now_ms();
        if (!sentinel->peers[i].silent_ms)
            sentinel->peers[i].silent_ms = sentinel->asked_ms;
        sentinel_peer_query(sentinel, &sentinel->peers[i]);
    }
}

void sentinel_refresh(struct sentinel *sentinel) {
    for (unsigned i = 0; i < sentinel->count; i++)
        if (wire_is_open(sentinel->peers[i].wire) && !sentinel->peers[i].unanswered)
            sentinel_peer_query(sentinel, &sentinel->peers[i]);
}

/* Returns true if the Sentinels may still agree on a primary for the pending query. */
static bool sentinels_may_still_agree(const struct sentinel *sentinel,
                                      const struct sentinel_choice *choice) {
    if (sentinel_find_faulty_peer(sentinel))
        return false;
    for (unsigned i = 0; i < sentinel->count; i++)
        if (sentinel->reports[i].state == SENTINEL_ASKED)
            return true;
    return choice->verdict == SENTINELS_FAIL_OVER && sentinel->patient_until_ms;
}

/* Returns true if the current primary must be abandoned. That needs no majority: one Sentinel with
 * a higher epoch proves a failover. A majority for another primary proves it with any epoch,
 * because epochs are reset when Sentinels are set up again. */
static bool primary_was_replaced(struct sentinel *sentinel, const struct sentinel_choice *choice) {
    const struct sentinel_report *newest = &sentinel->reports[choice->newest];

    if (!sentinel->informant)
        return false;
    if (sentinel_same_primary(newest, &sentinel->current)) {
        sentinel->current.epoch = newest->epoch;
        return false;
    }
    if (newest->down || newest->epoch > sentinel->current.epoch)
        return !newest->down;
    /* With two Sentinels each alone is a majority, so also require that the one which named the
     * current primary no longer does. */
    return choice->verdict == SENTINELS_AGREE &&
           (sentinel->count != 2 ||
            !sentinel_same_primary(sentinel->informant->report, &sentinel->current));
}

bool sentinel_next(struct sentinel *sentinel, enum outcome *outcome, struct endpoint *primary,
                   struct error *why) {
    struct sentinel_choice choice;

    for (unsigned i = 0; i < sentinel->count; i++)
        sentinel_peer_process_events(sentinel, &sentinel->peers[i]);
    if (sentinel->asking && sentinel->patient_until_ms &&
        clock_now_ms() >= sentinel->patient_until_ms) {
        sentinel->patient_until_ms = 0;
        sentinel->changed = true;
    }
    if (!sentinel->changed)
        return false;
    sentinel->changed = false;
    choice = sentinel_choose(sentinel->reports, sentinel->count, clock_now_ms());
    if (sentinel->asking ? choice.verdict == SENTINELS_AGREE
                         : choice.newest >= 0 && primary_was_replaced(sentinel, &choice)) {
        sentinel->informant = &sentinel->peers[choice.newest];
        sentinel->current = sentinel->reports[choice.newest];
        *primary = sentinel->current.primary;
        sentinel->agreed = true;
        *outcome = DONE;
    } else if (sentinel->asking && !sentinels_may_still_agree(sentinel, &choice)) {
        *outcome = sentinel_explain_failure(sentinel, why);
    } else {
        return false;
    }
    sentinel->asking = false;
    return true;
}

void sentinel_record_used_primary(struct sentinel *sentinel,
                                  const char history[SENTINEL_RUN_BYTES]) {
    memcpy(sentinel->history, history, sizeof sentinel->history);
    sentinel->used = sentinel->current;
}

bool sentinel_take_failover(struct sentinel *sentinel) {
    bool saw_failover = sentinel->saw_failover;

    sentinel->saw_failover = false;
    return saw_failover;
}

/* ---- event loop and lifetime ---- */

void sentinel_before_poll(struct sentinel *sentinel, struct pollset *pollset) {
    for (unsigned i = 0; i < sentinel->count; i++) {
        wire_before_poll(sentinel->peers[i].wire, pollset);
        pollset_wake_by(pollset, sentinel->peers[i].due_ms);
    }
    if (sentinel->asking && sentinel->patient_until_ms)
        pollset_wake_by(pollset, sentinel->patient_until_ms);
}

void sentinel_after_poll(struct sentinel *sentinel, const struct pollset *pollset) {
    for (unsigned i = 0; i < sentinel->count; i++)
        wire_after_poll(sentinel->peers[i].wire, pollset);
}

void sentinel_drop(struct sentinel *sentinel) {
    sentinel->asking = sentinel->changed = false;
    for (unsigned i = 0; i < sentinel->count; i++) {
        wire_disconnect(sentinel->peers[i].wire);
        sentinel->peers[i].unanswered = 0;
        sentinel->peers[i].due_ms = CLOCK_NEVER;
    }
}

void sentinel_free(struct sentinel *sentinel) {
    for (unsigned i = 0; sentinel && i < sentinel->count; i++)
        wire_free(sentinel->peers[i].wire);
    free(sentinel);
}

struct sentinel *sentinel_new(const struct address *url, const struct connect_options *connect) {
    struct sentinel *sentinel = calloc(1, sizeof *sentinel + url->host_count * sizeof(struct peer));

    if (!sentinel)
        return NULL;
    sentinel->url = url;
    sentinel->connect = connect->sentinel;
    sentinel->count = url->host_count;
    for (unsigned i = 0; i < sentinel->count; i++) {
        if (!sentinel_peer_init(sentinel, i)) {
            sentinel_free(sentinel);
            return NULL;
        }
    }
    return sentinel;
}
