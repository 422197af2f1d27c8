/* job_test.c - when a success blocks a run, when a job is due, and which run supersedes another
 * (store/job.h). */
#include "store/job.h"

#include "check.h"

enum { HOUR_MS = 3600000, TODAY = 20000 };

static int64_t time_ms(int64_t date, int64_t hours) {
    return (date * 24 + hours) * HOUR_MS;
}

/* Returns a job with --once day on this date, in a zone that is `utc_offset` hours ahead of UTC. */
static struct job daily_job(int64_t date, int64_t utc_offset) {
    return (struct job){.once_ms = time_ms(1, 0),
                        .period = {time_ms(date, -utc_offset), time_ms(date + 1, -utc_offset), date,
                                   false}};
}

static bool is_skipped(const struct success *success, struct job job, int64_t now_ms) {
    return success_blocks_run(success, &job, now_ms);
}

static void test_success_blocks_only_its_period(void) {
    const struct job today = daily_job(TODAY, 0), hours = {.once_ms = time_ms(0, 20)};
    const struct job far_future = daily_job(TODAY + 900, 0);
    struct success success = {0};

    check(!is_skipped(&success, today, time_ms(TODAY, 2)), "the first run is not held back");
    success_add(&success, &today, time_ms(TODAY + 1, 1));
    check(!is_skipped(&success, daily_job(TODAY + 1, 0), time_ms(TODAY + 1, 2)),
          "a run that is granted in the next period has not done that period's work");
    check(is_skipped(&success, daily_job(TODAY, -10), time_ms(TODAY + 1, 2)) &&
              is_skipped(&success, daily_job(TODAY - 1, 0), time_ms(TODAY + 1, 2)),
          "the same date in another zone is held back, and so is an earlier one");
    success_add(&success, &hours, time_ms(TODAY + 2, 2));
    check(is_skipped(&success, daily_job(TODAY + 2, 0), time_ms(TODAY + 2, 3)) &&
              !is_skipped(&success, daily_job(TODAY + 3, 0), time_ms(TODAY + 3, 0)),
          "a success without a period counts for the period in which it began");
    success_add(&success, &far_future, time_ms(TODAY + 900, 2));
    check(!is_skipped(&success, daily_job(TODAY + 3, 0), time_ms(TODAY + 3, 0)),
          "a success under a wrong clock of the store holds nobody back");
    success_add(&success, &today, time_ms(TODAY, 2));
    check(success.date == TODAY, "the next success replaces a period that a wrong clock has set");
}

static void test_schedule_sets_due_time(void) {
    struct job monthly = daily_job(TODAY, 0), second = daily_job(TODAY + 1, 0),
               third = daily_job(TODAY + 2, 0);
    struct success success = {0};

    monthly.period.ends_ms = time_ms(TODAY + 30, 0);
    monthly.scheduled = true;
    success_add(&success, &monthly, time_ms(TODAY, 0));
    check(!success_update_due_time(&success, &second, time_ms(TODAY + 1, 0)),
          "only a schedule says what is due");
    second.scheduled = third.scheduled = true;
    check(success_update_due_time(&success, &second, time_ms(TODAY + 1, 0)) &&
              success.due_ms == time_ms(TODAY + 1, 0),
          "a job that ticks more often is due sooner");
    check(!success_update_due_time(&success, &third, time_ms(TODAY + 2, 0)) &&
              success.due_ms == time_ms(TODAY + 1, 0),
          "a further attempt does not postpone the due time");
}

static void test_greater_serial_or_later_start_supersedes(void) {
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
    test_success_blocks_only_its_period();
    test_schedule_sets_due_time();
    test_greater_serial_or_later_start_supersedes();
    return check_done();
}
