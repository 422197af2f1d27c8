/* copy_test.c - what vlock repair sends to three members, and what it reports. */
#include "store/quorum/copy.h"

#include <string.h>

#include "check.h"
#include "store/quorum/repair.h"

#define ID "0123456789abcdef0123456789abcdef"

/* The states of a member, without their braces. */
#define GRANT   .version = {20, 1, 1}, .grant = {ID, FENCE, 2}
#define HAS(ms) GRANT, .left_ms = (ms)
#define EXPIRED GRANT, .expired = true
#define FREE    .version = {20, 1, 1}, .grant.fence = FENCE
#define EMPTY   .left_ms = 0
#define FOREIGN .foreign_key = true, .left_ms = 90000
#define PROMISE .promise_us = 30

enum { NOW_MS = 100000, FENCE = 77, LAST = 4, ALL = 7 };

struct scene {
    const char *title;
    struct member_reply read[3];
    struct {
        unsigned to; /* the mask of the members that are sent a value */
        bool is_rewrite, has_ended;
        int64_t lease_ms;
        enum obstacle obstacle;
        unsigned lacking;
    } end;
    const struct member_reply *promised; /* the replies to a prepare, if they differ from `read` */
};

static const struct member_reply disputed[] = {{HAS(9000)}, {EXPIRED}, {PROMISE}},
                                 emptied[] = {{EMPTY}, {EMPTY}, {EMPTY}};

static const struct scene scenes[] = {
    {"nothing is sent if all have the lock",
     {{HAS(9000)}, {HAS(9000)}, {HAS(9000)}},
     {.to = 0},
     NULL},
    {"an empty member gets a copy with the longest lease",
     {{HAS(8900)}, {HAS(9000)}, {EMPTY}},
     {.to = LAST, .lease_ms = 9000, .lacking = LAST},
     NULL},
    {"an earlier lease of the grant is not copied",
     {{HAS(9000)}, {HAS(9000)}, {.version = {10, 1, 1}, .grant = {ID, FENCE, 1}, .left_ms = 9000}},
     {.to = LAST, .lease_ms = 9000, .lacking = LAST},
     NULL},
    {"even if it is longer",
     {{HAS(9000)}, {EMPTY}, {.version = {10, 1, 1}, .grant = {ID, FENCE, 1}, .left_ms = 50000}},
     {.to = 6, .lease_ms = 9000, .lacking = 6},
     NULL},
    {"a foreign key is an obstacle for a grant",
     {{HAS(9000)}, {HAS(9000)}, {FOREIGN}},
     {.obstacle = OBSTACLE_FOREIGN_KEY, .lacking = LAST},
     NULL},
    {"but not on a member that has the version",
     {{HAS(9000)}, {GRANT, FOREIGN}, {EMPTY}},
     {.to = LAST, .lease_ms = 9000, .lacking = LAST},
     NULL},
    {"nor for a free lock",
     {{FREE}, {FREE}, {FOREIGN, PROMISE}},
     {.to = ALL, .is_rewrite = true, .lacking = LAST},
     NULL},
    {"nor for a grant that has expired",
     {{EXPIRED}, {EXPIRED}, {FOREIGN}},
     {.to = ALL, .is_rewrite = true, .has_ended = true, .lacking = LAST},
     NULL},
    {"a newer promise needs a rewrite",
     {{HAS(9000)}, {HAS(9000)}, {PROMISE}},
     {.to = ALL, .is_rewrite = true, .lease_ms = 9000, .lacking = LAST},
     NULL},
    {"so does a source whose lease a majority overrules",
     {{.version = {20, 1, 2}, .grant = {ID, FENCE, 2}, .left_ms = 50000}, {HAS(9000)}, {HAS(9000)}},
     {.to = ALL, .is_rewrite = true, .lease_ms = 9000, .lacking = 6},
     NULL},
    {"a lease that one member has seen end is not spread",
     {{HAS(9000)}, {EXPIRED}, {EMPTY}},
     {.obstacle = OBSTACLE_DISPUTED, .lacking = 6},
     NULL},
    {"also if only the promises show that",
     {{HAS(9000)}, {HAS(9000)}, {PROMISE}},
     {.is_rewrite = true, .lacking = LAST},
     disputed},
    {"nothing is written if the members have lost the lock by then",
     {{HAS(9000)}, {HAS(9000)}, {PROMISE}},
     {.is_rewrite = true, .lacking = LAST},
     emptied}};

static struct copy copy;
static struct repair_state state;

static enum copy_status answer_round(const struct member_reply replies[3]) {
    for (unsigned i = 0; i < 3; i++) {
        struct member_reply reply = replies[i];

        reply.yes = copy.kind == CALL_PREPARE;
        reply.now_us = 1000 * (uint64_t)NOW_MS;
        copy_on_reply(&copy, i, &reply, "", NOW_MS);
    }
    return copy_move(&copy, ALL, NOW_MS);
}

static enum copy_status read_members(const struct member_reply replies[3], bool was_refused) {
    state = (struct repair_state){.is_seen = true, .goal = {20, 1, 2}, .obstacle = OBSTACLE_BUSY};
    copy = (struct copy){.level = &state, .count = 3, .writes = true, .was_refused = was_refused};
    copy_move(&copy, ALL, NOW_MS);
    return answer_round(replies);
}

static void play(const struct scene *it) {
    static struct call call;
    bool is_rewrite = read_members(it->read, false) == COPY_SENDS && copy.kind == CALL_PREPARE;

    if (is_rewrite)
        answer_round(it->promised ? it->promised : it->read);
    copy_build_member_message(&copy, 2, &call);
    /* The lease grows by the round trip, which counts as 2 ms. */
    check(copy.open == it->end.to && is_rewrite == it->end.is_rewrite &&
              call.ttl_ms == (it->end.lease_ms ? it->end.lease_ms + 2 : 0) &&
              (value_find_loss(&call.value, FENCE) == LOSS_EXPIRED) == it->end.has_ended &&
              state.obstacle == it->end.obstacle && state.lacking == it->end.lacking,
          "%s", it->title);
}

static void test_unchecked_foreign_grants(void) {
    static const char *const texts[] = {
        "other databases",
        "other databases; the last grant of 1 lock by a client of one member (a)",
        "other databases; the last grant of 2 locks by a client of one member (a, ...)"};
    static struct repair repair = {.prefix = "", .foreign.name = "a"};
    char text[UNCOVERED_BYTES];

    for (repair.foreign.count = 0; repair.foreign.count < 3; repair.foreign.count++) {
        repair_describe_unchecked(&repair, text);
        check(strcmp(text, texts[repair.foreign.count]) == 0, "not checked: %s",
              texts[repair.foreign.count]);
    }
}

int main(void) {
    for (size_t i = 0; i < sizeof scenes / sizeof *scenes; i++)
        play(&scenes[i]);
    check(read_members(scenes[1].read, true) == COPY_SENDS && copy.kind == CALL_PREPARE,
          "after a refused copy, the lock is rewritten");
    test_unchecked_foreign_grants();
    return check_done();
}
