/* period.c - parses the value of --once, and finds the bounds of a period. It avoids mktime(3),
 * because C libraries disagree about local times that do not exist, or exist twice. It only
 * converts instants to local time. */
#include "lock/period.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/duration.h"
#include "base/text.h"

#define SPACES " \t"

enum {
    HOUR_S = 3600,
    DAY_S = 24 * HOUR_S,
    LONGEST_S = 33 * DAY_S /* no period is longer, even if its zone crosses the date line */
};

/* ---- hour, day, week and month ---- */

static enum period_unit parse_unit(const char *word) {
    static const char *const words[] = {[PERIOD_HOUR] = "hour",
                                        [PERIOD_DAY] = "day",
                                        [PERIOD_WEEK] = "week",
                                        [PERIOD_MONTH] = "month"};

    for (enum period_unit unit = PERIOD_HOUR; unit <= PERIOD_MONTH; unit++)
        if (strcmp(words[unit], word) == 0)
            return unit;
    return PERIOD_NONE;
}

/* Returns a number that all instants of a period share, and that is greater for a later period: the
 * date of its first day or, for an hour, the instant of its minute 0. */
static int64_t period_number_at(enum period_unit unit, int64_t at_s) {
    struct tm local = {.tm_mday = 1};
    time_t at = (time_t)at_s;
    int64_t into_hour_s, date;

    localtime_r(&at, &local);
    into_hour_s = (int64_t)local.tm_min * 60 + local.tm_sec;
    if (unit == PERIOD_HOUR)
        return at_s - into_hour_s;
    local.tm_hour = local.tm_min = local.tm_sec = 0;
    date = timegm(&local) / DAY_S;
    if (unit == PERIOD_WEEK)
        return date - (local.tm_wday + 6) % 7;
    return unit == PERIOD_MONTH ? date - (local.tm_mday - 1) : date;
}

/* Returns the first second after `after_s`, up to `last_s`, whose period number is at least
 * `number`. Uses binary search. */
static int64_t find_period_start(enum period_unit unit, int64_t number, int64_t after_s,
                                 int64_t last_s) {
    while (last_s - after_s > 1) {
        int64_t middle_s = after_s + (last_s - after_s) / 2;

        if (period_number_at(unit, middle_s) >= number)
            last_s = middle_s;
        else
            after_s = middle_s;
    }
    return last_s;
}

static struct period period_at(enum period_unit unit, int64_t wall_ms) {
    int64_t now_s = wall_ms / 1000, number;

    tzset();
    number = period_number_at(unit, now_s);
    return (struct period){
        .begins_ms = find_period_start(unit, number, now_s - LONGEST_S, now_s) * 1000,
        .ends_ms = find_period_start(unit, number + 1, now_s, now_s + LONGEST_S) * 1000,
        .date = unit == PERIOD_HOUR ? period_number_at(PERIOD_DAY, now_s) : number,
        .is_hour = unit == PERIOD_HOUR};
}

/* ---- the zone ---- */

/* Switches the C library to the time zone `zone`; "" keeps the zone of TZ. The library only reads
 * TZ, so this replaces `environ` with a small environment, and returns the real one for
 * restore_time_zone(). Unlike setenv(3), this cannot fail, leaves no trace, and frees nothing that
 * a DNS lookup thread may be reading. */
static char **switch_time_zone(const char *zone) {
    static char tz[sizeof "TZ=" + JOB_WHEN_BYTES], *variables[3] = {tz};
    char **real = environ;

    if (*zone) {
        snprintf(tz, sizeof tz, "TZ=%s", zone);
        variables[1] = NULL;
        for (char **variable = real; variable && *variable && !variables[1]; variable++)
            if (text_begins(*variable, "TZDIR="))
                variables[1] = *variable;
        environ = variables;
    }
    tzset();
    return real;
}

static void restore_time_zone(char **real) {
    if (environ == real)
        return;
    environ = real;
    tzset();
}

/* Returns true if the C library's fallback, UTC, is what `zone` means if it has no file. */
static bool is_utc_name(const char *zone) {
    static const char *const names[] = {"UTC",   "UCT",  "UT",        "GMT",       "GMT0", "GMT+0",
                                        "GMT-0", "UTC0", "Greenwich", "Universal", "Zulu", "Z"};
    const char *slash = strrchr(zone, '/');

    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (strcasecmp(slash ? slash + 1 : zone, names[i]) == 0)
            return true;
    return !*zone || strcmp(zone, "/etc/localtime") == 0;
}

/* Returns true if `zone` is a POSIX TZ rule with an offset, such as "CET-1", and so needs no
 * file. */
static bool is_posix_tz_rule(const char *zone) {
    return strchr(zone, '/') ? strchr(zone, ',') != NULL : strpbrk(zone, "0123456789") != NULL;
}

static bool has_zone_file(const char *zone) {
    const char *zones = getenv("TZDIR");
    char below[PATH_MAX];
    const char *file = *zone == '/' ? zone : below;
    struct stat facts;

    snprintf(below, sizeof below, "%s/%s", zones && *zones ? zones : "/usr/share/zoneinfo", zone);
    return stat(file, &facts) == 0 && S_ISREG(facts.st_mode) && access(file, R_OK) == 0;
}

