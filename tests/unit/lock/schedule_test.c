/* schedule_test.c - cron schedules (lock/schedule.h, lock/period.h): invalid ones, the choice of
 * the time zone, and random ones compared with a model of cron(8). The zones are POSIX TZ rules, so
 * the test needs no zoneinfo files. */
#include <string.h>
#include <time.h>

#include "check.h"
#include "fuzz.h"
#include "lock/period.h"

#define MINUTE_MS ((int64_t)60000)
#define HOUR_MS   (60 * MINUTE_MS)
#define DAY_MS    (24 * HOUR_MS)

#define BERLIN   "CET-1CEST,M3.5.0,M10.5.0/3"
#define NEW_YORK "EST5EDT,M3.2.0,M11.1.0"
#define SANTIAGO "<-04>4<-03>,M9.1.6/24,M4.1.6/24" /* the clock jumps at midnight */
/* The clock jumps by half an hour. */
#define LORD_HOWE "<+1030>-10:30<+11>-11,M10.1.0,M4.1.0"
/* The clock jumps by more than the 3 hours that cron compensates for. */
#define FIVE_HOUR_DST "<+00>0<+05>-5,M3.5.0,M10.5.0/7"

/* Returns the instant that is written "2027-03-28 01:00" in UTC. */
static int64_t parse_utc_ms(const char *text) {
    struct tm time = {.tm_sec = 0};

    strptime(text, "%Y-%m-%d %H:%M", &time);
    return (int64_t)timegm(&time) * 1000;
}

static struct period period_of(const char *text, int64_t wall_ms) {
    struct when when = {.kind = WHEN_DURATION};

    when_parse_once_argument(text, &when, NULL);
    return when_period_at(&when, wall_ms);
}

static void test_schedules_give_expected_periods(void) {
    static const struct {
        const char *text, *begins, *ends;
    } cases[] = {
        {" 0\t4  * * * ", "2027-01-05 04:00", "2027-01-06 04:00"},
        {"@hourly", "2027-01-05 23:00", "2027-01-06 00:00"},
        {"@daily", "2027-01-05 00:00", "2027-01-06 00:00"},
        {"@midnight", "2027-01-05 00:00", "2027-01-06 00:00"},
        {"@weekly", "2027-01-03 00:00", "2027-01-10 00:00"},
        {"@monthly", "2028-02-01 00:00", "2028-03-01 00:00"},
        {"0 9 * * Monday-FRI", "2027-01-08 09:00", "2027-01-11 09:00"},
        {"0 0 13 * fri", "2027-01-08 00:00", "2027-01-13 00:00"},
        {"0 0 1-7 * */7", "2027-01-03 00:00", "2027-02-07 00:00"},
        {"0 0 1 * *", "2100-02-01 00:00", "2100-03-01 00:00"},
        {"0 4 30 * *", "2027-01-30 04:00", "2027-03-30 04:00"},
        {"0 4 1 */3 *", "2027-10-01 04:00", "2028-01-01 04:00"},
        {"0 4 * 6-8 *", "2027-08-31 04:00", "2028-06-01 04:00"},
        {"@yearly", "2028-01-01 00:00", "2029-01-01 00:00"},
        {"0 4 29 2 */7", "2088-02-29 04:00", "2128-02-29 04:00"},
        {"TZ=" BERLIN " * 2 28 3 *", "2026-03-28 01:59", "2028-03-28 00:00"},
        {"0 4 * * *", "1969-12-31 04:00", "1970-01-01 04:00"},
        {"TZ=" BERLIN " 30 2 * * *", "2027-03-28 01:00", "2027-03-29 00:30"},
        {"TZ=" BERLIN " 30 2 * * *", "2027-10-31 00:30", "2027-11-01 01:30"},
        {"TZ=" BERLIN " 0,30 2,3 * * *", "2027-03-28 01:00", "2027-03-28 01:30"},
        {"TZ=" BERLIN " @hourly", "2027-10-31 00:00", "2027-10-31 01:00"},
        {"TZ=" BERLIN " */30 2 28 * *", "2027-02-28 01:30", "2027-04-28 00:00"},
    };
    struct period never;

    setenv("TZ", "UTC0", 1);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct period period = period_of(cases[i].text, parse_utc_ms(cases[i].ends) - 1);

        check(period.begins_ms == parse_utc_ms(cases[i].begins) &&
                  period.ends_ms == parse_utc_ms(cases[i].ends) && period.is_hour,
              "'%s' has a period from %s to %s UTC", cases[i].text, cases[i].begins, cases[i].ends);
    }
    never = period_of("TZ=" BERLIN " * 2 25-31 3 */7", parse_utc_ms("2027-01-05 12:00"));
    check(never.ends_ms - never.begins_ms >= JOB_LONGEST_MS, "summer time may skip every tick");
}

