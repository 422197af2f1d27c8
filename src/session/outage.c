/* outage.c - notifies the client when the store stops responding, and when it responds again.
 *
 * Only a request can detect that the store is back, and a session whose locks are all lost sends
 * none. So during an outage the session repeats a read-only request of its own, the probe. Any
 * reply counts, even an error. */
#include "base/clock.h"
#include "session/internal.h"

enum {
    OUTAGE_MS = 1000, /* shorter outages are not reported */
    PROBE_MS = 500    /* delay before the first probe, and between probes */
};

void session_on_outage(void *arg, int64_t since_ms) {
    ((struct session *)arg)->outage.since_ms = since_ms;
}

/* Returns the shortest remaining lease of all held locks, in ms; 0 if none of them expires. */
static int64_t shortest_lease_ms(const struct session *s) {
    int64_t now_ms = clock_now_ms(), ends_ms = CLOCK_NEVER;

    for (struct table_entry *entry = table_walk(&s->handles, NULL); entry;
         entry = table_walk(&s->handles, entry)) {
        const struct handle *h = entry->owner;

        if (h->state == HANDLE_HELD || h->state == HANDLE_CHANGING)
            ends_ms = clock_earlier(ends_ms, lock_ends_ms(&h->lock));
    }
    return ends_ms == CLOCK_NEVER ? 0 : ends_ms > now_ms ? ends_ms - now_ms : 1;
}

static void end_probe(struct outage *outage) {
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

void session_on_probe_done(struct session *s) {
    end_probe(&s->outage);
    s->outage.probed_ms = clock_now_ms();
}

static int64_t next_probe_ms(const struct outage *outage) {
    if (!outage->since_ms || outage->probe.at)
        return CLOCK_NEVER;
    return (outage->probed_ms > outage->since_ms ? outage->probed_ms : outage->since_ms) + PROBE_MS;
}

int64_t session_outage_due_ms(const struct session *s) {
    const struct outage *outage = &s->outage;
    bool unreported =
        outage->since_ms && !outage->reported && session_pending_output(s) < MAX_PENDING_OUTPUT;

    return clock_earlier(next_probe_ms(outage),
                         unreported ? outage->since_ms + OUTAGE_MS : CLOCK_NEVER);
}

void session_poll_outage(struct session *s) {
    struct outage *outage = &s->outage;
    struct reply reply = {.status = EXIT_DONE, .word = "reachable"};
    bool unreachable = outage->since_ms && clock_now_ms() >= outage->since_ms + OUTAGE_MS;

    if (!outage->since_ms)
        end_probe(outage);
    else if (clock_now_ms() >= next_probe_ms(outage))
        begin_probe(s);
    if (unreachable == outage->reported || session_pending_output(s) >= MAX_PENDING_OUTPUT)
        return;
    outage->reported = unreachable;
    if (unreachable)
        reply = (struct reply){.status = EXIT_UNREACHABLE,
                               .word = "unreachable",
                               .ttl_ms = shortest_lease_ms(s)};
    session_write_reply(s, NULL, &reply);
}
