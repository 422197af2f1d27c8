/* retry.h - decides whether a request is sent again, and when. No I/O and no clock.
 *
 * A request is a series of attempts. request/end.c reports how each one ends, and carries out the
 * action that retry_next() returns. Three rules hold for every sequence of attempts, which
 * tests/unit/store/valkey/rules/retry_test.c checks:
 *
 * - Once the server may have carried out an attempt, the request never ends as FAILED.
 * - No attempt begins after the deadline, unless the request was extended. But a withdrawal gets a
 *   second attempt, follows redirections, and goes to each node that has not answered its acquire.
 * - At most RETRY_HOPS attempts follow each other without a backoff.
 *
 * How long a request is retried:
 *
 *     with `patient`                          until its deadline
 *     with `outlasts`                         until its deadline during a slot migration; during
 *                                             a failover, for as long as that may take
 *     after a lost reply, a redirection       for the connect timeout plus the reply timeout
 *     or a demotion
 *     while the server is unreachable         for `awaits_ms`; by default not at all
 *     a release, if the server is unavailable for 2 s
 *     a release that gets no answer           once more, over a new connection
 *     during a slot migration                 for 0.5 s
 *     a withdrawal                            once more, over a new connection
 *     after ATTEMPT_MISCONFIGURED             a patient request for 30 s, a release for 3 s
 */
#ifndef VLOCK_STORE_VALKEY_RULES_RETRY_H
#define VLOCK_STORE_VALKEY_RULES_RETRY_H

#include <stdbool.h>
#include <stdint.h>

enum {
    RETRY_HOPS = 5,
    RETRY_ELECTION_MS = 60000, /* for a cluster or Sentinels to replace a primary that is down */
    /* The minimum time for an attempt to withdraw, even past the deadline. */
    RETRY_LAST_WORD_MS = 20
};

enum attempt_end {
    ATTEMPT_ANSWERED,
    /* The server has not carried out the attempt: */
    ATTEMPT_REJECTED,    /* the error is permanent */
    ATTEMPT_NOT_SENT,    /* there was no connection */
    ATTEMPT_UNAVAILABLE, /* the server is temporarily unavailable: LOADING, BUSY, CLUSTERDOWN */
    /* a password file, a certificate or a node's host name has worked before, and is wrong now */
    ATTEMPT_MISCONFIGURED,
    /* the server is no longer the primary: READONLY */
    ATTEMPT_DEMOTED,
    ATTEMPT_MOVED, /* another node has the slot */
    ATTEMPT_ASK,   /* the slot is moving, and the keys have gone to another node */
    ATTEMPT_SPLIT, /* the slot is moving, and a declared key is missing: TRYAGAIN */
    /* The server may have carried out the attempt: */
    ATTEMPT_DISCONNECTED, /* the connection has ended */
    ATTEMPT_TIMED_OUT,    /* no reply came in time, and the connection is still there */
    ATTEMPT_UNACKED,      /* the script ran, but too few replicas have acknowledged it */
    ATTEMPT_GARBLED,      /* the reply is unusable, and a retry would get the same one */
    ATTEMPT_ENDS
};

/* An attempt that has ended, and what the caller knows at that instant. */
struct attempt {
    enum attempt_end end;
    /* the next attempt can differ: there is another node to try, or another form of HELLO */
    bool other_way;
    /* for a withdrawal: a further node has not answered the acquire, and must get the withdrawal
     * too */
    bool owed;
    bool half_done;    /* the server has carried out an earlier script of this attempt */
    bool served;       /* the store has answered a request before */
    bool mute;         /* the store has never sent a byte */
    bool heard;        /* ATTEMPT_TIMED_OUT: the server answers other requests meanwhile */
    int64_t awaits_ms; /* how long after the first attempt to wait for an unreachable server */
    /* How long a failover may take, counted from the primary's first failure; 0: no failover is
     * expected. */
    int64_t elects_ms;
    int64_t spread; /* the jitter: a random fraction of the backoff, in thousandths */
};

enum retry_kind { RETRY_REQUEST, RETRY_RENEWAL, RETRY_RELEASE, RETRY_WITHDRAWAL };