static void test_invalid_schedules_are_explained(void) {
    static const char *const cases[][2] = {
        {"", "as in '0 4 * * *'"},
        {"0", "as in '0 4 * * *'"},
        {"*/15", "as in '0 4 * * *'"},
        {"0 4 * * *\r", "bad value"},
        {"31d", "at most 30d"},
        {"0 4 * *", "no day of week field"},
        {"0 4-6 * mon-fri", "no day of week field"},
        {"0 4:30 * * *", "bad hour field"},
        {"0 0 4 * * ?", "6 fields, of which the first may be the seconds"},
        {"0 0 4 * * ? 2027", "7 fields, of which the first may be the seconds"},
        {"*-*-01 02:30", "OnCalendar=: write the same times as in a crontab, as in '30 2 * * *'"},
        {"Mon *-*-* 04:00:00 Europe/Berlin", "OnCalendar="},
        {"TZ=UTC *:0/15", "OnCalendar="},
        {"04:00", "OnCalendar="},
        {"2027-01-01", "OnCalendar="},
        {"*-02~03", "OnCalendar="},
        {"Mon..Fri", "OnCalendar="},
        {"Sat,Sun", "OnCalendar="},
        {"weekly", "write 'week', or a crontab's schedule, as in '0 0 * * mon'"},
        {"OnCalendar=quarterly", "as in '0 0 1 */3 *'"},
        {"60 4 * * *", "bad minute field '60'"},
        {"4294967296 4 * * *", "bad minute field"},
        {"0, 4 * * *", "bad minute field '0,'"},
        {"*/0 4 * * *", "step above 0"},
        {"0 22-2 * * *", "hour field '22-2' in the schedule of --once: the range runs backwards"},
        {"0 4 * * fri-sun", "7 for Sunday"},
        {"0 4 0 * *", "bad day of month field '0'"},
        {"0 4 L * *", "month field 'L' in the schedule of --once: crontab(5) has no L"},
        {"0 4 15W * *", "month field '15W' in the schedule of --once: crontab(5) has no L"},
        {"0 4 * * 5#3", "week field '5#3' in the schedule of --once: crontab(5) has no L"},
        {"0 4 * * WED,8", "use 0 to 7"},
        {"0 4 * sun *", "bad month field 'sun'"},
        {"0 4 30 2 *", "is never due"},
        {"@reboot", "bad schedule '@reboot'"},
        {"@daily 4", "bad schedule"},
        {"CRON_TZ= 0 4 * * *", "a zone and a schedule"},
        {"TZ=UTC day", "a zone and a schedule"},
    };
    char text[JOB_WHEN_BYTES + 1];
    struct error why;
    struct when when;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        if (!check(when_parse_once_argument(cases[i][0], &when, &why) == FAILED &&
                       why.status == EXIT_USAGE && strstr(why.text, cases[i][1]),
                   "a refusal says: %s", cases[i][1]))
            printf("# %s: %s\n", cases[i][0], why.text);
    snprintf(text, sizeof text, "%*s", JOB_WHEN_BYTES, "@daily");
    check(when_parse_once_argument(text, &when, &why) == FAILED &&
              when_parse_once_argument(text + 1, &when, &why) == DONE,
          "WHEN is at most as long as a store keeps it");
}

