/* table.h - a hash table that finds a struct by a text.
 *
 * The entry is a member of the struct that it stands for. Several entries may have the same
 * text. */
#ifndef VLOCK_BASE_TABLE_H
#define VLOCK_BASE_TABLE_H

#include <stddef.h>
#include <stdint.h>

struct table_entry {
    void *owner;                     /* the struct that the entry is a member of, for the caller */
    uint64_t hash;                   /* text_hash() of the text */
    struct table_entry *next, *prev; /* in its bucket */
};

struct table {
    struct table_entry **buckets; /* NULL: `only` is the one bucket */
    struct table_entry *only;
    unsigned count, bucket_count; /* room: the number of buckets, a power of two */
};

/* Adds an entry whose `hash` is set. Cannot fail: without memory for more buckets, the chains get
 * longer. */
void table_add(struct table *table, struct table_entry *entry);

/* Removes an entry, which must be in the table. Takes no longer if thousands have its text. */
void table_remove(struct table *table, struct table_entry *entry);

/* Return the first entry with `hash`, and the next entry behind `entry` with the same hash; or
 * NULL. Different texts may have the same hash: the caller must compare the texts. */
struct table_entry *table_first(const struct table *table, uint64_t hash);
struct table_entry *table_next(const struct table_entry *entry);

/* Returns the entry after `entry`, in no particular order; NULL if there is none. The first call
 * has NULL for `entry`. Only `entry` itself may be removed meanwhile, and after the call. */
struct table_entry *table_walk(const struct table *table, const struct table_entry *entry);

/* Frees the buckets. The entries belong to the caller. */
void table_free(struct table *table);

#endif
