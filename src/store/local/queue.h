/* queue.h - the waiters for a lock, in its file, behind the record.
 *
 * Each waiter has an entry of QUEUE_ENTRY_BYTES, numbered by its position. The record says from
 * which position to which they wait (record.h). So a change of the queue is complete or did not
 * happen, whenever its writer is killed: an entry is written first, to a place that the record in
 * the file does not speak of, and means nothing until the record is written. The functions here
 * change a `struct record_queue` in memory; the caller does record_write().
 *
 * Areas. An area of level 0 is a ring of 16 entries. Each further level is twice as large and
 * stands behind the one before it. The queue is in one of them. When that is full, or when an entry
 * is put in between, the entries that still matter are copied into another area. An empty queue is
 * at level 0 again, so that a file stays as small as its queues.
 *
 *     entry  left (not 0: the waiter has left; written alone, so outside the checksum), checksum,
 *            position, ticket, TTL, id, lengths, limit, bell, machine, token; the rest means
 * nothing
 *
 * The limit is 0 for the plain lock, and all ones for none. An older vlock ignores it, and writes 0
 * when it copies the queue. Such a waiter is handed no share. It is told when it is the first,
 * asks, and lets itself in.
 *
 * In a file of version 2 (record.h) an entry lacks `bell`: the bell is named after the id. An entry
 * that is intact but not understood (intact.h) keeps its place, and nobody passes it.
 *
 * An entry that is damaged, or not of its position, is passed over. A user that writes nonsense
 * costs others their places at worst: they come back with their old tickets when they next look. */
#ifndef VLOCK_STORE_LOCAL_QUEUE_H
#define VLOCK_STORE_LOCAL_QUEUE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/limits.h"
#include "store/local/doorbell.h"
#include "store/local/record.h"

enum {
    QUEUE_ENTRY_BYTES = 1024,
    QUEUE_MOST = RECORD_QUEUE_LEAST << (RECORD_QUEUE_LEVELS - 1), /* entries of the largest area */
    QUEUE_COUNTED = 128                                           /* see queue_before() */
};

struct queue_entry {
    int64_t ticket; /* arrival in microseconds; 0: the next one is given */
    int64_t ttl_ms;
    unsigned limit;                      /* 0 for the plain lock, 2 to SLOTS_MAX, or LIMIT_NONE */
    char id[REQUEST_ID_BYTES + 1];       /* of the waiter's acquire */
    char bell[DOORBELL_ALIAS_BYTES + 1]; /* of its process; in version 2 the same as `id` */
    char machine[RECORD_MACHINE_BYTES];  /* as in struct record_place */
    char token[TOKEN_MAX_BYTES + 1];
};

enum queue_state { QUEUE_WAITS, QUEUE_LEFT, QUEUE_DAMAGED, QUEUE_UNKNOWN };

/* Reads the entry at `position`; *out is touched on QUEUE_WAITS only. */
enum queue_state queue_read(int fd, const struct record_queue *queue, uint64_t position,
                            struct queue_entry *out);

/* Returns true if the entry with this id waits at *position (a guess) or anywhere else. */
bool queue_find(int fd, const struct record_queue *queue, const char *id, uint64_t *position);

/* Returns the position of the entry with this ticket: a guess for queue_find(). `guess` is returned
 * if it is right, or if there is no such entry. */
uint64_t queue_seek(int fd, const struct record_queue *queue, int64_t ticket, uint64_t guess);

/* How many wait before `position`. Reads at most QUEUE_COUNTED entries. So the result is an
 * estimate if some waiters have left, and `position` is further than that from both ends. */
uint64_t queue_before(int fd, const struct record_queue *queue, uint64_t position);

/* How many wait, give or take those that a damaged entry hides. */
uint64_t queue_waiting(const struct record_queue *queue);

/* Returns true if the largest area is full. A new entry then has room only if fewer than half of
 * the others still matter, and queue_join() reads thousands of them to find that out. */
bool queue_is_full(const struct record_queue *queue);

/* Whether an entry still matters. */
typedef bool queue_keep(void *arg, const struct queue_entry *entry);

/* Puts `entry` where its ticket belongs, at the end if that is 0. If the area is full, `keep` is
 * asked for each entry. Returns false with errno: ENOSPC, or EOVERFLOW when no area is large
 * enough. */
bool queue_join(int fd, struct record_queue *queue, struct queue_entry *entry, uint64_t *position,
                queue_keep *keep, void *arg);

/* Takes the entry at `position` out, wherever it is in the queue. Returns false with errno. */
bool queue_leave(int fd, struct record_queue *queue, uint64_t position);

/* Takes the first entry out. */
void queue_pop(struct record_queue *queue, enum queue_state state);

/* To be called before the record is written: an empty queue begins anew. */
void queue_settle(struct record_queue *queue);

#endif