static void test_prefix_overrides_cron_tz_and_tz(void) {
    const int64_t at_ms = parse_utc_ms("2027-01-05 12:00"), date = at_ms / DAY_MS;
    time_t at = (time_t)(at_ms / 1000);
    const char *zone;
    struct period period;
    struct tm local;

    setenv("TZ", "AAA-1", 1);
    setenv("CRON_TZ", "", 1);
    check(period_of("@daily", at_ms).begins_ms == parse_utc_ms("2027-01-04 23:00"),
          "TZ is the zone");
    setenv("CRON_TZ", "BBB-2", 1);
    check(period_of("@daily", at_ms).begins_ms == parse_utc_ms("2027-01-04 22:00"),
          "CRON_TZ goes first");
    check(period_of("day", at_ms).begins_ms == parse_utc_ms("2027-01-04 23:00"),
          "CRON_TZ does not apply to --once day");
    period = period_of("CRON_TZ=CCC-3 @daily", at_ms);
    check(period.begins_ms == parse_utc_ms("2027-01-04 21:00") && period.date == date,
          "a zone in the schedule overrides CRON_TZ and TZ");
    zone = getenv("TZ");
    check(zone && strcmp(zone, "AAA-1") == 0 && localtime_r(&at, &local) && local.tm_hour == 13,
          "the process keeps its own zone");
    unsetenv("CRON_TZ");
}

static void test_interval_is_shortest_gap(void) {
    static const struct {
        const char *text;
        int64_t ms;
    } cases[] = {{"*/25 * * * *", 10 * MINUTE_MS}, {"0 1,12,23 * * *", 2 * HOUR_MS},
                 {"0 1,23 * * mon", 22 * HOUR_MS}, {"0 4 * * mon,thu", 3 * DAY_MS},
                 {"@monthly", 28 * DAY_MS},        {"0 0 1 * mon", DAY_MS},
                 {"month", 31 * DAY_MS},           {"90m", 90 * MINUTE_MS},
                 {"@yearly", 365 * DAY_MS},        {"0 4 29 2 */7", 10227 * DAY_MS}};
    struct when when;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        check(when_parse_once_argument(cases[i].text, &when, NULL) == DONE &&
                  when_interval_ms(&when, parse_utc_ms("2027-01-05 12:00")) == cases[i].ms,
              "the interval of '%s'", cases[i].text);
}

/* ---- a model of cron ---- */

/* A random crontab line. Its text and its matching values are generated together, so the model
 * needs no parser. */
struct line {
    char text[200];
    bool matches[5][60], is_star[5];
};

/* Appends a value of this field. A month or a weekday is sometimes written by its name. */
static void append_value(struct line *line, struct fuzz *fuzz, int field, unsigned value) {
    char *end = strchr(line->text, '\0');

    if (field == 3 && fuzz_below(fuzz, 2))
        sprintf(end, "%.3s", &"janfebmaraprMAYjunJULaugsepoctnovdec"[3 * (size_t)(value - 1)]);
    else if (field == 4 && value < 7 && fuzz_below(fuzz, 2))
        sprintf(end, "%.3s", &"sunmontueWEDthufriSat"[3 * (size_t)value]);
    else
        sprintf(end, "%u", value);
}

