/* when_test.c - any bytes as the value of --once (lock/period.h). An input is a file of
 * when_corpus. It is refused as a usage error, or it has an interval and, unless it is a DUR, a
 * period around each instant. */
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
        period = when_period_at(&when, at_ms); /* it opens no file beyond the zones */
        if (period.begins_ms > at_ms || period.ends_ms <= at_ms)
            wrong = "an instant is not in its period";
    }
    free(text);
}

#include "corpus.h"
