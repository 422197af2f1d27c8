/* free_wait_test.c - when a wait for a free lock is over. */
#include "lock/free_wait.h"

#include "check.h"

static struct free_wait state;

static enum free_wait_move hear(const char *name, struct answer answer, int64_t now_ms) {
    struct request request = {.kind = REQ_PEEK};

    free_wait_fill_request(&state, name, &request);
    return free_wait_on_answer(&state, &request, &answer, now_ms);
}

static void test_queue(void) {
    const struct answer held = {.ttl_ms = 5, .fence = 1};
    struct answer queued = {.fence = 1, .queue.waiting = 1};

    check(hear("a", held, 1) == FREE_WAIT_RESEND && hear("a", held, 2) == FREE_WAIT_LISTEN,
          "a wait for a held lock stops reading the queue");
    check(hear("a", (struct answer){.fence = 1}, 3) == FREE_WAIT_CONFIRM,
          "it reads the queue before it reports a free lock");
    check(hear("a", queued, 1000) == FREE_WAIT_POLL && hear("a", queued, 3999) == FREE_WAIT_POLL,
          "a waiter gets 3 s to take the lock");
    queued.fence++;
    check(hear("a", queued, 5000) == FREE_WAIT_POLL, "a grant between two answers restarts them");
    queued.queue.waiting = 4;
    check(hear("a", queued, 12000) == FREE_WAIT_POLL, "waiters further back get more time");
    check(hear("a", queued, 12500) == FREE_WAIT_FREE, "after that they count as frozen");
    queued = (struct answer){.fence = 9, .members.count = 3};
    check(hear("a", queued, 13000) == FREE_WAIT_CONFIRM &&
              hear("a", queued, 13001) == FREE_WAIT_FREE,
          "a quorum must show the same free lock twice");
}

static void test_grace_and_names(void) {
    const struct answer grace = {.grace.left_ms = 9}, nothing = {0};

    state = (struct free_wait){0};
    check(hear("a*", grace, 1) == FREE_WAIT_POLL && hear("a*", grace, 999999) == FREE_WAIT_POLL,
          "a grace period is never taken for a frozen waiter");
    check(hear("a*", nothing, 1000000) == FREE_WAIT_UNKNOWN &&
              hear("a?", nothing, 1000000) == FREE_WAIT_FREE,
          "only an unknown name with a * or a comma is refused");
    hear("a*", (struct answer){.ttl_ms = 5}, 1000001);
    check(hear("a*", nothing, 1000002) == FREE_WAIT_CONFIRM &&
              hear("a*", nothing, 1000003) == FREE_WAIT_FREE,
          "a name that a foreign client has held during the wait is known");
}

static void test_requests_and_answers(void) {
    struct request request = {.kind = REQ_PEEK};
    struct answer queued = {.queue.waiting = 1}, grace = {.grace.left_ms = 9};

    state = (struct free_wait){0};
    free_wait_fill_request(&state, "a", &request);
    check(request.peek.waiters && request.peek.waiters_room && !request.peek.history,
          "the first request reads the queue, but not the history of a plain name");
    check(free_wait_on_answer(&state, &request, &queued, 50000) == FREE_WAIT_POLL && queued.kept &&
              !queued.ttl_ms,
          "a lock that has only waiters is described as reserved, even before its first grant");
    free_wait_on_answer(&state, &request, &grace, 60000);
    check(grace.kept && grace.ttl_ms == 9, "a grace period reserves it for the time that is left");
    check(hear("a", queued, 62999) == FREE_WAIT_POLL, "a waiter's 3 s begin after that period");
    hear("a", (struct answer){.ttl_ms = 5}, 70000);
    free_wait_fill_request(&state, "a", &request);
    check(!request.peek.waiters && !request.peek.waiters_room, "a held lock's queue is not read");
    check(hear("a", queued, 80000) == FREE_WAIT_CONFIRM &&
              hear("a", queued, 80001) == FREE_WAIT_POLL,
          "they also begin anew after a foreign holder, which has no fence");
    queued.queue.waiting = 1000;
    check(hear("a", queued, 111500) == FREE_WAIT_POLL &&
              hear("a", queued, 111501) == FREE_WAIT_FREE,
          "even a long queue counts as frozen after 31.5 s");
}

static enum locked_move hear_locked(struct answer answer, int64_t now_ms) {
    struct request request = {.kind = REQ_PEEK};

    free_wait_fill_request(&state, "a*", &request);
    return free_wait_on_locked_answer(&state, &request, &answer, now_ms);
}

static enum locked_move begin_locked(struct answer answer) {
    state = (struct free_wait){.is_known = true};
    return hear_locked(answer, 1000);
}

static void test_locked(void) {
    const struct answer queued = {.fence = 1, .queue.waiting = 1};
    const struct answer of_quorum = {.fence = 1, .members.count = 3};

    check(begin_locked((struct answer){.ttl_ms = 5}) == LOCKED_YES &&
              begin_locked((struct answer){0}) == LOCKED_NO,
          "one answer is enough for a lock that is held, or that nobody waits for");
    check(begin_locked((struct answer){.grace.left_ms = 9, .queue.waiting = 1}) == LOCKED_NO,
          "a grace period is not waited for");
    check(begin_locked(queued) == LOCKED_POLL && hear_locked(queued, 3999) == LOCKED_POLL &&
              hear_locked(queued, 4000) == LOCKED_NO,
          "a waiter that does not take the lock within 3 s no longer counts");
    check(begin_locked(queued) == LOCKED_POLL &&
              hear_locked((struct answer){.fence = 2}, 1200) == LOCKED_YES,
          "a holder between two answers counts");
    check(begin_locked(of_quorum) == LOCKED_RESEND && hear_locked(of_quorum, 1001) == LOCKED_NO,
          "a quorum must show the same free lock twice");
}

int main(void) {
    test_locked();
    state = (struct free_wait){0};
    test_queue();
    test_grace_and_names();
    test_requests_and_answers();
    return check_done();
}
