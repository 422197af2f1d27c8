/* job_test.c - the rules of store/job.h. */
#include "store/job.h"

#include "check.h"

enum { HOUR_MS = 3600000, TODAY = 20000 };

static int64_t at(int64_t date, int64_t hours) {
    return (date * 24 + hours) * HOUR_MS;
}

/* The job of a day, in a zone that is `east` hours ahead of UTC. */
static struct job daily(int64_t date, int64_t east) {
    return (struct job){.once_ms = at(1, 0),
                        .period = {at(date, -east), at(date + 1, -east), date, false}};
}

static bool waits(const struct success *success, struct job job, int64_t now_ms) {
    return success_blocks_run(success, &job, now_ms);
}

static void check_periods(void) {
    const struct job today = daily(TODAY, 0), hours = {.once_ms = at(0, 20)};
    const struct job wrong = daily(TODAY + 900, 0);
    struct success success = {0};

    check(!waits(&success, today, at(TODAY, 2)), "the first run is not held back");
    success_add(&success, &today, at(TODAY + 1, 1));
    check(!waits(&success, daily(TODAY + 1, 0), at(TODAY + 1, 2)),
          "a run that is granted in the next period has not done that period's work");
    check(waits(&success, daily(TODAY, -10), at(TODAY + 1, 2)) &&
              waits(&success, daily(TODAY - 1, 0), at(TODAY + 1, 2)),
          "the same date in another zone is held back, and so is an earlier one");
    success_add(&success, &hours, at(TODAY + 2, 2));
    check(waits(&success, daily(TODAY + 2, 0), at(TODAY + 2, 3)) &&
              !waits(&success, daily(TODAY + 3, 0), at(TODAY + 3, 0)),
          "a success without a period counts for the period in which it began");
    success_add(&success, &wrong, at(TODAY + 900, 2));
    check(!waits(&success, daily(TODAY + 3, 0), at(TODAY + 3, 0)),
          "a success under a wrong clock of the store holds nobody back");
    success_add(&success, &today, at(TODAY, 2));
    check(success.date == TODAY, "and the next success replaces its period");
}

static void check_due(void) {
    struct job monthly = daily(TODAY, 0), second = daily(TODAY + 1, 0), third = daily(TODAY + 2, 0);
    struct success success = {0};

    monthly.period.ends_ms = at(TODAY + 30, 0);
    monthly.scheduled = true;
    success_add(&success, &monthly, at(TODAY, 0));
    check(!success_update_due_time(&success, &second, at(TODAY + 1, 0)),
          "only a schedule says what is due");
    second.scheduled = third.scheduled = true;
    check(success_update_due_time(&success, &second, at(TODAY + 1, 0)) &&
              success.due_ms == at(TODAY + 1, 0),
          "a job that ticks more often is due sooner");
    check(!success_update_due_time(&success, &third, at(TODAY + 2, 0)) &&
              success.due_ms == at(TODAY + 1, 0),
          "a further attempt does not put that off");
}

static void check_ranks(void) {
    const struct rank early = {10, false, 0}, late = {20, false, 0};
    const struct rank early_7 = {10, true, 7}, late_6 = {20, true, 6}, late_7 = {20, true, 7};

    check(rank_supersedes(&late, &early, 30) && !rank_supersedes(&early, &late, 30) &&
              !rank_supersedes(&late, &late, 30),
          "only a later start outranks");
    check(rank_supersedes(&early_7, &late_6, 30) && !rank_supersedes(&late_6, &early_7, 30),
          "serials count for more than starts");
    check(rank_supersedes(&late, &early_7, 30), "without a serial, the start decides");
    check(!rank_supersedes(&late_7, &early_7, 30) && !rank_supersedes(&early_7, &late_7, 30) &&
              rank_has_same_serial(&early_7, &late_7) && !rank_has_same_serial(&early, &late),
          "with an equal serial, neither outranks the other");
    check(!rank_supersedes(&late, &early, 15), "a start that lies ahead outranks nothing");
}

int main(void) {
    check_periods();
    check_due();
    check_ranks();
    return check_done();
}
