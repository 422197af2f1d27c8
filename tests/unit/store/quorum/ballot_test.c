/* ballot_test.c - orders of events in a quorum of five that real servers seldom produce. */
#include "store/quorum/ballot.h"

#include <string.h>

#include "base/clock.h"
#include "check.h"

enum { M = 5, TTL_MS = 10000 };

static struct panel panel;
static struct seat seats[M];
static struct ballot b;
static int64_t now_ms;
static enum ballot_news news;
static struct request sent[M]; /* the last request that each member has got */
static unsigned sends[M];

static void carry_out(void) {
    for (unsigned i = 0; i < M; i++) {
        if (seats[i].order == ORDER_BEGIN) {
            ballot_request(&b, i, &sent[i], now_ms);
            sends[i]++;
        }
        seats[i].order = ORDER_NONE;
    }
}

static void pass(int64_t ms) {
    now_ms += ms;
    news = ballot_step(&b, now_ms);
    carry_out();
}

static void begin(enum request_kind kind, uint64_t fence) {
    const struct request request = {.kind = kind,
                                    .token = kind == ASK_PEEK ? NULL : "t",
                                    .id = kind == ASK_PEEK || kind == ASK_BREAK
                                              ? NULL
                                              : "0123456789abcdef0123456789abcdef",
                                    .ttl_ms = TTL_MS,
                                    .fence = fence};

    ballot_begin(&b, &request, CLOCK_NEVER, now_ms);
    carry_out();
}

static void fresh(enum request_kind kind, uint64_t fence) {
    panel = (struct panel){.count = M, .needed = 3};
    now_ms = 1000;
    ballot_init(&b, &panel, seats, "job");
    begin(kind, fence);
}

/* The members whose numbers are in `who` answer. */
static void say(const char *who, enum outcome outcome, struct answer answer) {
    struct store_event event = {.news = STORE_ANSWERED, .outcome = outcome, .answer = answer};

    event.answer.asked_ms = now_ms;
    event.why.cause = CAUSE_AWAY;
    for (; *who; who++)
        ballot_hear(&b, (unsigned)(*who - '0'), &event, now_ms);
    pass(0);
}

static struct answer ours(uint64_t fence) {
    return (struct answer){.fence = fence, .ttl_ms = TTL_MS, .holder = "t"};
}

static bool ends(enum outcome outcome) {
    return news == BALLOT_ANSWERED && b.outcome == outcome;
}

static void hold(void) {
    fresh(ASK_ACQUIRE, 0);
    say("01234", DONE, ours(7));
    say("01234", DONE, ours(7));
}

static void test_fence(void) {
    char first_id[REQUEST_ID_BYTES + 1];

    fresh(ASK_ACQUIRE, 0);
    check(strcmp(sent[0].id, sent[1].id) != 0, "each member gets an id of its own");
    say("01", DONE, ours(7));
    say("2", DONE, ours(9));
    check(sent[4].kind == ASK_ADOPT && sent[4].fence == 9, "the greatest fence is written back");
    check(!sent[4].outranks, "and outranks nobody before a majority has it");
    say("01", DONE, ours(9));
    say("34", DONE, ours(11));
    check(news == BALLOT_NOTHING, "a member with a greater fence does not confirm it");
    say("2", DONE, ours(9));
    check(ends(DONE) && b.answer.fence == 9, "three that have it do");

    fresh(ASK_ACQUIRE, 0);
    memcpy(first_id, sent[0].id, sizeof first_id);
    say("01234", DONE, ours(7));
    now_ms += TTL_MS;
    say("01234", DONE, ours(7));
    check(news == BALLOT_NOTHING && sent[0].kind == ASK_WITHDRAW,
          "a second round that ends after the first lease is withdrawn");
    say("01234", DONE, (struct answer){0});
    pass(10);
    check(sent[0].kind == ASK_ACQUIRE && strcmp(sent[0].id, first_id) != 0,
          "the acquire then begins anew, with other ids");
}

