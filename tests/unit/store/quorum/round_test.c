/* round_test.c - what a client of three members concludes from the replies of one round. */
#include <string.h>

#include "base/clock.h"
#include "check.h"
#include "store/quorum/internal.h"

#define ID    "0123456789abcdef0123456789abcdef"
#define GRANT .grant = {ID, FENCE, 2}

/* The states of a member. */
#define REPLY(...)                                      \
    {                                                   \
        .state = PEER_REPLIED, .reply = { __VA_ARGS__ } \
    }
#define HAS(ms) REPLY(.yes = true, GRANT, .left_ms = (ms), .token = "ours")
#define EXPIRED REPLY(.yes = true, GRANT, .expired = true)
#define FOREIGN REPLY(GRANT, .foreign_key = true, .left_ms = 5000, .token = "other")
#define REFUSES REPLY(GRANT)
#define SILENT \
    { .state = PEER_PENDING }
#define DOWN \
    { .state = PEER_UNREACHABLE, .failed = true }

enum { NOW_MS = 100000, FENCE = 77 };

static struct membership membership = {.count = 3, .needed = 2};
static struct peer peers[3];
static struct ballot b;
static struct round_summary summary;

/* Begins a request with the token "ours", and gives it these replies, whose newest grant is ID. */
static void set_round(struct request request, const struct peer states[3]) {
    request.token = request.token ? request.token : "ours";
    request.ttl_ms = 60000;
    ballot_init(&b, &membership, peers, "job");
    ballot_begin(&b, &request,
                 &(struct request_env){.now_ms = NOW_MS, .deadline_ms = NOW_MS + 60000});
    memcpy(peers, states, sizeof peers);
    b.newest = (struct value){GRANT};
    b.lease_reply_ms = NOW_MS;
    summarize_round(&b, &summary);
}

static void test_lease(void) {
    static const struct {
        const char *title;
        struct peer peers[3];
        int64_t left_ms;
    } cases[] = {{"the longest lease counts", {HAS(500), HAS(900), DOWN}, 900},
                 {"unless a majority has less", {HAS(500), HAS(900), HAS(400)}, 500},
                 {"or has seen it end", {EXPIRED, HAS(900), EXPIRED}, 0},
                 {"a foreign key is no lease", {HAS(500), FOREIGN, FOREIGN}, 500},
                 {"nor is that of another grant",
                  {HAS(500), REPLY(.grant = {ID, FENCE - 1, 2}, .left_ms = 900), DOWN},
                  500},
                 {"nor an earlier lease of this grant",
                  {HAS(500), REPLY(.grant = {ID, FENCE, 1}, .left_ms = 900), DOWN},
                  500},
                 {"the end of an earlier lease overrules nothing",
                  {HAS(900), EXPIRED, REPLY(.yes = true, .grant = {ID, FENCE, 1}, .expired = true)},
                  900},
                 {"nor that of another grant",
                  {HAS(900), EXPIRED,
                   REPLY(.yes = true, .grant = {ID, FENCE - 1, 2}, .expired = true)},
                  900}};

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        set_round((struct request){.kind = REQ_PEEK}, cases[i].peers);
        check(summary.left_ms == cases[i].left_ms, "%s", cases[i].title);
    }
    check(!reply_holds_grant(&(struct member_reply){GRANT}, &b.newest.grant),
          "a member without the key does not hold the grant");
}

static void test_waiting_for_a_shorter_lease(void) {
    static const struct {
        const char *title;
        enum request_kind kind;
        struct peer peers[3];
        bool waits;
    } cases[] = {{"the last member is awaited if it may overrule a long lease",
                  REQ_PEEK,
                  {HAS(9000), HAS(500), SILENT},
                  true},
                 {"not if the others agree", REQ_PEEK, {HAS(9000), HAS(9000), SILENT}, false},
                 {"nor by a renewal", REQ_RENEW, {HAS(9000), HAS(500), SILENT}, false}};

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        set_round((struct request){.kind = cases[i].kind}, cases[i].peers);
        check(timing_needs_more_replies(&b, &summary) == cases[i].waits, "%s", cases[i].title);
    }
}

static void test_waiting_after_a_refused_write(void) {
    static const struct {
        const char *title;
        enum request_kind kind;
        struct peer peers[3];
        bool waits;
    } cases[] = {{"after a foreign key's refusal, an acquire awaits a slow member",
                  REQ_ACQUIRE,
                  {HAS(500), FOREIGN, SILENT},
                  true},
                 {"so does a renewal", REQ_RENEW, {HAS(500), FOREIGN, SILENT}, true},
                 {"after another refusal, an acquire tries a new ballot",
                  REQ_ACQUIRE,
                  {HAS(500), REFUSES, SILENT},
                  false},
                 {"so does a renewal", REQ_RENEW, {HAS(500), REFUSES, SILENT}, false},
                 {"and if the slow member cannot complete a majority",
                  REQ_RENEW,
                  {FOREIGN, FOREIGN, SILENT},
                  false}};

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        set_round((struct request){.kind = cases[i].kind, .id = ID}, cases[i].peers);
        b.call.kind = CALL_ACCEPT;
        b.call.value = b.newest;
        b.timed = true;
        b.trip_ms = 1;
        ballot_move(&b, NOW_MS + 100);
        check((b.phase == PHASE_CALLING && b.call.kind == CALL_ACCEPT) == cases[i].waits, "%s",
              cases[i].title);
    }
    set_round((struct request){.kind = REQ_PEEK}, (const struct peer[]){DOWN, DOWN, DOWN});
    round_begin_read(&b, NOW_MS);
    check(timing_awaits_pending_members(&b, PATIENCE_MS, NOW_MS),
          "a new round awaits members that have failed in the last");
}