static void append_random_element(struct line *line, struct fuzz *fuzz, int field, bool is_first) {
    static const unsigned min[] = {0, 0, 1, 1, 0}, max[] = {59, 23, 31, 12, 7};
    unsigned from = min[field] + fuzz_below(fuzz, max[field] - min[field] + 1), to, step = 1;
    enum { STAR, ONE, RANGE, OPEN } form = fuzz_below(fuzz, field >= 2 ? 8 : 4);

    if (field == 1 && fuzz_below(fuzz, 3))
        /* Prefer the hours in which clocks change. */
        from = (23 + fuzz_below(fuzz, 5)) % 24;
    to = form == ONE     ? from
         : form == RANGE ? from + fuzz_below(fuzz, max[field] - from + 1)
                         : max[field];
    if (form == STAR || form > OPEN) {
        from = min[field];
        line->is_star[field] = line->is_star[field] || is_first;
        sprintf(strchr(line->text, '\0'), "%c", "***?"[fuzz_below(fuzz, 4)]);
    } else {
        append_value(line, fuzz, field, from);
    }
    if (form == RANGE) {
        sprintf(strchr(line->text, '\0'), "-");
        append_value(line, fuzz, field, to);
    }
    if (form == OPEN || (form != ONE && form < OPEN && fuzz_below(fuzz, 2))) {
        step = 1 + fuzz_below(fuzz, max[field]);
        sprintf(strchr(line->text, '\0'), "/%u", step);
    }
    for (unsigned value = from; value <= to; value += step)
        line->matches[field][field == 4 ? value % 7 : value] = true;
}

static struct line random_line(struct fuzz *fuzz) {
    struct line line = {.text = ""};

    for (int field = 0; field < 5; field++)
        for (unsigned i = 0, count = fuzz_below(fuzz, 3) ? 1 : 3; i < count; i++) {
            sprintf(strchr(line.text, '\0'), "%s", i ? "," : " ");
            append_random_element(&line, fuzz, field, i == 0);
        }
    return line;
}

static bool matches_day(const struct line *line, const struct tm *time) {
    bool date = line->matches[2][time->tm_mday], weekday = line->matches[4][time->tm_wday];

    return line->matches[3][time->tm_mon + 1] &&
           (line->is_star[2] || line->is_star[4] ? date && weekday : date || weekday);
}

static bool matches_minute(const struct line *line, int64_t local_minute) {
    time_t at = (time_t)(local_minute * 60);
    struct tm time;

    return line->matches[0][local_minute % 60] && line->matches[1][local_minute / 60 % 24] &&
           matches_day(line, gmtime_r(&at, &time));
}

/* Returns true if the line matches any day from 2024 to 2052. */
static bool matches_any_day(const struct line *line) {
    const time_t first = (time_t)(parse_utc_ms("2024-01-01 00:00") / 1000);
    struct tm day;

    for (time_t at = first; at < first + (time_t)86400 * 29 * 366; at += 86400)
        if (matches_day(line, gmtime_r(&at, &day)))
            return true;
    return false;
}

/* Returns true if cron runs the line when it wakes up at `clock_minute`. *last_handled is the last
 * minute for which it has run the jobs with a fixed time. */
static bool cron_runs(const struct line *line, int64_t clock_minute, int64_t *last_handled) {
    bool is_fixed = !line->is_star[0] && !line->is_star[1], runs = false;

    if (clock_minute - *last_handled > 180 || clock_minute - *last_handled <= -180)
        *last_handled = clock_minute - 1;
    while (*last_handled < clock_minute)
        runs = matches_minute(line, ++*last_handled) || runs;
    return is_fixed ? runs : matches_minute(line, clock_minute);
}

enum { SIMULATED_MINUTES = 80 * 24 * 60 };

/* Compares vlock's periods with the times at which the model of cron runs the line. Returns how
 * many were compared, or -1 if one differs. Short periods far from the clock change are only
 * sampled. */
