/* ballot.h - decides what a quorum does about one lock, from its members' answers and the time.
 *
 * A quorum is M independent stores, its members, of which q = M/2 + 1 decide. Any two sets of q
 * have a member in common, and a member has one holder. So two clients cannot both have a lease
 * that q members have confirmed. Everything else here costs time if it goes wrong, not safety.
 *
 * Acquire has two rounds. The first asks all members for the lock. After q grants, the greatest of
 * their fences is the fence of the lock, and the second round (ASK_ADOPT) writes it to q members.
 * One of these takes part in the next grant, whose fence is therefore greater. That needs a second
 * round that ends within the lease of the first, or else both begin anew.
 *
 * Waiting uses the queue of one member, the lead: the first that answers, or the one where the
 * client has its place already. contest.c has the rules.
 *
 * Other requests go to all members. A lease begins with the earliest of the requests, and is as
 * long as the q-th longest. While q members confirm it, the others are made to adopt the lock.
 * Otherwise restarts would add up until the lock is lost. That also replaces what a member has kept
 * of an earlier holder: q members have our fence, so every later holder adopts under a greater one.
 * The second round must not do so, because its fence may never reach q members.
 *
 * Each member gets ids of its own, and a new one after each withdrawal. So a late request is
 * refused, and a late withdrawal undoes no later grant.
 *
 * A ballot ends when the answers decide it. The requests to the other members go on behind it. If
 * the process may exit next, the ballot first gives these members a little time.
 *
 * Nothing here makes a system call or reads a clock. The caller tells what has happened, calls
 * ballot_step(), and carries out the `order` of each seat. So a test can drive it against model
 * members (tests/unit/store/quorum). All instants are CLOCK_BOOTTIME milliseconds. */
#ifndef VLOCK_STORE_QUORUM_BALLOT_H
#define VLOCK_STORE_QUORUM_BALLOT_H

#include "conf/address.h"
#include "store/store.h"

/* What all ballots of a process know of one member. */
struct voter {
    int64_t owes_ms; /* since when it has been asked without answering; 0: it owes nothing */
    bool heard;      /* the last request that has ended there was answered */
    uint64_t server; /* as in struct answer */
};

struct panel {
    unsigned count, needed; /* M and q */
    struct voter voters[ADDRESS_MEMBERS];
    unsigned twins[2]; /* two members that are the same server, if these differ */
    struct {
        uint64_t key;
        int home;
        int64_t at_ms;
    } crowded; /* the last lock that was acquired after a wait, and where */
};

enum vote {
    VOTE_ABSENT,  /* the member was not reached, or not asked */
    VOTE_REFUSED, /* it has an error that another attempt would have, too */
    VOTE_OPEN,
    VOTE_YES, /* DONE */
    VOTE_NO   /* HELD, LOST */
};

/* What the caller must do at a member. It then sets ORDER_NONE. See ballot_request(). */
enum order { ORDER_NONE, ORDER_BEGIN, ORDER_LISTEN, ORDER_DROP };

/* The lock at one member. */
struct seat {
    enum order order;
    enum vote vote;
    enum request_kind kind, next; /* the last request; the one that is `queued` */
    bool busy;                    /* the last request is under way */
    bool queued;                  /* a request waits for the end of a withdrawal */
    bool waits;                   /* the last request joins the member's queue */
    bool dirty;                   /* the member may have a grant or a place under `id` */
    bool spent;                   /* the next request needs another id */
    int64_t lost_ms; /* since when renewals find that the member has let go of the lock; or 0 */
    char id[REQUEST_ID_BYTES + 1];
    struct answer answer; /* VOTE_YES, VOTE_NO */
};

enum phase {
    PHASE_IDLE,
    PHASE_ASKING,  /* the request is with the members */
    PHASE_WRITING, /* the second round of an acquire or a break */
    PHASE_PAUSED,  /* until the members are asked again */
    PHASE_CLOSING, /* decided: the other members have a little time */
    PHASE_LISTENING
};

