/* journal.h - what the file of a lock knows about runs: the last result, the skips, the newest
 * waiter.
 *
 * The journal stands in a slot of the record (record.h), behind the longest record. One write
 * changes both, so a result is recorded in the step that releases the lock. It needs no room that
 * the file does not have.
 *
 *     journal   checksum (of all that follows it up to the last name's end), magic, the sequence
 *               number of its record, numbers, outcome, id (fixed size, native byte order); three
 *               names (store.h), whose lengths are among the numbers
 *
 * An older vlock writes only the record, and leaves the rest of the slot as it is. So the valid
 * journal with the higher sequence number counts, in whichever slot it is. Who holds the lock never
 * depends on the journal. One that is damaged or not understood is as good as none. */
#ifndef VLOCK_STORE_LOCAL_JOURNAL_H
#define VLOCK_STORE_LOCAL_JOURNAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "store/store.h"

enum { JOURNAL_BYTES = 1736 }; /* at most */

struct journal {
    bool exists;            /* else all is zero, and nothing is written */
    struct history history; /* but for `stale` */
    uint64_t accounted;     /* so many of the record's `grants` leave the history fresh */
    uint64_t skipper;       /* text_hash() of the id of the last skip */
    uint64_t preempt_fence; /* of the last grant to a run that preempts */
    uint64_t stopped_id;    /* text_hash() of the id of the last grant that was stopped, ... */
    uint64_t stopped_fence; /* ... and its fence */
    char latest_id[REQUEST_ID_BYTES + 1]; /* of the last waiter with `latest` to arrive */
    char latest[TOKEN_MAX_BYTES + 1];     /* its name */
};

/* Writes the journal of the record with this sequence number. Returns its length. */
size_t journal_encode(char to[JOURNAL_BYTES], const struct journal *journal, uint64_t sequence);

/* Reads the journal that counts for the record with this sequence number, from those of the two
 * slots. Leaves *out as it is if there is none. */
void journal_decode(const char *const both[2], uint64_t sequence, struct journal *out);

#endif
