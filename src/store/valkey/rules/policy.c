/* policy.c - the table of the kinds of requests: see policy.h. */
#include "store/valkey/rules/policy.h"

/* What several rows have in common. LEAVES: the lock stays blocked after its holder has gone. */
#define BY_HOLDER .heeds_restart = true, .acts_on_grant = true, .needs_token = true
#define ON_LEASE  BY_HOLDER, .sets_lease = true, .spares_keys = true, .can_be_split = true
#define LEAVES    ON_LEASE, .script = LUA_RESET, .ack = ACK_ONCE, .ends_run = true
#define PEEKS     .script = LUA_PEEK, .label = "status", .does = ONLY_READS, .spares_keys = true

/* clang-format off */
const struct policy policies[POLICIES] = {
    [REQ_ACQUIRE]     = {.script = LUA_ACQUIRE, .ack = ACK_GRANT, .does = ACQUIRES,
                         .sets_lease = true, .heeds_restart = true, .restores = true},
    [REQ_WITHDRAW]    = {.script = LUA_WITHDRAW, .does = WITHDRAWS},
    [REQ_RELEASE]     = {.script = LUA_RELEASE, .ack = ACK_RELEASE, BY_HOLDER, .does = RELEASES,
                         .ends_grant = true, .ends_run = true, .spares_keys = true},
    [POLICY_SUCCESS]  = {.script = LUA_RELEASE, .ack = ACK_WRITE, BY_HOLDER, .does = RELEASES,
                         .ends_grant = true, .ends_run = true, .spares_keys = true},
    [REQ_EXTEND]      = {.script = LUA_EXTEND, .ack = ACK_ONCE, BY_HOLDER, .sets_lease = true,
                         .keeps_grant = true},
    [REQ_RESET]       = {.script = LUA_RESET, .ack = ACK_WRITE, ON_LEASE, .keeps_grant = true},
    [REQ_HOLD_FOR]    = {LEAVES, .holds_on = true},
    [REQ_PAUSE]       = {LEAVES, .pauses = true},
    [REQ_RESUME]      = {.script = LUA_BREAK, .ends_grant = true, .spares_keys = true},
    [REQ_RESUME_HOLD] = {LEAVES, .pauses = true},
    [REQ_RENEW]       = {.script = LUA_RENEW, .ack = ACK_RENEWAL, ON_LEASE, .does = RENEWS,
                         .keeps_grant = true},
    [POLICY_ASK_WHY]  = {.script = LUA_RENEW, .ack = ACK_RENEWAL, ON_LEASE, .does = RENEWS,
                         .keeps_grant = true, .only_checks = true},
    [REQ_RECOVER]     = {.script = LUA_RECOVER, .ack = ACK_WRITE, .sets_lease = true,
                         .heeds_restart = true, .acts_on_grant = true},
    [REQ_BREAK]       = {.script = LUA_BREAK, .ends_grant = true, .spares_keys = true},
    [REQ_STOP]        = {.script = LUA_STOP, .ends_grant = true, .spares_keys = true},
    [REQ_FORGET]      = {.script = LUA_FORGET},
    [REQ_STEER]       = {.script = LUA_STEER, .label = "queue", .ack = ACK_WRITE},
    [REQ_CALL]        = {.script = LUA_MEMBER, .label = "the request"},
    [REQ_CHECK]       = {PEEKS, BY_HOLDER, .restores = true, .keeps_grant = true, .asks_why = true},
    [REQ_SEAL]        = {PEEKS, .heeds_restart = true, .restores = true},
    [REQ_AWAIT]       = {PEEKS, .heeds_restart = true, .restores = true},
    [REQ_PEEK]        = {PEEKS, .heeds_restart = true},
    [REQ_LIST]        = {.script = LUA_LIST, .does = ONLY_READS, .spares_keys = true},
};
/* clang-format on */

const struct policy *policy_of(const struct request *request) {
    if (request->kind == REQ_RELEASE && job_succeeded_with_once(&request->job))
        return &policies[POLICY_SUCCESS];
    return &policies[request->kind];
}
