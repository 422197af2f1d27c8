/* record.h - what the file of one lock says, and how it is changed in place.
 *
 * A file has two slots of SLOT_BYTES each. The valid slot with the higher sequence number is what
 * the file says; a change is written into the other slot. The caller holds flock(2) on the file
 * from record_read() to record_write(), so there is one writer at a time. Files are never renamed
 * or truncated, and are removed only while no process needs them (reclaim.c). So a process that has
 * a file open to which the name still leads sees what all see.
 *
 *     slot   head (fixed size, native byte order), machine, freed, key, token (their lengths
 *            are in the head); at a fixed place behind them, the journal (journal.h)
 *     head   checksum (FNV-1a, 64 bits, of all that follows it up to the token's end), magic,
 *            version, flags, sequence, fence, ...
 *
 * Behind the slots is the queue of the waiters (queue.h). The record says which part of it means
 * anything, so that writing the record is what changes the queue, too. The same is true of the
 * table of a group (shares.h).
 *
 * What a kill leaves, at each instant:
 *   before the write                 the old record
 *   in the middle of it              a slot whose checksum is wrong, so the other one counts: the
 *                                    old record. The killed process never said that it had done it
 *   after it, before it is reported  the new record. An acquire that nobody knows of expires (a
 *                                    lock without expiry stays: `vlock break`)
 * A kill also ends the flock and the byte that shows that a holder lives (lockfile.h).
 *
 * What a power failure or a crash of the kernel leaves: nothing is synced after the file was made,
 * so the disk has some earlier record. That is enough: it carries another boot's id, so the lock is
 * free. Its fence may be an earlier one, but the next is at least the wall clock's microseconds.
 * Both slots were synced once, before the file got its name: a file system that allocates late
 * would otherwise come up with an empty file, which is a damaged one. What remains: a disk that
 * tears both slots' blocks in one crash leaves a damaged file.
 *
 * An unused file may have become a hole (record_reclaim()).
 *
 * A damaged file (neither slot valid: empty, truncated, overwritten) is an error that names the
 * file, never a free lock. One broken slot beside a valid one is the torn write above. The checksum
 * finds accidents. It is no proof against a user that may write the file anyway.
 *
 * Versions. vlock writes version 5, and also reads and writes version 2, whose head lacks `grants`
 * and `bell`. A vlock refuses a file that has a slot of a version that it does not know. So a file
 * stays in version 2 while an older vlock may hold the lock or wait for it (record_upgrade()).
 *
 * A slot is unknown if it names another version, or if its checksum is right but its content is not
 * understood (intact.h). Then the whole file is refused: that slot may be the newer one, and the
 * next write might overwrite it. */
#ifndef VLOCK_STORE_LOCAL_RECORD_H
#define VLOCK_STORE_LOCAL_RECORD_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/limits.h"
#include "base/outcome.h"
#include "store/local/doorbell.h"
#include "store/local/journal.h"

enum {
    SLOT_BYTES = 4096,
    RECORD_BYTES = 2 * SLOT_BYTES, /* what stands behind these: queue.h */
    RECORD_BOOT_BYTES = 36,
    RECORD_MACHINE_BYTES = 80,
    RECORD_FREED_IDS = 16,
    RECORD_QUEUE_LEAST = 16, /* entries that an area of level 0 has room for; 1 twice as many, .. */
    RECORD_QUEUE_LEVELS = 11,
    RECORD_CLAIMS_MAX = 1000
};

/* Fences stay below this, which leaves room to use one as an offset into the file. */
#define RECORD_FENCE_MAX ((uint64_t)1 << 62)

/* Tickets are arrivals in microseconds, and stay below this. */
#define RECORD_TICKET_MAX ((int64_t)1 << 62)

/* Where a lock was granted. Another boot of the same machine: a reboot has freed it. Another
 * machine, or a container with an id of its own: nothing here says what became of the holder. */
struct record_place {
    char boot[RECORD_BOOT_BYTES + 1];
    char machine[RECORD_MACHINE_BYTES];
};

