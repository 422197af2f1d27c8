/* zone.h - the time zone in which --once interprets a job's schedule.
 *
 * It must be the zone that cron uses, and the crontab alone does not determine that:
 *
 *   - Debian's cron and cronie schedule by the TZ of the daemon, and do not pass it to the job.
 *   - cronie also obeys CRON_TZ= lines. Debian's and BusyBox's do not.
 *   - supercronic applies the last CRON_TZ= line to all jobs, including those above it.
 *   - Only systemd-cron obeys a TZ= line.
 *
 * A job inherits both TZ and CRON_TZ from such lines, and `vlock run` would obey them even if cron
 * does not. So a job after such a line is refused unless the user names the zone with --zone. */
#ifndef VLOCK_CLI_CRONTAB_ZONE_H
#define VLOCK_CLI_CRONTAB_ZONE_H

#include <stdbool.h>

#include "base/outcome.h"
#include "cli/crontab/job.h"
#include "store/job.h"

/* The parsed value of --zone, which is one of ZONE, CRON_TZ and CRON_TZ,ZONE. */
struct crontab_zone {
    bool follows;     /* a CRON_TZ= line sets the zone of the jobs after it */
    const char *name; /* the zone of all other jobs, or NULL */
};

/* The TZ= and CRON_TZ= lines in effect for a job. A line number is 0 if the variable is not set. */
struct crontab_zone_lines {
    unsigned tz_line, cron_tz_line;
    char cron_tz[CRONTAB_LINE_MAX + 1];
};

/* Reads the value of --zone, which may be NULL and must outlive *zone. FAILED/64 for a zone that
 * this machine does not know. */
enum outcome crontab_zone_parse(const char *value, struct crontab_zone *zone, struct error *why);

/* Writes the value of --once for the valid schedule `when`, preceded by CRON_TZ=ZONE if the job's
 * zone is known. FAILED/65 if the job needs a zone and none is known, or if the value is too
 * long. */
enum outcome crontab_format_once(const struct crontab_zone *zone,
                                 const struct crontab_zone_lines *lines, const char *when,
                                 char once[JOB_WHEN_BYTES], struct error *why);

#endif
