/* period_test.c - the periods of --once (lock/period.h) in awkward time zones, and a simulated year
 * of hourly runs on three hosts (store/job.h). The zones are POSIX TZ rules, so the test needs no
 * zoneinfo files. */
#include "lock/period.h"

#include <string.h>
#include <time.h>

#include "check.h"
#include "fuzz.h"

#define MINUTE_MS ((int64_t)60000)
#define HOUR_MS   (60 * MINUTE_MS)
#define DAY_MS    (24 * HOUR_MS)

#define BERLIN    "CET-1CEST,M3.5.0,M10.5.0/3"
#define NEW_YORK  "EST5EDT,M3.2.0,M11.1.0"
#define HAVANA    "CST5CDT,M3.2.0/0,M11.1.0/1" /* one midnight is left out, one comes twice */
#define SANTIAGO  "<-04>4<-03>,M9.1.6/24,M4.1.6/24"
#define LORD_HOWE "<+1030>-10:30<+11>-11,M10.1.0,M4.1.0" /* summer time is half an hour */
#define KATHMANDU "<+0545>-5:45"

/* Returns the instant that is written "2027-03-28 01:00" in UTC. */
static int64_t parse_utc_ms(const char *text) {
    struct tm time = {.tm_sec = 0};

    strptime(text, "%Y-%m-%d %H:%M", &time);
    return (int64_t)timegm(&time) * 1000;
}

static enum period_unit parse_unit(const char *word) {
    struct when when = {.unit = PERIOD_NONE};

    when_parse_once_argument(word, &when, NULL);
    return when.unit;
}

static struct period period_in_zone(const char *zone, enum period_unit unit, int64_t wall_ms) {
    setenv("TZ", zone, 1);
    return when_period_at(&(struct when){.kind = WHEN_WORD, .unit = unit}, wall_ms);
}