static long compare_with_cron(const struct line *line, const struct when *when,
                              const int64_t *clock_minute, int64_t from_ms, struct fuzz *fuzz) {
    int64_t last_handled = clock_minute[0], last_ms = 0;
    unsigned ticks = 0;
    long compared = 0;

    for (int i = 1; i < SIMULATED_MINUTES; i++) {
        int64_t tick_ms = from_ms + i * MINUTE_MS;
        bool is_near = abs(i - SIMULATED_MINUTES / 2) < 240 || tick_ms - last_ms > 12 * HOUR_MS;

        if (!cron_runs(line, clock_minute[i], &last_handled))
            continue;
        ticks++;
        if (last_ms && (is_near || !fuzz_below(fuzz, 1 + ticks / 8))) {
            unsigned length_s = (unsigned)((tick_ms - last_ms) / 1000);
            const int64_t instants[] = {last_ms, tick_ms - 1,
                                        last_ms + (int64_t)fuzz_below(fuzz, length_s) * 1000};
            struct period period = when_period_at(when, instants[fuzz_below(fuzz, 3)]);

            if (period.begins_ms != last_ms || period.ends_ms != tick_ms) {
                printf("# '%s': cron ticks at %lld and %lld\n", line->text,
                       (long long)last_ms / 1000, (long long)tick_ms / 1000);
                return -1;
            }
            compared++;
        }
        last_ms = tick_ms;
    }
    return compared;
}

static void test_periods_match_cron_around_clock_change(const char *zone, const char *change,
                                                        struct fuzz *fuzz) {
    static int64_t clock_minute[SIMULATED_MINUTES];
    int64_t from_ms = parse_utc_ms(change) - SIMULATED_MINUTES / 2 * MINUTE_MS;
    long periods = 0, compared = 0;
    unsigned refused = 0;

    setenv("TZ", zone, 1);
    tzset();
    for (int i = 0; i < SIMULATED_MINUTES; i++) {
        time_t at = (time_t)(from_ms / 1000 + (time_t)i * 60);
        struct tm local;

        clock_minute[i] = (at + localtime_r(&at, &local)->tm_gmtoff) / 60;
    }
    for (unsigned i = 0; i < rounds(40, 400) && compared >= 0; i++) {
        struct line line = random_line(fuzz);
        struct when when;
        bool accepted = when_parse_once_argument(line.text, &when, NULL) == DONE;

        if (accepted != matches_any_day(&line)) {
            printf("# '%s' is %s\n", line.text, accepted ? "taken" : "refused");
            compared = -1;
        } else if (accepted) {
            compared = compare_with_cron(&line, &when, clock_minute, from_ms, fuzz);
            periods += compared;
        }
        refused += !accepted;
    }
    check(
        compared >= 0 && periods &&
            clock_minute[SIMULATED_MINUTES / 2] != clock_minute[SIMULATED_MINUTES / 2 - 1] + 1,
        "%ld periods are those of cron around the jump of %s in %s; %u without a tick are refused",
        periods, change, zone, refused);
}

int main(void) {
    static const char *const changes[][3] = {{BERLIN, "2027-03-28 01:00", "2027-10-31 01:00"},
                                             {NEW_YORK, "2027-03-14 07:00", "2027-11-07 06:00"},
                                             {SANTIAGO, "2027-04-04 03:00", "2027-09-05 04:00"},
                                             {LORD_HOWE, "2027-04-03 15:00", "2027-10-02 15:30"},
                                             {FIVE_HOUR_DST, "2027-03-28 02:00",
                                              "2027-10-31 02:00"}};
    struct fuzz fuzz = fuzz_start();

    unsetenv("CRON_TZ");
    test_schedules_give_expected_periods();
    test_invalid_schedules_are_explained();
    test_prefix_overrides_cron_tz_and_tz();
    test_interval_is_shortest_gap();
    for (size_t i = 0; i < sizeof changes / sizeof *changes; i++) {
        test_periods_match_cron_around_clock_change(changes[i][0], changes[i][1], &fuzz);
        test_periods_match_cron_around_clock_change(changes[i][0], changes[i][2], &fuzz);
    }
    return check_done();
}
