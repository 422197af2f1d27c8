/* shares.h - the table of a group: who shares the lock, in its file, behind the queue.
 *
 * A group holds the plain lock, so a vlock that knows no groups waits for it. The record keeps its
 * version and its layout, and its fields say:
 *
 *     token        the marker: STORE_GROUP_MARKER and 32 hex digits, new for each group
 *     fence        the group's own, below those of all its shares
 *     expires_ms   the end of the last lease; 0 if a share has no expiry
 *     alive        some sharer means to show that it lives
 *     claims, bell always 0 and empty
 *     grant_id     in hex: where the table is (8 digits), its length (8), its checksum (16)
 *     extend_id    in hex: `cuts` (16 digits), and the last fence that was given (16)
 *
 * The table is a row for each share, in the order of their fences:
 *
 *     row   fence, since, expiry, limit, slot, the token's length, flags, id, id of the last
 *           extend, bell (fixed size, native byte order); the token
 *
 * The table has two places, at 40 and at 48 MiB of the sparse file: beyond the queue's areas, and
 * below the size of a hole (record.h). A change is written to the place that the record does not
 * name, and then the record is written. So a kill at any instant leaves the old state or the new
 * one. Both places have room for the table before a row is added. So a renewal and a release need
 * no room on the disk.
 *
 * A table counts only if it has the record's checksum and all of it is understood. Otherwise the
 * marker is an unknown holder, which keeps the lock for as long as the record says.
 *
 * The marker of a stop does not tell whose share it was, and a row has no room for that. So the
 * names (store.h) of such holders stand at 44 MiB, where no older vlock looks. Each entry is the
 * share's fence and the name. The row has the number of its entry in place of the id of an extend.
 * Who holds the lock never depends on an entry. */
#ifndef VLOCK_STORE_LOCAL_SHARES_H
#define VLOCK_STORE_LOCAL_SHARES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "store/local/record.h"

enum {
    SHARES_MOST = 1024,
    SHARES_FIRST_AT = 40 << 20,
    SHARES_NAMES_AT = 44 << 20,
    SHARES_SECOND_AT = 48 << 20,
    SHARES_ROW_BYTES = 136, /* without the token */
    SHARES_MOST_BYTES = SHARES_MOST * (SHARES_ROW_BYTES + TOKEN_MAX_BYTES)
};

struct share {
    uint64_t fence;
    int64_t since_ms, expires_ms; /* as in struct record */
    unsigned limit;               /* 2 to SLOTS_MAX, or LIMIT_NONE */
    unsigned slot;                /* 0 with LIMIT_NONE */
    bool alive;                   /* as in struct record */
    bool reported;                /* its result was recorded (journal.h) */
    char id[REQUEST_ID_BYTES + 1], extend_id[REQUEST_ID_BYTES + 1];
    char bell[DOORBELL_ALIAS_BYTES + 1]; /* of a waiter that has not confirmed its claim yet */
    char token[TOKEN_MAX_BYTES + 1];
};

/* It is large, but only the part that a group fills is ever touched. */
struct shares {
    uint64_t at;         /* the place that the record names */
    size_t room;         /* so many bytes can be written to either place without more disk */
    uint64_t cuts;       /* how often a process has ended or shortened the share of another */
    uint64_t last_fence; /* also if that share has ended */
    unsigned count;
    struct share rows[SHARES_MOST];
    char bytes[SHARES_MOST_BYTES];
};

/* Returns true if the record has the marker of a group. */
bool shares_are_named(const struct record *record);

/* Returns `cuts` as the record has it; 0 without a group. */
uint64_t shares_cuts(const struct record *record);

/* Returns the last fence that was given for the lock, to a share or not. */
uint64_t shares_last_fence(const struct record *record);

/* Takes a group that has ended out of the record, which gets the last fence. Leaves any other
 * record as it is. */
void shares_forget(struct record *record);

/* Makes *out an empty table, for the group that has the record's fence. */
void shares_begin(struct shares *out, const struct record *record);

/* Reads the table that the record names. Returns false if it does not count. */
bool shares_read(int fd, const struct record *record, struct shares *out);

/* Makes room for one more row with this token. Returns false with errno; EFBIG: ulimit -f. */
bool shares_make_room(int fd, struct shares *shares, const char *token);

/* Writes the table to its other place, and names that in the record. The caller writes the record.
 * Returns false with errno, as shares_make_room(). */
bool shares_write(int fd, struct shares *shares, struct record *record);

/* Keeps the name of the holder of `row`, which is about to be stopped, if the disk has room. */
void shares_keep_name(int fd, const struct shares *shares, struct share *row, const char *name);

/* Writes the name that was kept for `row`; empty if there is none. */
void shares_read_name(int fd, const struct share *row, char name[TOKEN_MAX_BYTES + 1]);

#endif
