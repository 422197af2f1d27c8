/* crontab_test.c - a simulated year of the recipes of docs/cron.md, on three hosts whose clocks
 * differ, which are down now and then, and whose jobs fail. The rules of a store (store/job.h)
 * decide what runs, and those of lock/ticks.h what warns.
 *
 * A correct crontab has one success in each period, and no warning. In a crontab with a mistake,
 * each period that is lost or doubled has a warning. */
#include <string.h>

#include "check.h"
#include "fuzz.h"
#include "lock/ticks.h"

#define MINUTE_MS ((int64_t)60000)
#define HOUR_MS   (60 * MINUTE_MS)
#define DAY_MS    (24 * HOUR_MS)
#define START_MS  ((int64_t)1805500800000) /* 2027-03-20, a week before Europe's summer time */

#define UTC      "UTC0"
#define LONDON   "GMT0BST,M3.5.0/1,M10.5.0"
#define BERLIN   "CET-1CEST,M3.5.0,M10.5.0/3"
#define NEW_YORK "EST5EDT,M3.2.0,M11.1.0"

enum { HOSTS = 3, JOBS = 2, MAX_PERIODS = 366 * 96, MAX_ATTEMPTS = HOSTS * (MAX_PERIODS + 9000) };

/* A line of a crontab. */
struct line {
    const char *attempts; /* the five time fields at which cron starts it */
    /* The schedule without the retries: each of its periods needs one success. */
    const char *intended;
    const char *once;                /* the value of --once, or NULL to use --hold-for */
    int64_t interval_ms, longest_ms; /* the job's interval, and its longest run time */
    bool waits; /* it waits for a lock that the lines share, instead of using -n */
};

struct crontab {
    struct line lines[JOBS]; /* the second may be empty */
    bool has_one_name;       /* both lines use the same lock name */
    /* The time zone of each host's cron; the first is the intended one. */
    const char *zones[HOSTS];
    const char *vlock_zone; /* the time zone that vlock sees, or NULL for that of cron */
};

/* One start of vlock by cron. */
struct attempt {
    /* The time by the store's clock, and how far the host's clock is ahead. */
    int64_t at_ms, skew_ms;
    int job, host;
    struct period_stats *stats; /* the counters of the period that this attempt is meant for */
};

struct period_stats {
    /* The period's last attempt, whose host is always up and whose job never fails. */
    int64_t last_attempt_ms;
    unsigned runs, successes, warnings;
};

/* What the store keeps for one lock name. */
struct lock_state {
    struct success success, next; /* `next` is recorded when the run ends */
    int64_t began_ms, ends_ms, held_until_ms, turned_away_ms;
    bool has_warned; /* the current holder has printed a warning */
};

static struct year {
    const struct crontab *crontab;
    struct fuzz fuzz;
    struct lock_state locks[JOBS];
    int64_t shared_until_ms; /* the lock of -l is held until then */
    struct period_stats stats[JOBS][MAX_PERIODS];
    size_t periods[JOBS], count;
    struct attempt attempts[MAX_ATTEMPTS];
} year;

static struct when parse_schedule(const char *text) {
    struct when when;

    if (when_parse_once_argument(text, &when, NULL) != DONE)
        abort();
    return when;
}

/* ---- the schedulers ---- */

/* Adds the attempts of one crontab line on one host. `ticks` are the start times of the intended
 * periods. */
static void schedule_attempts(int job, int host, const int64_t *ticks) {
    struct when attempts = parse_schedule(year.crontab->lines[job].attempts);
    int64_t skew_ms = (int64_t)(host - 1) * 30000, at_ms = ticks[0] - 1;
    size_t period = 0;

    setenv("TZ", year.crontab->zones[host], 1);
    while ((at_ms = when_period_at(&attempts, at_ms).ends_ms) < ticks[year.periods[job]]) {
        int64_t late_ms = (int64_t)fuzz_below(&year.fuzz, 3000) - 1000; /* some start early */
        struct attempt *attempt = &year.attempts[year.count++];

        while (ticks[period + 1] <= at_ms)
            period++;
        *attempt = (struct attempt){at_ms + late_ms - skew_ms, skew_ms, job, host,
                                    &year.stats[job][period]};
        if (attempt->at_ms > attempt->stats->last_attempt_ms)
            attempt->stats->last_attempt_ms = attempt->at_ms;
    }
}