const char *when_missing_zone(const struct when *when) {
    const char *name = *when->zone ? when->zone : getenv("TZ");
    const char *zone = name && *name == ':' ? name + 1 : name;
    char **real;
    bool has_offset;

    if (when->kind == WHEN_DURATION || !zone || is_utc_name(zone) || is_posix_tz_rule(zone) ||
        has_zone_file(zone))
        return NULL;
    real = switch_time_zone(when->zone);
    has_offset = timezone != 0; /* the C library has found it elsewhere */
    restore_time_zone(real);
    return has_offset ? NULL : name;
}

/* ---- WHEN ---- */

static enum outcome refuse_value(const char *text, struct error *why) {
    return error_set(why, FAILED, EXIT_USAGE,
                     "bad value '%s' in --once: use a schedule in quotes, as in '0 4 * * *', or "
                     "hour, day, week, month, or a DUR from 1ms to 30d, as in 15m",
                     text_cut_password(text));
}

/* Returns true if `text` is meant as a schedule, so that a message about its fields would help. */
static bool looks_like_schedule(const char *text) {
    int words = 0;

    for (const char *at = text + strspn(text, SPACES); *at; at += strspn(at, SPACES), words++)
        at += strcspn(at, SPACES);
    return words >= FIELDS || strchr(text, '@') || (words > 1 && strpbrk(text, "*?"));
}

static enum outcome parse_schedule(const char *text, struct when *when, struct error *why) {
    const char *at = text + strspn(text, SPACES), *variable = getenv("CRON_TZ");

    for (const char *byte = text; *byte; byte++)
        if (iscntrl((unsigned char)*byte) && *byte != '\t')
            return refuse_value(text, why);
    if (text_begins(at, "CRON_TZ=") || text_begins(at, "TZ=")) {
        const char *zone = strchr(at, '=') + 1;

        at = zone + strcspn(zone, SPACES);
        text_copy(when->zone, sizeof when->zone, zone, (size_t)(at - zone));
        at += strspn(at, SPACES);
        if (schedule_reject_systemd_syntax(at, why) != DONE)
            return FAILED;
        if (!*when->zone || !looks_like_schedule(at))
            return error_set(why, FAILED, EXIT_USAGE,
                             "bad value '%s' in --once: write a zone and a schedule in one pair of "
                             "quotes, as in 'CRON_TZ=Europe/Berlin 0 4 * * *'",
                             text_cut_password(text));
        when->zone_from = "--once";
    } else if (schedule_reject_systemd_syntax(at, why) != DONE) {
        return FAILED;
    } else if (!looks_like_schedule(at)) {
        return refuse_value(text, why);
    } else if (variable && *variable) {
        if (!text_copy(when->zone, sizeof when->zone, variable, strlen(variable)))
            return error_set(
                why, FAILED, EXIT_USAGE,
                "CRON_TZ has more than %d bytes: set it to a zone, as in Europe/Berlin",
                JOB_WHEN_BYTES - 1);
        when->zone_from = "CRON_TZ";
    }
    return schedule_parse(at, &when->schedule, why);
}

enum outcome when_parse_once_argument(const char *text, struct when *out, struct error *why) {
    const int64_t longest_ms = (int64_t)30 * DAY_S * 1000;
    struct when when = {.unit = parse_unit(text), .zone_from = "TZ"};

    if (strlen(text) >= JOB_WHEN_BYTES)
        return error_set(why, FAILED, EXIT_USAGE,
                         "the value of --once has more than %d bytes: write its lists as ranges or "
                         "steps, as in '*/5 8-18 * * *'",
                         JOB_WHEN_BYTES - 1);
    if (when.unit != PERIOD_NONE) {
        when.kind = WHEN_WORD;
    } else if (duration_parse(text, &when.duration_ms)) {
        when.kind = WHEN_DURATION;
        if (!when.duration_ms)
            return refuse_value(text, why);
        if (when.duration_ms > longest_ms)
            return error_set(why, FAILED, EXIT_USAGE,
                             "--once %s is longer than a store remembers a success: use at most "
                             "30d, or a schedule for every month, as in '0 4 1 * *'",
                             text_cut_password(text));
    } else {
        when.kind = WHEN_SCHEDULE;
        if (parse_schedule(text, &when, why) != DONE)
            return FAILED;
    }
    *out = when;
    return DONE;
}

struct period when_period_at(const struct when *when, int64_t wall_ms) {
    struct period period = {.ends_ms = 0};
    char **real;

    if (when->kind != WHEN_SCHEDULE)
        return when->kind == WHEN_WORD ? period_at(when->unit, wall_ms) : period;
    real = switch_time_zone(when->zone);
    period.begins_ms = schedule_last_tick(&when->schedule, wall_ms / 1000) * 1000;
    period.ends_ms = schedule_next_tick(&when->schedule, wall_ms / 1000) * 1000;
    period.date = period_number_at(PERIOD_DAY, period.begins_ms / 1000);
    period.is_hour = true;
    restore_time_zone(real);
    return period;
}

int64_t when_interval_ms(const struct when *when, int64_t wall_ms) {
    struct period period;

    if (when->kind == WHEN_DURATION)
        return when->duration_ms;
    if (when->kind == WHEN_SCHEDULE)
        return schedule_interval_s(&when->schedule) * 1000;
    period = period_at(when->unit, wall_ms);
    return period.ends_ms - period.begins_ms;
}
