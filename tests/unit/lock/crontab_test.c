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
#define FIRST_MS  ((int64_t)1805500800000) /* 2027-03-20, a week before Europe's summer time */

#define UTC      "UTC0"
#define LONDON   "GMT0BST,M3.5.0/1,M10.5.0"
#define BERLIN   "CET-1CEST,M3.5.0,M10.5.0/3"
#define NEW_YORK "EST5EDT,M3.2.0,M11.1.0"

enum { HOSTS = 3, JOBS = 2, MOST_PERIODS = 366 * 96, MOST_TRIES = HOSTS * (MOST_PERIODS + 9000) };

/* A line of a crontab. */
struct line {
    const char *tries; /* its five fields */
    const char *meant; /* the schedule of its first tries: one success for each of these */
    const char *once;  /* NULL: it has --hold-for */
    int64_t interval_ms, longest_ms; /* of the job's ticks, and of its runs */
    bool waits;                      /* for a lock that the lines share, instead of -n */
};

struct crontab {
    struct line lines[JOBS];  /* the second may be empty */
    bool has_one_name;        /* for both lines */
    const char *zones[HOSTS]; /* of the schedulers. The first is the one that is meant */
    const char *told;         /* the zone that vlock has; NULL: that of its scheduler */
};

/* A start of vlock. */
struct try {
    int64_t at_ms, skew_ms; /* by the store's clock; how far the host's is ahead */
    int job, host;
    struct tally *tally; /* of the period that it is meant for */
};

struct tally {
    int64_t last_try_ms; /* that host is up, and its job works */
    unsigned runs, successes, warnings;
};

/* What the store has under a name. */
struct name {
    struct success success, next; /* `next` is recorded when the run ends */
    int64_t began_ms, ends_ms, held_until_ms, turned_away_ms;
    bool has_warned; /* the run that has got the lock */
};

static struct year {
    const struct crontab *crontab;
    struct fuzz fuzz;
    struct name names[JOBS];
    int64_t shared_until_ms; /* the lock of -l is held until then */
    struct tally tallies[JOBS][MOST_PERIODS];
    size_t periods[JOBS], count;
    struct try tries[MOST_TRIES];
} year;

static struct when parsed(const char *text) {
    struct when when;

    if (when_parse_once_argument(text, &when, NULL) != DONE)
        abort();
    return when;
}

/* ---- the schedulers ---- */

/* Adds the tries of one line on one host. `ticks` are the beginnings of the periods that are meant.
 */
static void add_tries(int job, int host, const int64_t *ticks) {
    struct when tries = parsed(year.crontab->lines[job].tries);
    int64_t skew_ms = (int64_t)(host - 1) * 30000, at_ms = ticks[0] - 1;
    size_t period = 0;

    setenv("TZ", year.crontab->zones[host], 1);
    while ((at_ms = when_period_at(&tries, at_ms).ends_ms) < ticks[year.periods[job]]) {
        int64_t late_ms = (int64_t)fuzz_below(&year.fuzz, 3000) - 1000; /* some start early */
        struct try *try = &year.tries[year.count++];

        while (ticks[period + 1] <= at_ms)
            period++;
        *try =
            (struct try){at_ms + late_ms - skew_ms, skew_ms, job, host, &year.tallies[job][period]};
        if (try->at_ms > try->tally->last_try_ms)
            try->tally->last_try_ms = try->at_ms;
    }
}

static void add_line(int job, int64_t until_ms) {
    static int64_t ticks[MOST_PERIODS + 1];
    struct when meant = parsed(year.crontab->lines[job].meant);
    size_t *periods = &year.periods[job];

    setenv("TZ", year.crontab->zones[0], 1);
    ticks[0] = when_period_at(&meant, FIRST_MS).ends_ms;
    for (*periods = 0; ticks[*periods] < until_ms; ++*periods) {
        ticks[*periods + 1] = when_period_at(&meant, ticks[*periods]).ends_ms;
        year.tallies[job][*periods] = (struct tally){.runs = 0};
    }
    for (int host = 0; host < HOSTS; host++)
        add_tries(job, host, ticks);
}

static int by_time(const void *a, const void *b) {
    const struct try *first = a, *second = b;

    return (first->at_ms > second->at_ms) - (first->at_ms < second->at_ms);
}

/* ---- vlock run ---- */

/* The job gets its lock at `now_ms`. A run that fails has ended before the last try. */
static void run(const struct try *try, const struct job *job, struct name *name, int64_t now_ms) {
    const struct line *line = &year.crontab->lines[try->job];
    int64_t left_ms = try->tally->last_try_ms - now_ms;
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
    try->tally->runs++;
    try->tally->successes += !fails;
}

/* Returns true if vlock warns, or the run has warned that keeps it out. The order of the questions
 * is that of cli/acquire/result_schedule.c. */