static void schedule_line(int job, int64_t until_ms) {
    static int64_t ticks[MAX_PERIODS + 1];
    struct when intended = parse_schedule(year.crontab->lines[job].intended);
    size_t *periods = &year.periods[job];

    setenv("TZ", year.crontab->zones[0], 1);
    ticks[0] = when_period_at(&intended, START_MS).ends_ms;
    for (*periods = 0; ticks[*periods] < until_ms; ++*periods) {
        ticks[*periods + 1] = when_period_at(&intended, ticks[*periods]).ends_ms;
        year.stats[job][*periods] = (struct period_stats){.runs = 0};
    }
    for (int host = 0; host < HOSTS; host++)
        schedule_attempts(job, host, ticks);
}

static int compare_by_time(const void *a, const void *b) {
    const struct attempt *first = a, *second = b;

    return (first->at_ms > second->at_ms) - (first->at_ms < second->at_ms);
}

/* ---- vlock run ---- */

/* Runs a job that gets its lock at `now_ms`. A failing job always ends before the period's last
 * attempt. */
static void simulate_job(const struct attempt *attempt, const struct job *job,
                         struct lock_state *name, int64_t now_ms) {
    const struct line *line = &year.crontab->lines[attempt->job];
    int64_t left_ms = attempt->stats->last_attempt_ms - now_ms;
    int64_t takes_ms =
        fuzz_below(&year.fuzz, 1 + ((unsigned)line->longest_ms >> fuzz_below(&year.fuzz, 12)));
    bool fails = left_ms > 0 && !fuzz_below(&year.fuzz, 3);

    name->began_ms = now_ms;
    name->ends_ms = now_ms + (fails && takes_ms > left_ms ? left_ms : takes_ms);
    name->held_until_ms = line->once ? name->ends_ms : now_ms + line->interval_ms;
    year.shared_until_ms = name->ends_ms;
    name->next = name->success;
    if (!fails && line->once)
        success_add(&name->next, job, now_ms);
    attempt->stats->runs++;
    attempt->stats->successes += !fails;
}

/* Returns true if this run warns, or if the holder that blocks it has warned. The checks are in the
 * same order as in cli/acquire/result_schedule.c. */
static bool simulate_vlock_run(const struct attempt *attempt, const struct when *when) {
    const struct line *line = &year.crontab->lines[attempt->job];
    struct lock_state *name = &year.locks[year.crontab->has_one_name ? 0 : attempt->job];
    int64_t now_ms = attempt->at_ms, wall_ms = now_ms + attempt->skew_ms;
    struct job job = {.when = line->once, .scheduled = when->kind == WHEN_SCHEDULE};
    struct past_runs past = {.began_ms = now_ms, .turned_away_ms = name->turned_away_ms};
    bool warns;

    job.period = ticks_period_for_start_time(when, wall_ms);
    job.once_ms = when->duration_ms + job.period.ends_ms - job.period.begins_ms;
    if (job.period.begins_ms > wall_ms)
        now_ms += job.period.begins_ms - wall_ms;
    if (line->waits && now_ms < year.shared_until_ms &&
        !(job.once_ms && success_blocks_run(&name->success, &job, now_ms)))
        now_ms = year.shared_until_ms;
    if (now_ms >= name->ends_ms)
        name->success = name->next;
    past.success = name->success;
    job.once_ms -= ticks_allowed_early_ms(&past, when);
    if (job.once_ms && success_blocks_run(&name->success, &job, now_ms)) {
        name->turned_away_ms = now_ms;
        return ticks_last_success_has_other_schedule(when, line->once, &past.success, true) ||
               (when->kind != WHEN_DURATION &&
                ticks_lost_after_ms(&past, past.success.began_ms, when_interval_ms(when, wall_ms)));
    }
    warns =
        line->once && ticks_last_success_has_other_schedule(when, line->once, &past.success, false);
    if (now_ms >= name->held_until_ms) {
        simulate_job(attempt, &job, name, now_ms);
        name->has_warned = warns;
        return warns;
    }
    name->turned_away_ms = now_ms;
    if (!line->once)
        return ticks_lost_after_ms(&past, name->began_ms, line->interval_ms) != 0;
    return warns || name->has_warned;
}

