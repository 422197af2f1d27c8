/* move_test.c - the next move of a request, for each pair of a script's purpose and its result. */
#include "store/valkey/rules/move.h"

#include "check.h"

enum { PURPOSES = PURPOSE_SHARDS + 1, RESULTS = RESULT_NONE + 1 };

struct scene {
    const struct policy *policy;
    struct move_progress progress;
    struct move_server server;
    struct move_result result;
};

static enum move next_move(const struct scene *it) {
    return move_next(it->policy, &it->progress, &it->server, &it->result);
}

/* Returns a request on a healthy primary without replicas. */
static struct scene usual(unsigned row, enum script_purpose purpose, enum result_kind kind) {
    return (struct scene){.policy = &policies[row],
                          .progress.purpose = purpose,
                          .server = {.is_primary = true, .has_served = true},
                          .result = {.kind = kind, .outcome = kind == RESULT_YES ? DONE : LOST}};
}

/* A pair that cannot occur, such as a verdict on an undo, which is never read, has the move that
 * does no harm. */
static void test_each_pair(void) {
    /* clang-format off */
    static const enum move wanted[PURPOSES][RESULTS] = {
#define VERDICTS(yes, no) yes, no, MOVE_FINISH, MOVE_FINISH_SAVED
        /*                   unread, not loaded, error; YES, NO, other, acknowledged; none */
        [PURPOSE_REQUEST] = {MOVE_READ, MOVE_RESEND, MOVE_ON_ERROR,
                             VERDICTS(MOVE_FINISH, MOVE_FINISH), MOVE_RETRY},
        [PURPOSE_STAGE]   = {MOVE_READ, MOVE_RESEND, MOVE_ON_ERROR,
                             VERDICTS(MOVE_FINISH, MOVE_FINISH), MOVE_RETRY},
        [PURPOSE_CONFIRM] = {MOVE_READ, MOVE_RESEND, MOVE_ON_ERROR,
                             VERDICTS(MOVE_FINISH, MOVE_REQUEST), MOVE_RETRY},
        [PURPOSE_PERSIST] = {MOVE_READ, MOVE_RESEND, MOVE_ON_ERROR,
                             VERDICTS(MOVE_FINISH, MOVE_REQUEST), MOVE_RETRY},
        [PURPOSE_UNDO]    = {MOVE_LEAVE, MOVE_RESEND, MOVE_LEAVE_UNSURE,
                             VERDICTS(MOVE_FINISH, MOVE_FINISH), MOVE_RETRY},
        [PURPOSE_RECLAIM] = {MOVE_READ, MOVE_RESEND, MOVE_ON_ERROR,
                             VERDICTS(MOVE_RECLAIMED, MOVE_FINISH), MOVE_RETRY},
        [PURPOSE_BARRIER] = {MOVE_READ, MOVE_RESEND, MOVE_ON_ERROR,
                             VERDICTS(MOVE_FINISH, MOVE_FINISH), MOVE_RETRY},
        [PURPOSE_REFRESH] = {MOVE_FINISH_SAVED, MOVE_RESEND, MOVE_FINISH_SAVED,
                             VERDICTS(MOVE_FINISH, MOVE_FINISH), MOVE_FINISH_SAVED},
        [PURPOSE_SHARDS]  = {MOVE_READ_SHARDS, MOVE_READ_SHARDS, MOVE_READ_SHARDS,
                             VERDICTS(MOVE_FINISH, MOVE_FINISH), MOVE_RETRY}};
    /* clang-format on */

    for (unsigned purpose = 0; purpose < PURPOSES; purpose++)
        for (unsigned kind = 0; kind < RESULTS; kind++) {
            struct scene it = usual(REQ_ACQUIRE, purpose, kind);

            check(next_move(&it) == wanted[purpose][kind], "purpose %u with result %u gets move %d",
                  purpose, kind, wanted[purpose][kind]);
        }
}

static void expect(const struct scene *it, enum move wanted, const char *sentence) {
    check(next_move(it) == wanted, "%s", sentence);
}

static void test_replicas(void) {
    struct scene it = usual(REQ_RELEASE, PURPOSE_REQUEST, RESULT_YES);

    it.server.is_replica = true;
    expect(&it, MOVE_LEAVE, "a release that a replica has answered does not count");
    it = usual(REQ_PEEK, PURPOSE_REQUEST, RESULT_YES);
    it.server = (struct move_server){.can_tell_role = true};
    expect(&it, MOVE_ASK_ROLE, "a read asks a server of unknown role what it is");
    it.server = (struct move_server){.is_stale = true};
    expect(&it, MOVE_LEAVE_REPLICA, "and is not answered by a primary that was demoted");
    it = usual(REQ_ACQUIRE, PURPOSE_REQUEST, RESULT_YES);
    it.progress.is_provisional = it.server.needs_replicas = true;
    expect(&it, MOVE_AWAIT_REPLICAS, "a grant without expiry keeps its TTL for the replicas");
    it.result = (struct move_result){.kind = RESULT_ACKNOWLEDGED};
    expect(&it, MOVE_PERSIST, "and loses it once they have acknowledged");
    it.progress.is_provisional = false;
    it.result.has_aged = true;
    expect(&it, MOVE_REFRESH, "a lease is renewed after a long wait for them");
}

