/* outage.c - records a node's outages, and caches its server's run id. Both tell a holder whether
 * the server may have lost its lock: see lock/reclaim.c. */
#include <string.h>

#include "base/clock.h"
#include "store/valkey/node/node.h"

enum { KNOWN_MS = 1000 }; /* how long a run id is cached */

/* One broken connection does not count as an outage, because some proxies close it at HELLO. */
void node_record_outage(struct node *node, enum attempt_end end) {
    struct node_outage *outage = &node->outage;
    bool is_cut = end == ATTEMPT_DISCONNECTED || end == ATTEMPT_TIMED_OUT;

    if (is_cut ? outage->was_cut : end == ATTEMPT_NOT_SENT)
        outage->grace_ms = CLOCK_NEVER;
    outage->was_cut = outage->was_cut || is_cut;
}

void node_move_outage(struct node *from, struct node *to) {
    if (from->outage.grace_ms != CLOCK_NEVER)
        return;
    to->outage.grace_ms = CLOCK_NEVER;
    from->outage.grace_ms = 0;
}

void node_record_failover(struct node *node) {
    if (node->outage.grace_ms != CLOCK_NEVER)
        node->outage.grace_ms = clock_after(clock_now_ms(), node->connect->restart_grace_ms);
}

int64_t node_outage_grace_left_ms(const struct node *node) {
    int64_t left_ms = node->outage.grace_ms - clock_now_ms();

    return left_ms > 0 ? clock_earlier(left_ms, node->connect->restart_grace_ms) : 0;
}

static void end_outage(struct node *node, const struct reply_extras *extras) {
    struct node_outage *outage = &node->outage;

    outage->was_cut = false;
    if (outage->grace_ms == CLOCK_NEVER)
        outage->grace_ms = clock_after(clock_now_ms(), node->connect->restart_grace_ms);
    if (extras->boot.is_present && !node_outage_grace_left_ms(node))
        stpcpy(outage->run, extras->boot.run);
}

bool node_knows_run_id(const struct node *node) {
    return !node->on.known.varies && clock_now_ms() < node->on.known.until_ms &&
           !node_outage_grace_left_ms(node);
}

/* Caching the run id is safe because a restart ends the connection, except behind a proxy that
 * forwards single commands. Few such proxies speak RESP3. To cover those few, the cache is
 * short-lived, and every NO includes the run id. Only an acquire starts the caching: the YES to a
 * renewal does not show whether the restart grace period is over. */
void node_update_run_id(struct node *node, const struct reply_context *sent, bool shows_age,
                        enum verdict verdict, struct reply_extras *extras) {
    struct known_run *known = &node->on.known;

    end_outage(node, extras);
    if (!extras->boot.is_present) {
        if (verdict == YES && !known->varies &&
            (sent->policy->does == ACQUIRES || sent->policy->does == RENEWS))
            stpcpy(extras->boot.run, known->run);
        return;
    }
    if (known->until_ms && strcmp(known->run, extras->boot.run) != 0)
        known->varies = true;
    if (extras->boot.restart_grace.left_ms || !wire_supports_push(node->wire) ||
        !(shows_age || known->until_ms))
        return;
    stpcpy(known->run, extras->boot.run);
    known->until_ms = clock_after(sent->asked_ms, KNOWN_MS);
}

void node_expire_run_id(struct node *node) {
    if (node->on.known.until_ms)
        node->on.known.until_ms = 1;
}
