/* outage.h - notifies the client when the store stops responding, and when it responds again.
 *
 * Only a request can detect that the store is back, and a session whose locks are all lost sends
 * none. So during an outage the session repeats a read-only request of its own, the probe. Any
 * reply counts, even an error. */
#ifndef VLOCK_SESSION_OUTAGE_H
#define VLOCK_SESSION_OUTAGE_H

#include "lock/lock.h"

struct session;

struct outage {
    int64_t since_ms; /* when the store stopped responding; 0: it is responding */
    bool reported;    /* the `unreachable` event was written */
    /* A dummy lock, never acquired, for the read-only request that tests whether the store is back.
     * `probe.at` is NULL unless that request is in flight. */
    struct lock probe;
    int64_t probed_ms;           /* when the last probe ended */
    char key[KEY_MAX_BYTES + 1]; /* the key that the probe reads */
};

/* Callback (connect_options.on_outage) that records since when the store has not responded; 0 if it
 * responds. `arg` is the struct outage. */
void outage_on_change(void *arg, int64_t since_ms);

/* Writes one `unreachable` event when the store stops responding and one `reachable` event when it
 * is back, and sends the probes in between. Call it in each loop iteration, and no later than
 * outage_due_ms(). */
void outage_poll(struct session *s);
int64_t outage_due_ms(const struct session *s);

/* Call it when the request that tests whether the store is back has been answered or has failed. */
void outage_on_probe_done(struct session *s);

/* Cancels that request, if it is in flight. */
void outage_end_probe(struct outage *outage);

#endif
