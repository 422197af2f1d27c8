/* stamp_test.c - the stamp's stored form, and the shift of times between two boots. */
#include "store/local/stamp.h"

#include <string.h>

#include "check.h"

enum { HOUR_MS = 3600000 };

static void test_shift(void) {
    const int64_t wall = 1800000000000, up = (int64_t)2400 * HOUR_MS, hour = HOUR_MS;
    struct stamp stamp = {.wall_ms = wall, .host_ms = up};

    check(stamp_shift_ms(&stamp, true, wall + 3 * hour, hour) == -up - 2 * hour,
          "after a reboot, the old uptime and the downtime are subtracted");
    check(stamp_shift_ms(&stamp, true, 5, hour) == -up,
          "with an unset clock, the boot is taken to have begun right after the write");
    check(stamp_shift_ms(&stamp, true, wall + hour + 1, up + hour) == 0,
          "another boot id with the same clocks shifts nothing");
    check(stamp_shift_ms(&stamp, false, wall + 9 * hour, up + hour) == 0,
          "the wall clock does not move a grant of this boot");
    check(stamp_shift_ms(&stamp, true, wall + hour, up + 3 * hour) == 2 * hour,
          "a boot clock that is further than the old one moves the times forward");
    stamp.is_carried = true;
    check(stamp_shift_ms(&stamp, false, wall + 9 * hour, up + hour) == -8 * hour,
          "a carried grant follows a wall clock that is set forward");
    check(stamp_shift_ms(&stamp, false, wall - 9 * hour, up + hour) == 0,
          "a wall clock that is set back does not lengthen it");
}

static void test_stored_form(void) {
    const struct stamp stamp = {.wall_ms = 0x1a2b, .host_ms = 0x3c, .outlives_process = true};
    struct record record = {.fence = 7, .expires_ms = 9, .host.boot = "boot", .grant_id = "id"};
    struct stamp found;

    memset(record.freed, 'f', sizeof record.freed - 1);
    stamp_add(&record, &stamp);
    check(strncmp(record.freed, "@100000001a2b0000000003c", 24) == 0 &&
              strlen(record.freed) == sizeof record.freed - 1,
          "a stamp takes the place of the oldest id");
    record_add_freed_entry(&record, "0123456789abcdef0123456789abcdef");
    check(stamp_find(&record, &found) && found.wall_ms == stamp.wall_ms &&
              found.host_ms == stamp.host_ms && found.outlives_process && !found.is_carried,
          "it is found behind a newer id");
    record.expires_ms++;
    check(!stamp_find(&record, &found), "it does not count once the grant has changed");
    record.expires_ms--;
    record.freed[STAMP_BYTES + 2] = '-';
    check(!stamp_find(&record, &found), "it does not count with a sign among its digits");
    stamp_remove(&record);
    check(!strchr(record.freed, '@') &&
              record_was_released_by_other(&record, "0123456789abcdef0123456789abcdef"),
          "removing it keeps the ids");
}

static void test_limits(void) {
    static const struct {
        struct stamp stamp;
        const char *text;
    } rows[] = {
        {{.wall_ms = -1, .host_ms = INT64_MAX}, "@000000000000fffffffffff"},
        {{.wall_ms = 0xffffffffffe, .host_ms = 0x100000000000, .is_carried = true},
         "@2ffffffffffefffffffffff"},
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct record record = {.fence = 7};
        struct stamp found;

        stamp_add(&record, &rows[i].stamp);
        check(strncmp(record.freed, rows[i].text, 24) == 0 && stamp_find(&record, &found) &&
                  found.host_ms == 0xfffffffffff && !found.outlives_process &&
                  found.is_carried == rows[i].stamp.is_carried,
              "times beyond the range of the digits are cut to it: %s", rows[i].text);
        record.freed[0] = 'a';
        check(!stamp_find(&record, &found), "a request id with the same digits is no stamp");
    }
}

int main(void) {
    test_shift();
    test_stored_form();
    test_limits();
    return check_done();
}
