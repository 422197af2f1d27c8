/* stamp.h - the stamp: lets a grant keep its remaining time across a reboot.
 *
 * The times in a record are on the boot clock (hostclock.h), which starts again at each boot. So a
 * grant that must outlast a reboot has a stamp: the wall clock and the boot clock at its last
 * write. After a reboot, vlock computes the elapsed time from the wall clock, and shifts the
 * grant's times to the new boot clock. The grant is then called carried. A grant without a stamp
 * ends with its boot.
 *
 * The wall clock may be behind after a boot, until NTP has set it. So a carried grant keeps its end
 * by the wall clock, and is shifted again if that clock jumps forward. This lasts until the grant
 * changes, or its holder renews it and so relies on the remaining time.
 *
 * The stamp is an entry of the record's `freed` field, with the length of a request id:
 *
 *     '@', FLAGS (1 hex digit), WALL (11), BOOT (11), HASH (8)
 *
 * FLAGS has 1 for outlives_process and 2 for is_carried. WALL and BOOT are in milliseconds. HASH is
 * stamp_hash_grant(). A writer that does not know stamps keeps the entry like a request id, so a
 * stamp counts only while HASH matches the record. */
#ifndef VLOCK_STORE_LOCAL_STAMP_H
#define VLOCK_STORE_LOCAL_STAMP_H

#include <stdbool.h>
#include <stdint.h>

#include "store/local/record.h"

enum {
    STAMP_BYTES = REQUEST_ID_BYTES,
    STAMP_SLACK_MS = 1000 /* two clocks that differ by less are taken to agree */
};

struct stamp {
    int64_t wall_ms, host_ms; /* one instant, on the wall clock and on the record's boot clock */
    bool outlives_process;    /* of the exclusive grant: see reboot.c */
    bool is_carried;
};

/* Returns a hash of the boot id, fence, expiry and grant id of a record in its stored form. */
uint32_t stamp_hash_grant(const struct record *record);

/* Returns true, and sets *out, if the record in its stored form has a stamp for its grant. */
bool stamp_find(const struct record *record, struct stamp *out);

/* Removes all stamps from record->freed, which must have no pause entries (pauses.c). */
void stamp_remove(struct record *record);

/* Puts the stamp at the start of record->freed. Drops the oldest id if that field is full. */
void stamp_add(struct record *record, const struct stamp *stamp);

/* Returns what to add to the times of a stamped grant, so that they are on the boot clock that now
 * shows `host_ms`. `has_rebooted`: the stamp is from another boot. */
int64_t stamp_shift_ms(const struct stamp *stamp, bool has_rebooted, int64_t wall_ms,
                       int64_t host_ms);

#endif