static void test_lease(void) {
    hold();
    begin(ASK_RENEW, 0);
    say("0", DONE, (struct answer){.ttl_ms = 50000, .holder = "t"});
    now_ms += 400;
    say("1", DONE, (struct answer){.ttl_ms = 30000, .holder = "t"});
    say("2", DONE, (struct answer){.ttl_ms = 20000, .holder = "t"});
    check(ends(DONE) && b.answer.asked_ms == 1000 && b.answer.ttl_ms == 20000,
          "a lease counts from the earliest request, and is the shortest of a majority");

    hold();
    begin(ASK_RENEW, 0);
    say("01", DONE, (struct answer){.ttl_ms = TTL_MS, .holder = "t", .server = 5});
    say("2", DONE, ours(7));
    check(news == BALLOT_NOTHING, "one server under two names renews once");
    say("3", DONE, ours(7));
    check(ends(DONE), "the holder goes on if three servers renew");
}

static void test_mending(void) {
    hold();
    begin(ASK_RENEW, 0);
    say("0", LOST, (struct answer){.forgotten = true});
    say("1", LOST, (struct answer){.fence = 7});
    say("234", DONE, ours(7));
    check(sent[0].kind == ASK_ADOPT && sent[0].fence == 7, "an empty member adopts the lock");
    check(sent[1].kind == ASK_RENEW, "a member that a break may have reached first does not");
    pass(b.wake_ms - now_ms);
    check(sent[1].kind == ASK_ADOPT, "it does so later, if no other member has followed");

    hold();
    begin(ASK_RENEW, 0);
    say("01", LOST, (struct answer){.fence = 7});
    say("2", DONE, ours(7));
    sends[2] = 0;
    pass(b.wake_ms - now_ms);
    check(sends[2] == 1, "a renewal that overtakes a break asks again");
    say("2", LOST, (struct answer){.fence = 7});
    check(ends(LOST), "and finds the loss");
    check(sent[3].kind == ASK_WITHDRAW, "a member that may still have the lost lock is told");
}

/* Begins the next acquire of a process that has just waited for the lock at member 0. */
static void come_back(bool will_wait) {
    const struct request request = {.kind = ASK_ACQUIRE,
                                    .token = "t",
                                    .id = "fedcba9876543210fedcba9876543210",
                                    .ttl_ms = TTL_MS,
                                    .will_wait = will_wait};

    hold();
    ballot_init(&b, &panel, seats, "job");
    panel.crowded.key = b.key;
    panel.crowded.at_ms = now_ms;
    memset(sends, 0, sizeof sends);
    ballot_begin(&b, &request, CLOCK_NEVER, now_ms);
    carry_out();
    say("0", HELD, (struct answer){.fence = 8, .ttl_ms = TTL_MS, .holder = "other"});
}

static void test_coming_back(void) {
    come_back(true);
    check(ends(HELD) && !sends[1], "a client that will wait again leaves the other members alone");
    come_back(false);
    check(news == BALLOT_NOTHING && sends[1] == 1, "one member tells no other client HELD");
}

static void test_operator(void) {
    fresh(ASK_BREAK, 7);
    say("01", FAILED, (struct answer){0});
    say("2", DONE, (struct answer){0});
    say("34", LOST, ours(8));
    check(sent[3].kind == ASK_BREAK && sent[3].fence == 8,
          "a break follows the holder to members that have given it a greater fence");
    say("34", DONE, (struct answer){0});
    check(ends(DONE), "and succeeds");

    fresh(ASK_BREAK, 7);
    say("01", DONE, (struct answer){0});
    say("234", LOST, ours(8));
    check(ends(LOST), "a break spares a later grant that a majority has");

    fresh(ASK_PEEK, 0);
    say("01", FAILED, (struct answer){0});
    say("23", DONE, (struct answer){0});
    say("4", DONE, ours(7));
    check(ends(DONE) && b.answer.split && strcmp(b.answer.holder, "t") == 0,
          "a lock that only two members call free is not free");
}

int main(void) {
    test_fence();
    test_lease();
    test_mending();
    test_coming_back();
    test_operator();
    return check_done();
}
