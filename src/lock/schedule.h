/* schedule.h - the five fields of crontab(5), and the instants at which cron(8) runs a job that has
 * them. Such an instant is a tick.
 *
 * At a daylight saving change the ticks are those of Debian's cron. A job with a fixed time in the
 * skipped hour runs when the clock jumps, and one in the repeated hour runs only the first time. A
 * schedule whose minute or hour begins with '*' runs whenever the clock shows a matching time:
 * twice in a repeated hour, and never in a skipped one. */
#ifndef VLOCK_LOCK_SCHEDULE_H
#define VLOCK_LOCK_SCHEDULE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/outcome.h"

enum schedule_field { FIELD_MINUTE, FIELD_HOUR, FIELD_DAY, FIELD_MONTH, FIELD_WEEKDAY, FIELDS };

struct schedule {
    uint64_t values[FIELDS]; /* bit N: the field matches N. Sunday is 0 */
    bool needs_both_days;    /* a day field begins with '*', so both must match; otherwise either */
    bool follows_clock;      /* the minute or the hour begins with '*' */
};

/* ---- the text (schedule_text.c) ---- */

/* Parses five fields or a name such as @daily, with spaces or tabs around them. `text` is shorter
 * than JOB_WHEN_BYTES. Returns FAILED/64 for a bad text, and for a schedule that matches no
 * date. */
enum outcome schedule_parse(const char *text, struct schedule *out, struct error *why);

/* Returns FAILED/64, with advice, if `text` has the syntax of systemd's OnCalendar=; else DONE. No
 * valid schedule has that syntax. */
enum outcome schedule_reject_systemd_syntax(const char *text, struct error *why);

/* ---- the ticks (schedule.c) ---- */

/* Returns the least number of days between two dates on which the job is scheduled; 0 if it never
 * is. */
int schedule_min_days_apart(const struct schedule *schedule);

/* Returns the shortest time between two scheduled runs, ignoring daylight saving changes. */
int64_t schedule_interval_s(const struct schedule *schedule);

/* schedule_next_tick() returns the first scheduled time after `at_s`, and schedule_last_tick() the
 * last one at or before `at_s`. Times are seconds since 1970. The zone is the one that tzset(3) has
 * last read. If every scheduled time falls into an hour that daylight saving skips, the two results
 * are at least JOB_LONGEST_MS apart. */
int64_t schedule_next_tick(const struct schedule *schedule, int64_t at_s);
int64_t schedule_last_tick(const struct schedule *schedule, int64_t at_s);

#endif