/* ---- the verdict ---- */

struct verdict {
    unsigned periods, correct, warnings;
    /* Periods with no run or several successes, and those of them without a warning. */
    unsigned lost_or_doubled, unwarned;
};

static struct verdict simulate(const struct crontab *crontab) {
    unsigned days = crontab->lines[0].interval_ms < HOUR_MS ? rounds(12, 365) : 365;
    struct verdict verdict = {.periods = 0};
    struct when whens[JOBS] = {{.kind = WHEN_DURATION}, {.kind = WHEN_DURATION}};
    int jobs = crontab->lines[1].attempts ? 2 : 1;

    year.crontab = crontab;
    year.fuzz = fuzz_start();
    year.count = 0;
    year.shared_until_ms = 0;
    memset(year.locks, 0, sizeof year.locks);
    for (int job = 0; job < jobs; job++) {
        schedule_line(job, START_MS + days * DAY_MS);
        if (crontab->lines[job].once)
            whens[job] = parse_schedule(crontab->lines[job].once);
    }
    qsort(year.attempts, year.count, sizeof *year.attempts, compare_by_time);
    for (const struct attempt *attempt = year.attempts; attempt < year.attempts + year.count;
         attempt++) {
        setenv("TZ", crontab->vlock_zone ? crontab->vlock_zone : crontab->zones[attempt->host], 1);
        if (attempt->at_ms == attempt->stats->last_attempt_ms || fuzz_below(&year.fuzz, 4))
            attempt->stats->warnings += simulate_vlock_run(attempt, &whens[attempt->job]);
    }
    for (int job = 0; job < jobs; job++)
        for (const struct period_stats *result = year.stats[job];
             result < year.stats[job] + year.periods[job]; result++) {
            bool is_lost_or_doubled = !result->runs || result->successes > 1;

            verdict.periods++;
            verdict.correct += result->successes == 1;
            verdict.warnings += result->warnings;
            verdict.lost_or_doubled += is_lost_or_doubled;
            verdict.unwarned += is_lost_or_doubled && !result->warnings;
        }
    return verdict;
}

static void expect_no_warnings(const char *recipe, struct crontab crontab) {
    struct verdict result = simulate(&crontab);

    check(result.periods && result.correct == result.periods && !result.warnings,
          "%s: %u of %u periods have one success, with %u warnings", recipe, result.correct,
          result.periods, result.warnings);
}

/* With a `duration` in --once that is as long as the interval. A late try would move the
 * later runs, so the line is tried only once in each period. */
static void expect_no_lost_period(const char *recipe, struct line line, const char *duration) {
    line.once = duration;
    line.attempts = line.intended;
    expect_no_warnings(recipe, (struct crontab){.lines = {line}, .zones = {UTC, UTC, UTC}});
}

/* Returns how many periods the mistake has lost or doubled. */
static unsigned expect_warnings(const char *recipe, const char *mistake, struct crontab crontab) {
    struct verdict result = simulate(&crontab);

    check(!result.unwarned, "%s, with %s: %u of %u periods are lost or doubled, %u in silence",
          recipe, mistake, result.lost_or_doubled, result.periods, result.unwarned);
    return result.lost_or_doubled;
}

/* ---- the crontabs ---- */

enum mistake {
    HOLD_FOR,
    ZONE_NOT_PASSED,
    TWO_ZONES,
    TWO_SCHEDULES,
    SECOND_LINE_WITH_UNIT,
    SECOND_LINE_WITH_DURATION,
    MISTAKES
};

