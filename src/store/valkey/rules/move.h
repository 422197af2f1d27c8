/* move.h - decides what a request does next, after a reply or without one. No I/O and no clock.
 *
 * move_next() gets the request's policy, its progress, a view of the server and the script's
 * result. request/view.c gathers these, and request/verdict.c carries out the move. Two further
 * rules decide how long a move may take: replica_rule.h for MOVE_AWAIT_REPLICAS, and retry.h for
 * each move that ends the attempt without an answer. Once a script may have run, a request that
 * gives up ends as UNSURE, and otherwise as FAILED. tests/unit/store/valkey/rules/move_test.c
 * checks these rules:
 *
 * - No answer counts that comes from a replica, or from a server that has refused the login. An
 *   acquire is undone there. (A replica usually refuses a write with READONLY, to the same effect.)
 * - A write that needs the replicas is not reported before they have acknowledged it.
 * - A reclaim never answers the request, and does not wait for replicas itself. The request is
 *   sent again, and the acknowledgement of that covers both. Without one, it is retried. */
#ifndef VLOCK_STORE_VALKEY_RULES_MOVE_H
#define VLOCK_STORE_VALKEY_RULES_MOVE_H

#include "store/valkey/rules/policy.h"

/* The purpose of the script that was sent last. Each attempt begins with PURPOSE_REQUEST. */
enum script_purpose {
    PURPOSE_REQUEST,
    PURPOSE_STAGE,   /* one stage of the request: see request/stages.c */
    PURPOSE_CONFIRM, /* a waiter confirms a lock that was handed off to it */
    PURPOSE_PERSIST, /* the second script of an acquire without expiry, which removes the expiry */
    PURPOSE_UNDO,    /* undo an acquire on a server that should not have run it */
    PURPOSE_RECLAIM, /* restore a grant that the server has lost */
    PURPOSE_BARRIER, /* the script has succeeded, and its answer is saved for the replicas */
    PURPOSE_REFRESH, /* one renewal after a long barrier */
    PURPOSE_SHARDS   /* instead of a script, a listing has sent CLUSTER SLOTS */
};

struct move_progress {
    enum script_purpose purpose;
    bool waits;          /* an acquire that joins the queue */
    bool is_provisional; /* an acquire without expiry, whose grant still has one */
    bool is_migrating;   /* the keys that would show a loss may be on another node */
    bool needs_shards;   /* a listing must first ask the cluster for its primaries */
    bool is_unproven;    /* our grant was reclaimed on a server that is not verified yet */
    bool has_read_loss;  /* after MOVE_ASK_WHY */
    bool awaited_holder; /* a holder has had its time to reclaim the lock after a flush */
};

struct move_server {
    bool is_wrong;          /* it has not passed the identity check: see request/identity.c */
    bool is_forbidden;      /* it is wrong, and the request would not be sent to it now */
    bool is_likely_primary; /* it is wrong only because the Sentinels lag behind */
    bool has_sentinels;
    bool has_served;  /* the store has answered a request before */
    bool is_unusable; /* it has refused the login, or is not of the kind that the URL says */
    bool is_replica;  /* it said so when we connected */
    /* What it said when a read last asked for its role: a replica, a primary, or nothing, although
     * it may answer ROLE. */
    bool is_stale, is_primary, can_tell_role;
    bool needs_replicas; /* its replicas must acknowledge this request */
};

/* What an answer says about data that the server may have lost: see lock/reclaim.c. */
struct move_loss {
    bool may_reclaim;    /* it was restarted or flushed, and our lease still runs */
    bool has_new_holder; /* another client holds the lock exclusively */
    bool is_in_grace;    /* its restart grace period has not ended */
    /* Another process may still reclaim the lock, and that would change the answer: */
    bool after_restart, after_flush;
};

struct move_result {
    enum result_kind {
        RESULT_UNREAD,     /* a reply that is no error */
        RESULT_NOT_LOADED, /* an error that the same script in another form avoids */
        RESULT_ERROR,      /* any other error */
        /* After MOVE_READ, the script's verdict. The members below describe it. */
        RESULT_YES,
        RESULT_NO,
        RESULT_OTHER,
        RESULT_ACKNOWLEDGED, /* after MOVE_AWAIT_REPLICAS: the write counts */
        RESULT_NONE          /* the attempt has ended without an answer or an acknowledgement */
    } kind;
    enum outcome outcome;     /* what the verdict would mean to the caller */
    bool needs_group_variant; /* the lock is shared, and the script was not its variant for that */
    struct move_loss loss;
    bool has_aged; /* RESULT_ACKNOWLEDGED: the wait has used up a lease that nobody may renew */
};

enum move {
    /* Read the reply, and decide again: */
    MOVE_READ,
    MOVE_READ_SHARDS,
    /* Send a script within the same attempt: */
    MOVE_RESEND,        /* the same script in another form */
    MOVE_GROUP_VARIANT, /* its variant for shared locks */
    MOVE_REQUEST,       /* the request's own script again */
    MOVE_ASK_ROLE,      /* the same, together with ROLE */
    MOVE_ASK_SHARDS,
    MOVE_PERSIST,
    MOVE_REFRESH,
    MOVE_RECLAIM,
    MOVE_RECLAIMED,  /* report that, and send the request's script again */
    MOVE_ASK_AGAIN,  /* go on as POLICY_ASK_WHY */
    MOVE_ASK_WHY,    /* likewise, and save the answer, because the loss is final */
    MOVE_PEEK_AGAIN, /* go on as an ordinary peek */
    MOVE_UNDO_GRANT, /* release what the acquire has got */
    MOVE_UNDO_WAIT,  /* withdraw it from the queue */
    /* Save the answer, and wait: */
    MOVE_AWAIT_REPLICAS,
    /* End the attempt without an answer. RESULT_NONE follows: */
    MOVE_ON_ERROR,      /* as request/errors.c classifies the error */
    MOVE_LEAVE,         /* this server is of no use: reconnect if that may find a better one */
    MOVE_LEAVE_UNSURE,  /* likewise, but the acquire may still be in effect there */
    MOVE_LEAVE_REPLICA, /* likewise; if the URL can lead only to this replica, fail with 77 */
    MOVE_AWAIT_RESTART, /* retry until the restart grace period is over */
    MOVE_AWAIT_FLUSH,   /* retry for a moment */
    MOVE_REJECT,        /* the request cannot be carried out */
    /* After an attempt: */
    MOVE_RETRY,        /* begin another one, or give up */
    MOVE_FINISH,       /* give the caller this answer */
    MOVE_FINISH_SAVED, /* give it the saved answer, as DONE */
    MOVE_FINISH_LOST   /* give it the saved answer, as LOST */
};

/* Returns false if a reply must be discarded because it comes from a wrong server. `yes`: its
 * verdict is YES. */
bool move_believes(const struct policy *policy, const struct move_progress *progress,
                   const struct move_server *server, bool yes);

enum move move_next(const struct policy *policy, const struct move_progress *progress,
                    const struct move_server *server, const struct move_result *result);

/* Returns true if the script was to confirm a provisional grant. */
static inline bool move_confirms(enum script_purpose purpose) {
    return purpose == PURPOSE_CONFIRM || purpose == PURPOSE_PERSIST;
}

#endif