static bool start(const struct try *try, const struct when *when) {
    const struct line *line = &year.crontab->lines[try->job];
    struct name *name = &year.names[year.crontab->has_one_name ? 0 : try->job];
    int64_t now_ms = try->at_ms, wall_ms = now_ms + try->skew_ms;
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
    if (job.once_ms && success_blocks_run(&name->success, &job, now_ms)) {
        name->turned_away_ms = now_ms;
        return ticks_last_success_has_other_schedule(when, line->once, &past.success, true) ||
               ticks_lost_after_ms(&past, past.success.began_ms, when_interval_ms(when, wall_ms));
    }
    warns =
        line->once && ticks_last_success_has_other_schedule(when, line->once, &past.success, false);
    if (now_ms >= name->held_until_ms) {
        run(try, &job, name, now_ms);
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
    unsigned periods, right, warnings;
    unsigned harmed, silent; /* lost or doubled; and that without a warning */
};

static struct verdict simulate(const struct crontab *crontab) {
    unsigned days = crontab->lines[0].interval_ms < HOUR_MS ? rounds(12, 365) : 365;
    struct verdict verdict = {.periods = 0};
    struct when whens[JOBS] = {{.kind = WHEN_DURATION}, {.kind = WHEN_DURATION}};
    int jobs = crontab->lines[1].tries ? 2 : 1;

    year.crontab = crontab;
    year.fuzz = fuzz_start();
    year.count = 0;
    year.shared_until_ms = 0;
    memset(year.names, 0, sizeof year.names);
    for (int job = 0; job < jobs; job++) {
        add_line(job, FIRST_MS + days * DAY_MS);
        if (crontab->lines[job].once)
            whens[job] = parsed(crontab->lines[job].once);
    }
    qsort(year.tries, year.count, sizeof *year.tries, by_time);
    for (const struct try *try = year.tries; try < year.tries + year.count; try++) {
        setenv("TZ", crontab->told ? crontab->told : crontab->zones[try->host], 1);
        if (try->at_ms == try->tally->last_try_ms || fuzz_below(&year.fuzz, 4))
            try->tally->warnings += start(try, &whens[try->job]);
    }
    for (int job = 0; job < jobs; job++)
        for (const struct tally *it = year.tallies[job]; it < year.tallies[job] + year.periods[job];
             it++) {
            bool is_harmed = !it->runs || it->successes > 1;

            verdict.periods++;
            verdict.right += it->successes == 1;
            verdict.warnings += it->warnings;
            verdict.harmed += is_harmed;
            verdict.silent += is_harmed && !it->warnings;
        }
    return verdict;
}

static void expect_silence(const char *recipe, struct crontab crontab) {
    struct verdict it = simulate(&crontab);

    check(it.periods && it.right == it.periods && !it.warnings,
          "%s: %u of %u periods have one success, with %u warnings", recipe, it.right, it.periods,
          it.warnings);
}

/* Returns how many periods the mistake has lost or doubled. */
static unsigned expect_warnings(const char *recipe, const char *mistake, struct crontab crontab) {
    struct verdict it = simulate(&crontab);

    check(!it.silent, "%s, with %s: %u of %u periods are lost or doubled, %u in silence", recipe,
          mistake, it.harmed, it.periods, it.silent);
    return it.harmed;
}

/* ---- the crontabs ---- */

enum mistake { SPAN, HOLD, UNTOLD, TWO_ZONES, TWO_SCHEDULES, WORD_BESIDE, SPAN_BESIDE, MISTAKES };

static const char *const mistakes[MISTAKES] = {"a DUR as long as the interval",
                                               "a hold as long as the interval",
                                               "a zone that vlock is not told",
                                               "hosts in two zones",
                                               "another schedule under its name",
                                               "a word under its name",
                                               "a DUR under its name"};

static struct crontab with_mistake(struct line line, const char *span, enum mistake mistake) {
    struct crontab it = {.lines = {line}, .zones = {LONDON, LONDON, LONDON}, .has_one_name = true};
    const char *const others[] = {"0 5 * * sun", "week", "6d"};

    if (mistake >= TWO_SCHEDULES) {
        it.lines[1] = (struct line){"0 5 * * sun", "0 5 * * sun", others[mistake - TWO_SCHEDULES],
                                    7 * DAY_MS,    HOUR_MS,       line.waits};
        return it;
    }
    it.lines[0].once = mistake == SPAN ? span : mistake == HOLD ? NULL : line.once;
    it.lines[0].waits = line.waits && mistake != HOLD;
    it.told = mistake == UNTOLD ? UTC : NULL;
    it.zones[1] = mistake == TWO_ZONES ? NEW_YORK : LONDON;
    return it;
}

int main(void) {
    static const struct {
        const char *name, *span;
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
    unsigned harmed[MISTAKES] = {0};

    unsetenv("CRON_TZ");
    for (size_t i = 0; i < sizeof recipes / sizeof *recipes; i++) {
        expect_silence(recipes[i].name, (struct crontab){.lines = {recipes[i].line},
                                                         .zones = {BERLIN, BERLIN, BERLIN}});
        for (enum mistake m = 0; m < MISTAKES; m++)
            harmed[m] += expect_warnings(recipes[i].name, mistakes[m],
                                         with_mistake(recipes[i].line, recipes[i].span, m));
    }
    expect_silence("daily and weekly on one disk",
                   (struct crontab){.lines = {recipes[2].line, recipes[3].line},
                                    .zones = {BERLIN, BERLIN, BERLIN}});
    expect_silence("hosts in three zones",
                   (struct crontab){.lines = {hourly}, .zones = {BERLIN, NEW_YORK, UTC}});
    expect_warnings("daily and weekly on one disk", "one name",
                    (struct crontab){.lines = {recipes[2].line, recipes[3].line},
                                     .has_one_name = true,
                                     .zones = {BERLIN, BERLIN, BERLIN}});
    hourly.once = hourly.meant;
    expect_warnings("hosts in three zones", "no prefix",
                    (struct crontab){.lines = {hourly}, .zones = {BERLIN, NEW_YORK, UTC}});
    for (enum mistake m = 0; m < MISTAKES; m++)
        check(harmed[m] > 0, "%s does harm", mistakes[m]);
    return check_done();
}