static const char *const mistakes[MISTAKES] = {
    "a hold as long as the interval",  "a zone that vlock is not told", "hosts in two zones",
    "another schedule under its name", "a word under its name",         "a DUR under its name"};

static struct crontab with_mistake(struct line line, enum mistake mistake) {
    struct crontab result = {.lines = {line},
                             .zones = {LONDON, LONDON, LONDON},
                             .has_one_name = true};
    const char *const others[] = {"0 5 * * sun", "week", "6d"};

    if (mistake >= TWO_SCHEDULES) {
        result.lines[1] =
            (struct line){"0 5 * * sun", "0 5 * * sun", others[mistake - TWO_SCHEDULES],
                          7 * DAY_MS,    HOUR_MS,       line.waits};
        return result;
    }
    result.lines[0].once = mistake == HOLD_FOR ? NULL : line.once;
    result.lines[0].waits = line.waits && mistake != HOLD_FOR;
    result.vlock_zone = mistake == ZONE_NOT_PASSED ? UTC : NULL;
    result.zones[1] = mistake == TWO_ZONES ? NEW_YORK : LONDON;
    return result;
}

int main(void) {
    static const struct {
        const char *name, *duration;
        struct line line;
    } recipes[] = {
        {"every 15 minutes",
         "15m",
         {"*/15 * * * *", "*/15 * * * *", "*/15 * * * *", 15 * MINUTE_MS, 12 * MINUTE_MS, false}},
        {"three tries",
         "24h",
         {"0,20,40 4 * * *", "0 4 * * *", "0 4 * * *", DAY_MS, 3 * HOUR_MS, false}},
        {"daily", "24h", {"0 3 * * *", "0 3 * * *", "0 3 * * *", DAY_MS, 3 * HOUR_MS, true}},
        {"weekly",
         "7d",
         {"0 4 * * sun", "0 4 * * sun", "0 4 * * sun", 7 * DAY_MS, 9 * HOUR_MS, true}},
        {"a day in a word", "24h", {"@daily", "@daily", "day", DAY_MS, HOUR_MS, false}},
    };
    struct line hourly = {"0 * * * *", "0 4 * * *", "CRON_TZ=" BERLIN " 0 4 * * *",
                          DAY_MS,      HOUR_MS,     false};
    unsigned lost_or_doubled[MISTAKES] = {0};

    unsetenv("CRON_TZ");
    for (size_t i = 0; i < sizeof recipes / sizeof *recipes; i++) {
        expect_no_warnings(recipes[i].name, (struct crontab){.lines = {recipes[i].line},
                                                             .zones = {BERLIN, BERLIN, BERLIN}});
        expect_no_lost_period(recipes[i].name, recipes[i].line, recipes[i].duration);
        for (enum mistake m = 0; m < MISTAKES; m++)
            lost_or_doubled[m] +=
                expect_warnings(recipes[i].name, mistakes[m], with_mistake(recipes[i].line, m));
    }
    expect_no_warnings("daily and weekly on one disk",
                       (struct crontab){.lines = {recipes[2].line, recipes[3].line},
                                        .zones = {BERLIN, BERLIN, BERLIN}});
    expect_no_warnings("hosts in three zones",
                       (struct crontab){.lines = {hourly}, .zones = {BERLIN, NEW_YORK, UTC}});
    expect_warnings("daily and weekly on one disk", "one name",
                    (struct crontab){.lines = {recipes[2].line, recipes[3].line},
                                     .has_one_name = true,
                                     .zones = {BERLIN, BERLIN, BERLIN}});
    hourly.once = hourly.intended;
    expect_warnings("hosts in three zones", "no prefix",
                    (struct crontab){.lines = {hourly}, .zones = {BERLIN, NEW_YORK, UTC}});
    for (enum mistake m = 0; m < MISTAKES; m++)
        check(lost_or_doubled[m] > 0, "%s does harm", mistakes[m]);
    return check_done();
}
