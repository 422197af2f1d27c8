/* view.c - describes a request and its server to rules/move.h. */
#include "base/clock.h"
#include "store/valkey/request/attempt.h"
#include "store/valkey/request/script.h"

bool valkey_is_provisional(const struct valkey_lock *lock) {
    if (lock->inflight->purpose == PURPOSE_BARRIER)
        return lock->deferred->claims;
    return lock->policy->does == ACQUIRES && lock->request.ttl_ms == TTL_NONE &&
           lock->inflight->purpose == PURPOSE_REQUEST;
}

static struct move_progress describe_progress(const struct valkey_lock *lock) {
    const struct inflight *inflight = lock->inflight;

    /* A request that has waited for a restart grace period has awaited the holder, too. */
    return (struct move_progress){.purpose = inflight->purpose,
                                  .waits = lock->request.waits,
                                  .is_provisional = valkey_is_provisional(lock),
                                  .is_migrating =
                                      inflight->retry.fewer_keys || inflight->retry.asking,
                                  .needs_shards = valkey_listing_needs_shards(lock),
                                  .is_unproven = lock->own.is_unproven,
                                  .has_read_loss = inflight->has_read_loss,
                                  .awaited_holder = inflight->grace_until_ms &&
                                                    clock_now_ms() >= inflight->flush_until_ms};
}

static struct move_server describe_server(const struct valkey_lock *lock) {
    const struct node *node = lock->to.node;
    const struct route *route = lock->to.route;
    enum server_role role = node_role(node);
    bool is_wrong = node_is_wrong_server(node);

    return (struct move_server){.is_wrong = is_wrong,
                                .is_forbidden = is_wrong && !valkey_identity_allows_request(lock),
                                .is_likely_primary = route->is_likely_primary,
                                .has_sentinels = route->sentinel != NULL,
                                .has_served = route->served,
                                .is_unusable = node_is_unusable(node, NULL),
                                .is_replica = node_hello_says_replica(node),
                                .is_stale = role == ROLE_REPLICA,
                                .is_primary = role == ROLE_PRIMARY,
                                .can_tell_role = role == ROLE_UNKNOWN &&
                                                 !lock->inflight->role_asked &&
                                                 wire_answers_unknown_commands(node->wire),
                                .needs_replicas = valkey_waits_for_replicas(lock)};
}

bool valkey_believes_reply(const struct valkey_lock *lock, bool yes) {
    struct move_progress progress = describe_progress(lock);
    struct move_server server = describe_server(lock);

    return move_believes(lock->policy, &progress, &server, yes);
}

enum move valkey_next_move(const struct valkey_lock *lock, struct move_result result) {
    struct move_progress progress = describe_progress(lock);
    struct move_server server = describe_server(lock);

    return move_next(lock->policy, &progress, &server, &result);
}
