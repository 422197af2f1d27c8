/* policy.h - what a server store needs to know about each kind of request: a row of the table in
 * policy.c, chosen when the request begins. All other code asks that row, and not the kind.
 *
 * A new kind of request needs a row there. A new script also needs a line in request/script.c, and
 * gets its arguments in request/arguments.c and request/terms.c. */
#ifndef VLOCK_STORE_VALKEY_RULES_POLICY_H
#define VLOCK_STORE_VALKEY_RULES_POLICY_H

#include "store/store.h"

/* The files of scripts/ that can be sent. The last three are parts of other requests. */
/* clang-format off */
enum lua {
    LUA_ACQUIRE, LUA_WITHDRAW, LUA_RELEASE, LUA_EXTEND, LUA_RESET, LUA_RENEW, LUA_RECOVER,
    LUA_BREAK, LUA_STOP, LUA_FORGET, LUA_STEER, LUA_MEMBER, LUA_PEEK, LUA_LIST,
    LUA_CONFIRM, LUA_PROLONG, LUA_RECLAIM, LUA_COUNT
};
/* clang-format on */

/* How a YES waits for the replicas: see replica_rule.h. A request may outlast its default deadline
 * for that, except where this says otherwise. */
enum acknowledgement {
    ACK_NONE,    /* if a failover loses the request, the lock is blocked for one TTL at most */
    ACK_GRANT,   /* outlasts any deadline, even -n, because a frozen replica must not fail it */
    ACK_RENEWAL, /* behind the URL of one server, it seldom waits for a stalled replica */
    ACK_WRITE,   /* it is repeated while a replica is stalled */
    ACK_ONCE,    /* a repetition does not renew its write, so it waits a third of the TTL at most */
    /* Only behind Sentinels, and within its deadline. SENTINEL FAILOVER takes a replica from a
     * primary that goes on serving, and would lose all releases of the next seconds. */
    ACK_RELEASE
};

struct policy {
    enum lua script;
    const char *label; /* its name in a message about a server's error; NULL: that of the script */
    enum acknowledgement ack;
    enum { WRITES_OTHERWISE, ACQUIRES, WITHDRAWS, RENEWS, RELEASES, ONLY_READS } does;
    bool sets_lease; /* after a YES, the token holds the lock for the answer's TTL */
    bool ends_grant; /* so a NO may only mean that an unanswered attempt has done the work */
    bool ends_run;   /* its failure would leave the lock held, so it is retried for longer */
    bool pauses;     /* it replaces the token with job.pause */
    bool holds_on;   /* for --hold-for: its TTL counts from the first attempt */
    /* After a server has lost data (lock/reclaim.c): */
    bool heeds_restart; /* it asks for the run id, and waits for the restart grace period */
    bool acts_on_grant; /* it reclaims a lost grant of this process */
    bool keeps_grant;   /* a key check follows it in the same write */
    bool restores;      /* with retry.will_wait, it restores a lost pause: see lock/restore.c */
    bool asks_why;      /* after a NO, the request goes on as POLICY_ASK_WHY */
    bool only_checks;   /* it sends a TTL of 1 ms, which a renewal never applies */
    /* With Sentinels or a cluster: */
    bool needs_token;  /* only the holder's own server can say YES: see request/identity.c */
    bool spares_keys;  /* during a slot migration it may declare fewer keys: see request/script.c */
    bool can_be_split; /* or change the lease one key at a time: see request/stages.c */
};

/* Each enum request_kind is the index of its usual row, and these rows come after them. */
enum {
    POLICY_SUCCESS = REQ_LIST + 1, /* a release that records a success for --once */
    POLICY_ASK_WHY,                /* the renewal that tells a REQ_CHECK why its lock is lost */
    POLICIES
};

extern const struct policy policies[POLICIES];

/* Returns the row for a request that begins. */
const struct policy *policy_of(const struct request *request);

#endif
