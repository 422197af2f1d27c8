/* report_test.c - instants as RFC 3339 has them. */
#include "lock/report.h"

#include <string.h>

#include "check.h"

static void check_instant(int64_t wall_ms, const char *wanted) {
    char text[REPORT_INSTANT_BYTES];

    check(report_instant_text(text, wall_ms) && strcmp(text, wanted) == 0, "%lld ms are %s",
          (long long)wall_ms, wanted);
}

int main(void) {
    char text[REPORT_INSTANT_BYTES];

    check_instant(1, "1970-01-01T00:00:00.001Z");
    check_instant(1709175845060, "2024-02-29T03:04:05.060Z");
    check_instant(1798761599999, "2026-12-31T23:59:59.999Z");
    check_instant(253370764799999, "9998-12-31T23:59:59.999Z");
    check(!report_instant_text(text, 253370764800000), "later years are no instants");
    check(!report_instant_text(text, 0) && !report_instant_text(text, -1) &&
              !report_instant_text(text, INT64_MAX),
          "0, a time before it and one beyond the calendar are no instants");
    return check_done();
}
