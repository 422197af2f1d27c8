/* table.h - an intrusive hash table that finds a struct by a string key.
 *
 * Embed a struct table_entry in each struct to be stored. Several entries may have the same key. */
#ifndef VLOCK_BASE_TABLE_H
#define VLOCK_BASE_TABLE_H

#include <stddef.h>
#include <stdint.h>

struct table_entry {
    void *owner;                     /* the struct that the entry is a member of, for the caller */
    uint64_t hash;                   /* text_hash() of the key */
    struct table_entry *next, *prev; /* the neighbours in the same bucket */
};

struct table {
    /* The array of buckets. NULL while the table is small and keeps all entries in the single
     * bucket `only`. */
    struct table_entry **buckets;
    struct table_entry *only;
    unsigned count, bucket_count; /* bucket_count is a power of two */
};

/* Adds an entry whose `hash` is set. Cannot fail: without memory for more buckets, the chains get
 * longer. */
void table_add(struct table *table, struct table_entry *entry);

/* Removes an entry, which must be in the table. Takes constant time, even if thousands of entries
 * share its key. */
void table_remove(struct table *table, struct table_entry *entry);

/* table_first() returns the first entry with `hash`, and table_next() the next entry with the same
 * hash, or NULL. Different keys may have the same hash, so the caller must compare the keys. */
struct table_entry *table_first(const struct table *table, uint64_t hash);
struct table_entry *table_next(const struct table_entry *entry);

/* Iterates over all entries in no particular order. Pass NULL to get the first entry, and an entry
 * to get the next one. Returns NULL at the end. During the iteration, an entry may be removed only
 * after the call that returned its successor. */
struct table_entry *table_walk(const struct table *table, const struct table_entry *entry);

/* Frees the buckets. The entries belong to the caller. */
void table_free(struct table *table);

#endif