/* Why a request is FAILED or UNSURE. */
enum shortfall {
    SHORT_OF_ANSWERS, /* only `counted` members have answered */
    SHORT_OF_VOTES,   /* enough have answered, but only `counted` have confirmed the lock */
    SHORT_REFUSED, /* the error of a member is the quorum's: too many have refused, or a misfit */
    SHORT_TWINS    /* see struct panel */
};

/* For how long a member that has not answered is waited for, after a majority has. */
struct patience {
    int heard_ms, unheard_ms; /* from its `owes_ms`; 0: not at all, else at least three times as
                                 long as the majority has taken */
    int64_t round_ms;         /* from the beginning of the round, whatever it owes */
};

/* The state of an acquire, over all requests with its id. */
struct contest {
    char id[REQUEST_ID_BYTES + 1], token[TOKEN_MAX_BYTES + 1];
    unsigned ids;              /* how many the seats have had */
    uint64_t random;           /* from the id */
    int home;                  /* the member in whose queue we wait; -1: none */
    bool alone;                /* this round has asked only that member so far */
    int64_t all_ms;            /* when a round last asked all members */
    int64_t keeps_ms;          /* with the lead but no majority: until when we keep it; else 0 */
    int64_t least_ttl_ms;      /* a shorter lease has ended before the second round */
    unsigned yields;           /* how often this request has given a majority back */
    bool split;                /* no majority has named one holder when we last asked all */
    bool doubts;               /* the lead has had a grant that the majority did not have, ... */
    uint64_t doubted;          /* ... under this fence */
    bool written;              /* the second round has begun */
    uint64_t fence;            /* which it writes */
    int64_t first_ms, ends_ms; /* the lease of the first round */
};

struct ballot {
    /* for the caller */
    int64_t wake_ms; /* call ballot_step() then at the latest; CLOCK_NEVER */
    enum outcome outcome;
    struct answer answer;
    enum shortfall shortfall;
    unsigned counted;
    struct request request; /* its strings are the ballot's own */
    enum phase phase;
    struct panel *panel;
    struct seat *seats;
    /* the rest */
    uint64_t key; /* a hash of the lock's key */
    char token[TOKEN_MAX_BYTES + 1], id[REQUEST_ID_BYTES + 1];
    bool by_holder; /* the request has the id of `contest`, so the members get those of the seats */
    bool unsure;    /* a member may have carried it out without an answer */
    bool misfit;    /* a member cannot be one as it is configured (78) */
    bool notified;
    int64_t deadline_ms;
    int64_t round_ms, took_ms; /* when the round began; how long a majority took, or -1 */
    int64_t pause_ms, resume_ms;
    struct patience closing;
    struct contest contest;
    struct {
        int64_t ends_ms; /* of the lease; 0: we hold nothing */
        uint64_t fence;
        int64_t at_ms, pause_ms; /* of the next attempt */
    } mending;
};

enum ballot_news { BALLOT_NOTHING, BALLOT_ANSWERED, BALLOT_NOTIFIED };

/* Returns true if the outcome comes with a struct answer. */
static inline bool ballot_is_answer(enum outcome outcome) {
    return outcome == DONE || outcome == HELD || outcome == LOST;
}

/* `seats` has room for all members. */
void ballot_init(struct ballot *b, struct panel *panel, struct seat *seats, const char *key);

/* These are store_begin(), store_listen() and store_drop(). ballot_step() must follow. A
 * withdrawal or release goes on after a drop. */
void ballot_begin(struct ballot *b, const struct request *request, int64_t deadline_ms,
                  int64_t now_ms);
void ballot_listen(struct ballot *b, const struct request *request, int64_t now_ms);
void ballot_drop(struct ballot *b);

/* Tells of an event of a member. ballot_step() must follow, once for any number of them. */
void ballot_hear(struct ballot *b, unsigned member, const struct store_event *event,
                 int64_t now_ms);

/* Decides what can be decided, and sets `wake_ms`. BALLOT_ANSWERED: see `outcome`, and `answer` or
 * `shortfall`. */
enum ballot_news ballot_step(struct ballot *b, int64_t now_ms);

/* Writes the request for the order of this member's seat, and returns its deadline. */
int64_t ballot_request(const struct ballot *b, unsigned member, struct request *out,
                       int64_t now_ms);

#endif