static void test_member_that_missed_a_renewal(void) {
    static const struct {
        const char *title;
        struct peer peers[3];
        bool resends;
    } cases[] = {{"a holder renews again for a member that has refused",
                  {HAS(500), HAS(500), REFUSES},
                  true},
                 {"not if all have accepted", {HAS(500), HAS(500), HAS(500)}, false},
                 {"nor for one that is down", {HAS(500), HAS(500), DOWN}, false},
                 {"nor for one with a foreign key", {HAS(500), HAS(500), FOREIGN}, false}};

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        set_round((struct request){.kind = REQ_RENEW, .id = ID}, cases[i].peers);
        b.call.kind = CALL_ACCEPT;
        check(timing_should_resend_request(&b, NOW_MS) == cases[i].resends, "%s", cases[i].title);
    }
}

static void test_decisions(void) {
    static const struct {
        const char *title;
        struct request request;
        struct peer peers[3];
        enum outcome outcome;
    } cases[] = {
        {"a peek confirms the holder's token",
         {.kind = REQ_PEEK},
         {HAS(500), HAS(500), DOWN},
         DONE},
        {"and no other", {.kind = REQ_PEEK, .token = "other"}, {HAS(500), HAS(500), DOWN}, LOST},
        {"unless a majority has that as a foreign key",
         {.kind = REQ_PEEK, .token = "other"},
         {HAS(500), FOREIGN, FOREIGN},
         DONE},
        {"an extend survives one foreign key",
         {.kind = REQ_EXTEND, .id = ID},
         {HAS(500), HAS(500), FOREIGN},
         DONE},
        {"but not a majority of them",
         {.kind = REQ_EXTEND, .id = ID},
         {HAS(500), FOREIGN, FOREIGN},
         LOST},
        {"which does not keep a break from ending the grant",
         {.kind = REQ_BREAK},
         {HAS(500), FOREIGN, FOREIGN},
         DONE}};

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        set_round(cases[i].request, cases[i].peers);
        check(rules_decide(&b, &summary, NOW_MS) != DECIDE_FAIL && b.outcome == cases[i].outcome,
              "%s", cases[i].title);
    }
}

static void test_fence_of_an_acquire(void) {
    for (int has_expired = 0; has_expired < 2; has_expired++) {
        const struct peer running = HAS(500), expired = EXPIRED,
                          each = has_expired ? expired : running;

        set_round((struct request){.kind = REQ_ACQUIRE, .id = ID},
                  (const struct peer[]){each, each, each});
        check(rules_decide(&b, &summary, NOW_MS) == DECIDE_WRITE &&
                  (b.call.value.grant.fence != FENCE) == has_expired,
              has_expired ? "unless that grant has expired"
                          : "an acquire keeps the fence of its earlier attempt");
    }
}

static void test_expired_grant(void) {
    static const struct {
        const char *title;
        enum request_kind kind;
        int ends_ms; /* of the lease, after the request began; it is decided 100 ms after that */
        bool wrote;
        enum outcome outcome;
    } cases[] = {{"a release succeeds if the lease expired after it began", REQ_RELEASE, 50, false,
                  DONE},
                 {"not if before", REQ_RELEASE, -50, true, LOST},
                 {"nor if the keys are gone before the lease's end", REQ_RELEASE, 500, true, LOST},
                 {"that may be the work of an earlier attempt of --hold-for", REQ_HOLD_FOR, 500,
                  true, DONE},
                 {"but not if there was none", REQ_HOLD_FOR, 500, false, LOST}};
    static const struct peer expired[] = {EXPIRED, EXPIRED, EXPIRED};

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        set_round((struct request){.kind = cases[i].kind, .id = ID, .job.result.outcome = "ok"},
                  expired);
        b.target = b.newest.grant;
        b.target_ends_ms = NOW_MS + cases[i].ends_ms;
        b.wrote = cases[i].wrote;
        rules_decide(&b, &summary, NOW_MS + 100);
        check(b.outcome == cases[i].outcome, "%s", cases[i].title);
    }
    set_round((struct request){.kind = REQ_FORGET}, expired);
    check(rules_decide(&b, &summary, NOW_MS) == DECIDE_REWRITE && !*b.call.value.grant.id &&
              value_find_loss(&b.call.value, FENCE) == LOSS_EXPIRED,
          "a rewrite records that the grant has expired");
}

static void test_foreign_keys(void) {
    set_round((struct request){.kind = REQ_PEEK},
              (const struct peer[]){HAS(500), FOREIGN, REPLY(.foreign_key = true, .claim = true)});
    check(foreign_active_key_mask(&b) == 2,
          "a foreign key is reported, but no unconfirmed hand-off");
}

int main(void) {
    test_lease();
    test_waiting_for_a_shorter_lease();
    test_waiting_after_a_refused_write();
    test_member_that_missed_a_renewal();
    test_decisions();
    test_fence_of_an_acquire();
    test_expired_grant();
    test_foreign_keys();
    return check_done();
}