static void test_losses(void) {
    struct scene it = usual(REQ_RENEW, PURPOSE_REQUEST, RESULT_NO);

    it.result.loss.may_reclaim = true;
    expect(&it, MOVE_RECLAIM, "a holder reclaims a grant that the server has lost");
    it.server = (struct move_server){.is_wrong = true, .has_sentinels = true, .has_served = true};
    expect(&it, MOVE_FINISH, "but not on a wrong server, whose NO stands");
    it.server.is_likely_primary = true;
    expect(&it, MOVE_RECLAIM, "unless that is probably the primary");
    it = usual(REQ_PEEK, PURPOSE_REQUEST, RESULT_NO);
    it.result.loss.after_flush = true;
    expect(&it, MOVE_AWAIT_FLUSH, "a token waits for its holder after a flush");
    it.progress.awaited_holder = true;
    expect(&it, MOVE_FINISH, "but only for a moment");
    it.result.loss.after_restart = true;
    expect(&it, MOVE_AWAIT_RESTART, "after a restart, it waits for the grace period");
}

static void test_late_run(void) {
    struct scene it = usual(REQ_CHECK, PURPOSE_REQUEST, RESULT_NO);

    expect(&it, MOVE_ASK_WHY, "a late run asks why its lock is lost");
    it.result.loss.is_in_grace = true;
    expect(&it, MOVE_ASK_AGAIN, "in a restart grace period, that loss is not final");
    it.result.loss.has_new_holder = true;
    expect(&it, MOVE_FINISH, "a new holder needs no explanation");
    it = usual(POLICY_ASK_WHY, PURPOSE_REQUEST, RESULT_ERROR);
    expect(&it, MOVE_PEEK_AGAIN, "if it may not write, it reads again");
    it.result.kind = RESULT_NONE;
    it.progress.has_read_loss = true;
    expect(&it, MOVE_FINISH_LOST, "if the server falls silent, the loss counts");
}

/* Returns true for one call in four. */
static bool sometimes(void) {
    static uint32_t state = 1;

    state = state * 1664525 + 1013904223;
    return state >> 30 == 0;
}

static void vary(struct scene *it) {
    bool *flags[] = {&it->progress.waits,
                     &it->progress.is_provisional,
                     &it->progress.is_migrating,
                     &it->progress.is_unproven,
                     &it->server.is_wrong,
                     &it->server.is_likely_primary,
                     &it->server.has_sentinels,
                     &it->server.has_served,
                     &it->server.is_unusable,
                     &it->server.is_replica,
                     &it->server.needs_replicas,
                     &it->result.loss.may_reclaim,
                     &it->result.loss.has_new_holder,
                     &it->result.loss.after_restart,
                     &it->result.loss.after_flush};

    for (size_t i = 0; i < sizeof flags / sizeof *flags; i++)
        *flags[i] = sometimes();
    it->server.needs_replicas = it->server.needs_replicas && it->policy->ack != ACK_NONE;
}

/* Returns the rule of move.h that the scene's move breaks; or NULL. */
static const char *find_broken_rule(const struct scene *it) {
    enum move move = next_move(it);
    bool yes = it->result.kind == RESULT_YES;
    bool is_useless = it->server.is_unusable || it->server.is_replica;
    bool counts = move == MOVE_FINISH || move == MOVE_PERSIST || move == MOVE_AWAIT_REPLICAS;

    if (is_useless && (counts || move == MOVE_RECLAIM || move == MOVE_RECLAIMED))
        return "the answer of a replica or an unusable server counts";
    if (it->policy->does == ACQUIRES && yes && (is_useless || it->server.is_wrong) &&
        move != MOVE_UNDO_GRANT)
        return "a grant stays on such a server";
    if (yes && it->server.needs_replicas && counts && move != MOVE_AWAIT_REPLICAS)
        return "a write counts without the replicas";
    if (yes && it->progress.purpose == PURPOSE_RECLAIM && counts)
        return "a reclaim answers the request";
    if (move == MOVE_RECLAIM && (it->progress.purpose != PURPOSE_REQUEST ||
                                 it->progress.is_migrating || !it->result.loss.may_reclaim))
        return "a reclaim is sent twice, or without a known loss";
    return NULL;
}

static void test_rules(void) {
    const char *broken = NULL;

    for (unsigned row = 0; row < POLICIES; row++)
        for (unsigned purpose = 0; purpose < PURPOSES; purpose++)
            for (unsigned i = 0; i < 3000 && !broken; i++) {
                struct scene it = usual(row, purpose, RESULT_YES + i % 3);

                vary(&it);
                broken = find_broken_rule(&it);
            }
    check(!broken, "the rules hold for every kind of request: %s", broken ? broken : "yes");
}

static void test_table(void) {
    bool is_whole = true;

    for (unsigned row = 0; row < POLICIES; row++) {
        const struct policy *it = &policies[row];

        is_whole = is_whole && (it->script == LUA_ACQUIRE) == (row == REQ_ACQUIRE) &&
                   (!it->sets_lease || it->ack != ACK_NONE) &&
                   (it->does == ONLY_READS) == (store_is_peek(row) || row == REQ_LIST);
    }
    check(is_whole, "each kind of request has a row, and each lease waits for the replicas");
}

int main(void) {
    test_each_pair();
    test_replicas();
    test_losses();
    test_late_run();
    test_rules();
    test_table();
    return check_done();
}