enum retry_action {
    RETRY_ANSWER,      /* end the request with the server's answer */
    RETRY_FAIL,        /* end it as FAILED */
    RETRY_UNSURE,      /* end it as UNSURE */
    RETRY_NOW,         /* begin the next attempt */
    RETRY_RECONNECT,   /* begin the next attempt over a new connection */
    RETRY_BACKOFF,     /* begin the next attempt at `resume_ms` */
    RETRY_KEEP_WAITING /* go on waiting for the reply to this attempt */
};

struct retry {
    /* The caller sets these before retry_begin(), and zeroes the rest. */
    enum retry_kind kind;
    bool patient;
    /* even without `patient`, retry for the duration of a slot migration or a failover */
    bool outlasts;
    /* For a withdrawal: the first attempt, over the connection that carried the acquire, has ended
     * or is not needed. */
    bool last_try;
    int64_t deadline_ms; /* the caller's deadline */
    /* How long after the first attempt the script may fall back to declaring fewer keys, so that it
     * can run during a slot migration; or CLOCK_NEVER. */
    int64_t fewer_after_ms;
    /* The caller reads these. */
    bool again; /* the server may have carried out an earlier attempt, or still may */
    /* an attempt found that the primary has become a replica; that is the best error to report */
    bool demoted;
    bool asking;            /* the next attempt follows an ASK redirection, and needs ASKING */
    bool fewer_keys;        /* the next attempt declares fewer keys */
    int64_t first_ms;       /* when the first attempt began */
    int64_t give_up_ms;     /* the time at which any attempt is abandoned */
    int64_t resume_ms;      /* RETRY_BACKOFF: when the next attempt begins */
    int64_t unavailable_ms; /* when the server was first unavailable; 0: never */
    /* For retry.c alone. */
    unsigned hops; /* attempts since the last backoff */
    /* how many attempts may have run without an answer; how many had too few replicas */
    unsigned lost, unacked;
    bool prolonged; /* retry_extend_deadline_to() has postponed `give_up_ms` */
    bool overtime;  /* retry_extend_deadline_for_reply() has postponed `give_up_ms` */
    int64_t backoff_ms;
    int64_t failed_ms; /* when an attempt first failed in a store that can fail over; 0: never */
    int64_t misconfigured_ms; /* the time of the first ATTEMPT_MISCONFIGURED; 0: never */
};

/* Initializes the retry state at `now_ms`, which must not be 0. `budget_ms` is the connect timeout
 * plus the reply timeout. */
void retry_begin(struct retry *retry, int64_t budget_ms, int64_t now_ms);

/* Call it when an answered attempt is followed by one for another key of the same request. */
void retry_begin_stage(struct retry *retry);

/* Call it if the server may have carried out a script of an attempt that goes on. */
void retry_note_possible_run(struct retry *retry);

/* Gives a withdrawal at least RETRY_LAST_WORD_MS from now. Call it when an attempt begins and again
 * when it is sent, because this process may have been suspended in between. */
void retry_ensure_withdrawal_time(struct retry *retry, int64_t now_ms);

/* Call it after sending an attempt whose outcome the caller must learn. If the deadline has not
 * passed, the request gets at least `span_ms` from now, unless the attempt turns out not to have
 * run. */
void retry_extend_deadline_for_reply(struct retry *retry, int64_t span_ms, int64_t now_ms);

/* Lets the request go on until `until_ms`, if it would end sooner. After its original deadline, an
 * unreachable server is retried only for attempt.awaits_ms, even if `patient` is set. */
void retry_extend_deadline_to(struct retry *retry, int64_t until_ms);

/* Takes back what retry_extend_deadline_to() has added. `budget_ms` is that of retry_begin(). */
void retry_revoke_extension(struct retry *retry, int64_t budget_ms);

/* Gives the request at most `span_ms` from its first attempt. */
void retry_limit_to(struct retry *retry, int64_t span_ms);

/* Returns what to do after the attempt. */
enum retry_action retry_next(struct retry *retry, const struct attempt *attempt, int64_t now_ms);

/* Returns true if the server may have carried out an attempt that has ended in this way. */
static inline bool retry_may_have_run(enum attempt_end end) {
    return end >= ATTEMPT_DISCONNECTED;
}

#endif
