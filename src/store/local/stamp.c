/* stamp.c - encodes and decodes the stamp, and converts times between two boots. */
#include "store/local/stamp.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"

enum { SIGN = '@', OUTLIVES_PROCESS = 1, IS_CARRIED = 2, TIME_DIGITS = 11, HASH_DIGITS = 8 };
enum {
    FLAGS_AT = 1,
    WALL_AT = 2,
    HOST_AT = WALL_AT + TIME_DIGITS,
    HASH_AT = HOST_AT + TIME_DIGITS
};

_Static_assert(HASH_AT + HASH_DIGITS == STAMP_BYTES, "a stamp takes the place of one request id");

uint32_t stamp_hash_grant(const struct record *record) {
    char text[RECORD_BOOT_BYTES + REQUEST_ID_BYTES + 40];
    int length = snprintf(text, sizeof text, "%s %llx %llx %s", record->host.boot,
                          (unsigned long long)record->fence, (unsigned long long)record->expires_ms,
                          record->grant_id);

    return (uint32_t)text_hash(text, (size_t)length);
}

static int64_t parse_hex(const char *from, size_t digits) {
    char number[TIME_DIGITS + 1] = {0};

    memcpy(number, from, digits);
    return strtoll(number, NULL, 16);
}

bool stamp_find(const struct record *record, struct stamp *out) {
    for (const char *at = record->freed; *at; at += STAMP_BYTES) {
        int64_t flags;

        if (*at != SIGN || strspn(at + 1, "0123456789abcdef") < STAMP_BYTES - 1 ||
            parse_hex(at + HASH_AT, HASH_DIGITS) != stamp_hash_grant(record))
            continue;
        flags = parse_hex(at + FLAGS_AT, 1);
        *out = (struct stamp){.wall_ms = parse_hex(at + WALL_AT, TIME_DIGITS),
                              .host_ms = parse_hex(at + HOST_AT, TIME_DIGITS),
                              .outlives_process = flags & OUTLIVES_PROCESS,
                              .is_carried = flags & IS_CARRIED};
        return true;
    }
    return false;
}

void stamp_remove(struct record *record) {
    for (char *at = record->freed; *at;) {
        if (*at == SIGN)
            memmove(at, at + STAMP_BYTES, strlen(at + STAMP_BYTES) + 1);
        else
            at += STAMP_BYTES;
    }
}

static unsigned long long clamp_time(int64_t ms) {
    const int64_t max_ms = ((int64_t)1 << 4 * TIME_DIGITS) - 1; /* 557 years */

    return (unsigned long long)(ms < 0 ? 0 : ms > max_ms ? max_ms : ms);
}

void stamp_add(struct record *record, const struct stamp *stamp) {
    char freed[sizeof record->freed];

    snprintf(freed, sizeof freed, "%c%x%011llx%011llx%08x%.*s", SIGN,
             (unsigned)((stamp->outlives_process ? OUTLIVES_PROCESS : 0) |
                        (stamp->is_carried ? IS_CARRIED : 0)),
             clamp_time(stamp->wall_ms), clamp_time(stamp->host_ms), stamp_hash_grant(record),
             (int)sizeof freed - 1 - STAMP_BYTES, record->freed);
    stpcpy(record->freed, freed);
}

int64_t stamp_shift_ms(const struct stamp *stamp, bool has_rebooted, int64_t wall_ms,
                       int64_t host_ms) {
    int64_t passed_ms = wall_ms - stamp->wall_ms, shift_ms;

    /* The wall clock is not set. At least the time since this boot has passed. */
    if (has_rebooted && passed_ms < 0)
        passed_ms = host_ms;
    shift_ms = host_ms - (stamp->host_ms + passed_ms);
    if (!has_rebooted && (!stamp->is_carried || shift_ms > 0))
        return 0;
    /* Ignore rounding. A container with a boot id of its own has our clocks, too. */
    return llabs(shift_ms) < STAMP_SLACK_MS ? 0 : shift_ms;
}
