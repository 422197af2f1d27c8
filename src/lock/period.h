/* period.h - WHEN, the value of --once, and the periods into which it divides time.
 *
 * The period of a schedule runs from one tick to the next (schedule.h). The words hour, day, week
 * and month are periods of the caller's calendar. A day is all instants with one local date, so it
 * may have 23 or 25 hours, and need not begin at midnight. A week begins on Monday. An hour that
 * the end of summer time repeats is two periods. A DUR has no periods. */
#ifndef VLOCK_LOCK_PERIOD_H
#define VLOCK_LOCK_PERIOD_H

#include <stdbool.h>
#include <stdint.h>

#include "base/outcome.h"
#include "lock/schedule.h"
#include "store/job.h"

enum when_kind { WHEN_DURATION, WHEN_WORD, WHEN_SCHEDULE };

enum period_unit { PERIOD_NONE, PERIOD_HOUR, PERIOD_DAY, PERIOD_WEEK, PERIOD_MONTH };

struct when {
    enum when_kind kind;
    int64_t duration_ms;       /* WHEN_DURATION; otherwise 0 */
    enum period_unit unit;     /* for WHEN_WORD: hour, day, week or month */
    struct schedule schedule;  /* for WHEN_SCHEDULE: the parsed crontab fields */
    char zone[JOB_WHEN_BYTES]; /* from a schedule's prefix or from CRON_TZ; "": use TZ */
    const char *zone_from;     /* for messages: "--once", "CRON_TZ" or "TZ" */
};

/* Parses the argument of --once: a duration above 0 and up to 30d, one of the words hour, day, week
 * and month, or a crontab schedule. A schedule may have the prefix CRON_TZ=ZONE or TZ=ZONE; without
 * one it has the zone of the variable CRON_TZ, else of TZ. Returns FAILED/64 for any other text. */
enum outcome when_parse_once_argument(const char *text, struct when *out, struct error *why);

/* Returns the period in which the instant `wall_ms` lies; none for a DUR. It reads no clock, and
 * leaves the environment as it was. A schedule's period has `is_hour`. It is at least
 * JOB_LONGEST_MS long if daylight saving changes skip every scheduled time. */
struct period when_period_at(const struct when *when, int64_t wall_ms);

/* Assigns this period to the job, and sets its once_ms to the period's length. */
static inline void period_assign(struct job *job, struct period period) {
    job->period = period;
    job->once_ms = period.ends_ms - period.begins_ms;
}

/* Returns the interval between runs that --once allows: for a duration, that duration; for hour,
 * day, week or month, the length of that period at `wall_ms`; for a schedule, the shortest time
 * between two runs, ignoring daylight saving changes. */
int64_t when_interval_ms(const struct when *when, int64_t wall_ms);

/* Returns the name of the time zone if this machine has no file for it; else NULL. The C library
 * would silently use UTC instead. So names for UTC never count as missing, and a DUR needs no
 * zone. */
const char *when_missing_zone(const struct when *when);

#endif