static void test_periods_have_expected_bounds(void) {
    static const struct {
        const char *what, *zone, *unit, *begins, *ends, *date;
    } cases[] = {
        {"a day", "UTC0", "day", "2027-01-05 00:00", "2027-01-06 00:00", "2027-01-05 00:00"},
        {"a day of 23 hours", BERLIN, "day", "2027-03-27 23:00", "2027-03-28 22:00",
         "2027-03-28 00:00"},
        {"a day of 25 hours", BERLIN, "day", "2027-10-30 22:00", "2027-10-31 23:00",
         "2027-10-31 00:00"},
        {"a day without a midnight", HAVANA, "day", "2027-03-14 05:00", "2027-03-15 04:00",
         "2027-03-14 00:00"},
        {"a day with two midnights", HAVANA, "day", "2027-11-07 04:00", "2027-11-08 05:00",
         "2027-11-07 00:00"},
        {"a day that repeats its last hour", SANTIAGO, "day", "2027-04-03 03:00",
         "2027-04-04 04:00", "2027-04-03 00:00"},
        {"the hour that is repeated", BERLIN, "hour", "2027-10-31 00:00", "2027-10-31 01:00",
         "2027-10-31 00:00"},
        {"its repetition", BERLIN, "hour", "2027-10-31 01:00", "2027-10-31 02:00",
         "2027-10-31 00:00"},
        {"an hour in a zone of +5:45", KATHMANDU, "hour", "2027-01-05 18:15", "2027-01-05 19:15",
         "2027-01-06 00:00"},
        {"an hour of 30 minutes", LORD_HOWE, "hour", "2027-10-02 15:30", "2027-10-02 16:00",
         "2027-10-03 00:00"},
        {"a week across New Year", NEW_YORK, "week", "2026-12-28 05:00", "2027-01-04 05:00",
         "2026-12-28 00:00"},
        {"February of a leap year", "UTC0", "month", "2028-02-01 00:00", "2028-03-01 00:00",
         "2028-02-01 00:00"},
        {"the longest month", BERLIN, "month", "2027-09-30 22:00", "2027-10-31 23:00",
         "2027-10-01 00:00"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        int64_t begins_ms = parse_utc_ms(cases[i].begins), ends_ms = parse_utc_ms(cases[i].ends);
        const int64_t instants[] = {begins_ms, (begins_ms + ends_ms) / 2, ends_ms - 1};
        enum period_unit unit = parse_unit(cases[i].unit);
        bool correct = true;

        for (size_t j = 0; j < sizeof instants / sizeof *instants; j++) {
            struct period period = period_in_zone(cases[i].zone, unit, instants[j]);

            correct = correct && period.begins_ms == begins_ms && period.ends_ms == ends_ms &&
                      period.date == parse_utc_ms(cases[i].date) / DAY_MS &&
                      period.is_hour == (unit == PERIOD_HOUR);
        }
        check(correct, "%s is the same from its first instant to its last", cases[i].what);
    }
    check(!parse_unit("") && !parse_unit("days") && !parse_unit("1d"),
          "other words are no periods");
}

/* Returns how many periods a year has; 0 if one does not begin where the last has ended. */
static unsigned count_periods_in_year(const char *zone, enum period_unit unit) {
    int64_t at_ms = period_in_zone(zone, PERIOD_MONTH, parse_utc_ms("2029-01-15 00:00"))
                        .begins_ms; /* a Monday */
    int64_t end_ms = period_in_zone(zone, PERIOD_MONTH, parse_utc_ms("2030-01-15 00:00")).begins_ms;
    unsigned count = 0;

    for (; at_ms < end_ms; count++) {
        struct period period = period_in_zone(zone, unit, at_ms);

        if (period.begins_ms != at_ms)
            return 0;
        at_ms = period.ends_ms;
    }
    return count;
}

static void test_periods_fill_year_without_gaps(void) {
    const char *const zones[] = {BERLIN, HAVANA, SANTIAGO, LORD_HOWE, KATHMANDU};

    for (size_t i = 0; i < sizeof zones / sizeof *zones; i++)
        check(count_periods_in_year(zones[i], PERIOD_DAY) == 365 &&
                  count_periods_in_year(zones[i], PERIOD_WEEK) == 53 &&
                  count_periods_in_year(zones[i], PERIOD_MONTH) == 12,
              "days, weeks and months fill a year in %s", zones[i]);
    check(count_periods_in_year(HAVANA, PERIOD_HOUR) == 365 * 24,
          "hours fill a year with summer time");
}

/* ---- a simulated year of hourly runs ---- */

enum { HOSTS = 3, MAX_PERIODS = 366 * 24 };

struct year {
    enum period_unit unit;
    struct success success;
    int64_t held_until_ms; /* a job runs until then */
    unsigned successes[MAX_PERIODS], failures, skipped;
};

/* Numbers the periods from 2029 on by the host's own calendar, without when_period_at(). */
static long period_index(enum period_unit unit, int64_t wall_ms) {
    time_t at = (time_t)(wall_ms / 1000);
    struct tm local;
    long day;

    localtime_r(&at, &local);
    day = local.tm_year < 129 ? -1 : (local.tm_year - 129) * 365L + local.tm_yday;
    if (unit == PERIOD_HOUR)
        return (long)((wall_ms - parse_utc_ms("2028-12-31 00:00")) / HOUR_MS) - 24;
    if (unit == PERIOD_MONTH)
        return (local.tm_year - 129) * 12L + local.tm_mon;
    return unit == PERIOD_WEEK && day >= 0 ? day / 7 : day;
}

/* `vlock run --once` starts at `wall_ms` by its host's clock, which is `skew_ms` ahead of the
 * store's. It waits for the lock, and then runs unless it is held back. */
static void simulate_run(struct year *year, struct fuzz *fuzz, const char *zone, int64_t wall_ms,
                         int64_t skew_ms, bool may_fail) {
    struct job job = {.period = period_in_zone(zone, year->unit, wall_ms)};
    int64_t now_ms =
        wall_ms - skew_ms > year->held_until_ms ? wall_ms - skew_ms : year->held_until_ms;
    long number = period_index(year->unit, wall_ms);

    job.once_ms = job.period.ends_ms - job.period.begins_ms;
    if (success_blocks_run(&year->success, &job, now_ms)) {
        year->skipped++;
        return;
    }
    /* The job may run into the next period. */
    year->held_until_ms = now_ms + fuzz_below(fuzz, 40) * MINUTE_MS;
    if (may_fail && fuzz_below(fuzz, 2)) {
        year->failures++;
        return;
    }
    success_add(&year->success, &job, now_ms);
    if (number >= 0 && number < MAX_PERIODS)
        year->successes[number]++;
}

/* Each host starts the job at every full hour of its own clock, and so at every period boundary. In
 * each hour one host is healthy. The others may be down, and their jobs may fail. */
static void test_one_success_per_period(const char *word, long periods) {
    static const char *const zones[HOSTS] = {BERLIN, BERLIN, HAVANA};
    static struct year year;
    struct fuzz fuzz = fuzz_start();
    long correct = 0;

    year = (struct year){.unit = parse_unit(word)};
    for (int64_t at_ms = parse_utc_ms("2028-12-31 12:00"); at_ms < parse_utc_ms("2030-01-01 12:00");
         at_ms += HOUR_MS) {
        unsigned first = fuzz_below(&fuzz, HOSTS), healthy = fuzz_below(&fuzz, HOSTS);

        for (unsigned i = 0; i < HOSTS; i++)
            if (i == healthy || fuzz_below(&fuzz, 4))
                simulate_run(&year, &fuzz, zones[(first + i) % HOSTS], at_ms + fuzz_below(&fuzz, 2),
                             (int64_t)fuzz_below(&fuzz, 20000) - 10000, i != healthy);
    }
    while (correct < periods && year.successes[correct] == 1)
        correct++;
    check(correct == periods && year.failures && year.skipped,
          "--once %s: one success in %ld of %ld periods, with %u failures and %u runs held back",
          word, correct, periods, year.failures, year.skipped);
}

static bool is_zone_missing(const char *zone, const char *text) {
    struct when when;

    setenv("TZ", zone, 1);
    return when_parse_once_argument(text, &when, NULL) == DONE && when_missing_zone(&when);
}

static void test_zone_without_file_is_reported(void) {
    const char *const known[] = {
        "UTC", "",          "Etc/UTC",         ":Etc/Universal", "posix/Etc/GMT+0",         "Zulu",
        "UCT", "Greenwich", ":/etc/localtime", BERLIN,           "GMT0BST,M3.5.0/1,M10.5.0"};
    bool any_missing = false;

    /* A directory without zone files, but with a subdirectory "self". */
    setenv("TZDIR", "/proc", 1);
    unsetenv("CRON_TZ");
    for (size_t i = 0; i < sizeof known / sizeof *known; i++)
        any_missing = any_missing || is_zone_missing(known[i], "day");
    check(!any_missing, "neither a rule nor a spelling of UTC needs a file");
    check(is_zone_missing(":Europe/Atlantis", "day") && is_zone_missing("Etc/GMT+5", "@daily") &&
              is_zone_missing("self", "day"),
          "a zone without a file is missing");
    check(is_zone_missing("UTC", "TZ=Atlantis @daily") &&
              !is_zone_missing("Atlantis", "TZ=UTC @daily") && !is_zone_missing("Atlantis", "1h"),
          "a missing zone is reported only if the schedule uses it");
}

int main(void) {
    test_periods_have_expected_bounds();
    test_periods_fill_year_without_gaps();
    test_one_success_per_period("hour", 365 * 24);
    test_one_success_per_period("day", 365);
    test_one_success_per_period("week", 53);
    test_one_success_per_period("month", 12);
    test_zone_without_file_is_reported();
    return check_done();
}
