/* outage.c - the events `unreachable` and `reachable`, and the probe. */
#include <stdio.h>

#include "base/clock.h"
#include "session/state.h"

enum {
    OUTAGE_MS = 1000, /* shorter outages are not reported */
    PROBE_MS = 500    /* delay before the first probe, and between probes */
};

void outage_on_change(void *arg, int64_t since_ms) {
    ((struct outage *)arg)->since_ms = since_ms;
}

void outage_end_probe(struct outage *outage) {
    store_lock_free(outage->probe.at);
    outage->probe.at = NULL;
}

/* Sends a read-only request to test whether the store is back. Its key begins with the prefix,
 * because an ACL may permit no other keys. */
static void begin_probe(struct session *s) {
    const struct request peek = {.kind = REQ_PEEK, .retry.patient = true};
    struct outage *outage = &s->outage;

    snprintf(outage->key, sizeof outage->key, "%svlock-probe", s->set->prefix);
    outage->probe.at = store_lock_new(s->set->store, outage->key, &outage->probe);
    if (outage->probe.at)
        store_begin(outage->probe.at, &peek, connect_deadline_ms(s->set->connect));
    else
        s->no_memory = true;
}

void outage_on_probe_done(struct session *s) {
    outage_end_probe(&s->outage);
    s->outage.probed_ms = clock_now_ms();
}

static int64_t next_probe_ms(const struct outage *outage) {
    if (!outage->since_ms || outage->probe.at)
        return CLOCK_NEVER;
    return (outage->probed_ms > outage->since_ms ? outage->probed_ms : outage->since_ms) + PROBE_MS;
}

int64_t outage_due_ms(const struct session *s) {
    const struct outage *outage = &s->outage;
    bool unreported =
        outage->since_ms && !outage->reported && replies_pending(&s->replies) < MAX_PENDING_OUTPUT;

    return clock_earlier(next_probe_ms(outage),
                         unreported ? outage->since_ms + OUTAGE_MS : CLOCK_NEVER);
}

void outage_poll(struct session *s) {
    struct outage *outage = &s->outage;
    struct reply reply = {.status = EXIT_DONE, .word = "reachable"};
    bool unreachable = outage->since_ms && clock_now_ms() >= outage->since_ms + OUTAGE_MS;

    if (!outage->since_ms)
        outage_end_probe(outage);
    else if (clock_now_ms() >= next_probe_ms(outage))
        begin_probe(s);
    if (unreachable == outage->reported || replies_pending(&s->replies) >= MAX_PENDING_OUTPUT)
        return;
    outage->reported = unreachable;
    if (unreachable)
        reply = (struct reply){.status = EXIT_UNREACHABLE,
                               .word = "unreachable",
                               .ttl_ms = handles_shortest_lease_ms(s)};
    replies_add(&s->replies, NULL, &reply);
}