/* Where in the file the waiters stand: see queue.h. */
struct record_queue {
    unsigned level;       /* of the area */
    uint64_t first, next; /* the entries from `first` to before `next` wait, in this order */
    uint64_t gone;        /* about how many of them have left again */
    int64_t last_ticket;  /* 0: none was given out since the queue was empty */
    uint64_t kept_from; /* `first` as it stands in the file: nothing from here on is overwritten */
};

struct record {
    unsigned slot;      /* where it was read from; the next write goes to the other one */
    uint64_t sequence;  /* grows by one with every change */
    uint64_t fence;     /* last one given, 0: none yet */
    int64_t expires_ms; /* the machine's boot clock (hostclock.h) of that boot; 0: never */
    int64_t since_ms;   /* wall clock of the grant */
    uint64_t grants;    /* how often the lock was granted */
    bool alive;         /* the holder means to show with a kernel lock that it lives (lockfile.h) */
    unsigned claims;    /* hand-offs in a row, the last one included, that no waiter confirmed */
    bool version_2;     /* the file has that layout, and each waiter a bell named after its id */
    char bell[DOORBELL_ALIAS_BYTES + 1]; /* of the last waiter with an unconfirmed claim, if any */
    struct record_queue queue;
    struct record_place place;            /* of the last grant; empty: none yet */
    char grant_id[REQUEST_ID_BYTES + 1];  /* request id of the acquire that got the last grant */
    char extend_id[REQUEST_ID_BYTES + 1]; /* of the last extend */
    char freed[RECORD_FREED_IDS * REQUEST_ID_BYTES + 1]; /* ids of grants that others released on
                                                            purpose, newest first */
    char key[KEY_MAX_BYTES + 1];
    char token[TOKEN_MAX_BYTES + 1]; /* empty: released, or never granted */
    struct journal journal;
};

enum record_state {
    RECORD_GOOD,
    RECORD_DAMAGED,       /* no slot is valid */
    RECORD_OTHER_VERSION, /* a slot is unknown */
    RECORD_UNREADABLE     /* errno says why */
};

/* The place where we are. FAILED/71 if the kernel does not tell (no /proc), or if the machine's id
 * is there and cannot be read just now: with another id our own locks would be another's. */
enum outcome record_here(struct record_place *out, struct error *why);

/* How many entries an area of `level` has room for. */
uint64_t record_queue_room(unsigned level);

/* Writes both slots of a new file: a free lock named `key`. Later changes of the record need no
 * more room on the disk; only waiters make the file grow (queue.h). Returns false with errno on
 * failure. */
bool record_create(int fd, const char *key);

/* Reads what the file says now. *out is untouched unless RECORD_GOOD.
 *
 * The slots are read one after the other. So without the flock, and only while another process
 * writes, the result may be an earlier record or RECORD_DAMAGED. */
enum record_state record_read(int fd, struct record *out);

/* Writes `record` as the next one, and notes in it where it now stands. Returns false with errno,
 * and the record that was read still what the file says, on failure. */
bool record_write(int fd, struct record *record);

/* Writes `record`, which the file says in version 2, into both slots in version 5. The queue must
 * be empty. After a failure or a kill the file says the same, in either version. */
void record_upgrade(int fd, struct record *record);

/* Makes the file of a free lock take no room, for a process that may write the file `name` but not
 * remove it (another user's, in a sticky directory). What is left has no record, but a size that
 * only this name has. That tells it from a damaged file, and from any file that was given the name.
 * record_create() fills it again. Returns false with errno if that cannot be done: then the file
 * says what it said. */
bool record_reclaim(int fd, const char *name);

/* Returns true if record_reclaim() has made the file a hole. */
bool record_is_reclaimed(int fd, const char *name);

/* Notes in `freed`, and looks up there, the id of a grant. */
void record_note_freed(struct record *record, const char *id);
bool record_was_freed(const struct record *record, const char *id);

#endif
