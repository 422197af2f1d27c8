/* zone.c - validates time zones, and chooses the zone for a job. */
#include "cli/crontab/zone.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "lock/period.h"

#define FOLLOW "CRON_TZ"

/* Returns true if this machine knows the time zone `name`. The C library reports no error: it
 * treats an unknown name as UTC, and any text with a digit as a POSIX TZ rule. */
static bool is_known_zone(const char *name) {
    struct when when = {.kind = WHEN_SCHEDULE};

    return *name && text_is_plain(name, "+,-./:<>_") && !text_begins(name, FOLLOW) &&
           text_copy(when.zone, sizeof when.zone, name, strlen(name)) && !when_missing_zone(&when);
}

enum outcome crontab_zone_parse(const char *value, struct crontab_zone *zone, struct error *why) {
    struct crontab_zone read = {.name = value};

    if (value && strcmp(value, FOLLOW) == 0)
        read = (struct crontab_zone){.follows = true};
    else if (text_begins(value, FOLLOW ","))
        read = (struct crontab_zone){.follows = true, .name = value + strlen(FOLLOW ",")};
    if (read.name && !is_known_zone(read.name))
        return error_set(why, FAILED, EXIT_USAGE,
                         "this machine does not know the zone '%s' of --zone: give a name such as "
                         "Europe/Berlin, or install tzdata",
                         text_cut_password(read.name));
    *zone = read;
    return DONE;
}

/* Returns true if the schedule `when` fires at the same instants in every time zone. All current
 * zones differ by multiples of 15 minutes (Asia/Kathmandu is +5:45), so the schedule must repeat
 * every 15 minutes. */
static bool is_zone_independent(const char *when) {
    const uint64_t all_minutes = ((uint64_t)1 << 60) - 1;
    struct schedule schedule;
    uint64_t minutes;

    if (schedule_parse(when, &schedule, NULL) != DONE)
        return false;
    minutes = schedule.values[FIELD_MINUTE];
    return schedule.follows_clock && ((minutes << 15 | minutes >> 45) & all_minutes) == minutes &&
           schedule.values[FIELD_HOUR] == 0xffffff && schedule.values[FIELD_MONTH] == 0x1ffe &&
           crontab_fires_every_day(&schedule);
}

enum outcome crontab_format_once(const struct crontab_zone *zone,
                                 const struct crontab_zone_lines *lines, const char *when,
                                 char once[JOB_WHEN_BYTES], struct error *why) {
    bool follows = zone->follows && lines->cron_tz_line;
    unsigned line = lines->cron_tz_line ? lines->cron_tz_line : lines->tz_line;
    const char *name = follows ? lines->cron_tz : zone->name;

    if (name && (!follows || is_known_zone(name))) {
        if (snprintf(once, JOB_WHEN_BYTES, "CRON_TZ=%s %s", name, when) < JOB_WHEN_BYTES)
            return DONE;
        return error_set(why, FAILED, EXIT_DATA,
                         "with its zone, its schedule has more than %d bytes: write its lists as "
                         "ranges or steps",
                         JOB_WHEN_BYTES - 1);
    }
    if (!line || is_zone_independent(when)) {
        snprintf(once, JOB_WHEN_BYTES, "%s", when);
        return DONE;
    }
    if (follows)
        return error_set(why, FAILED, EXIT_DATA,
                         "this machine does not know the zone of line %u: correct it, or install "
                         "tzdata",
                         line);
    return error_set(why, FAILED, EXIT_DATA,
                     "line %u sets a time zone, which %s: name the zone in which your cron reads "
                     "the schedule with --zone %sZONE%s",
                     line, lines->cron_tz_line ? "not every cron obeys" : "few crons obey",
                     zone->follows ? FOLLOW "," : "",
                     lines->cron_tz_line ? ", or use --zone " FOLLOW " for cronie" : "");
}
