/* when_test.c - fuzzes the value of --once (lock/period.h), with inputs from when_corpus. A value
 * must either be refused as a usage error, or have an interval. Unless it is a duration, its period
 * at a given time must contain that time. */
#include <stdlib.h>
#include <string.h>

#include "lock/period.h"

static const char *wrong;

static void take(const char *bytes, size_t length) {
    const int64_t at_ms = 1806195600000; /* 2027-03-28 01:00 UTC */
    char *text = strndup(bytes, length);
    struct period period;
    struct error why;
    struct when when;

    if (!text || when_parse_once_argument(text, &when, &why) != DONE) {
        if (text && why.status != EXIT_USAGE)
            wrong = "a refusal is no usage error";
    } else if (when_interval_ms(&when, at_ms) <= 0) {
        wrong = "there is no interval";
    } else if (when.kind != WHEN_DURATION && !strstr(text, "..") &&
               when.zone[*when.zone == ':'] != '/') {
        /* The condition above keeps this from opening files outside the zoneinfo directory. */
        period = when_period_at(&when, at_ms);
        if (period.begins_ms > at_ms || period.ends_ms <= at_ms)
            wrong = "an instant is not in its period";
    }
    free(text);
}

#include "corpus.h"
