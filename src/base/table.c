/* table.c - a hash table with chains. */
#include "base/table.h"

#include <stdlib.h>

static struct table_entry **find_bucket(struct table *table, uint64_t hash) {
    return table->buckets ? &table->buckets[hash & (table->bucket_count - 1)] : &table->only;
}

static void prepend_to_bucket(struct table *table, struct table_entry *entry) {
    struct table_entry **to = find_bucket(table, entry->hash);

    entry->prev = NULL;
    entry->next = *to;
    if (entry->next)
        entry->next->prev = entry;
    *to = entry;
}

/* Doubles the number of buckets when there are as many entries. Up to 8 entries share one chain,
 * without any buckets. */
static void grow_if_full(struct table *table) {
    enum { FEW = 8 };
    struct table larger = {.bucket_count = table->bucket_count ? 2 * table->bucket_count : 2 * FEW};
    unsigned buckets = table->buckets ? table->bucket_count : 1;

    if (table->count < (table->bucket_count ? table->bucket_count : FEW))
        return;
    larger.buckets = calloc(larger.bucket_count, sizeof(struct table_entry *));
    if (!larger.buckets)
        return;
    for (unsigned i = 0; i < buckets; i++) {
        struct table_entry *entry = table->buckets ? table->buckets[i] : table->only;

        while (entry) {
            struct table_entry *next = entry->next;

            prepend_to_bucket(&larger, entry);
            entry = next;
        }
    }
    larger.count = table->count;
    free(table->buckets);
    *table = larger;
}

void table_add(struct table *table, struct table_entry *entry) {
    grow_if_full(table);
    prepend_to_bucket(table, entry);
    table->count++;
}

void table_remove(struct table *table, struct table_entry *entry) {
    if (entry->prev)
        entry->prev->next = entry->next;
    else
        *find_bucket(table, entry->hash) = entry->next;
    if (entry->next)
        entry->next->prev = entry->prev;
    table->count--;
}

static struct table_entry *find_in_chain_by_hash(struct table_entry *entry, uint64_t hash) {
    while (entry && entry->hash != hash)
        entry = entry->next;
    return entry;
}

struct table_entry *table_first(const struct table *table, uint64_t hash) {
    return find_in_chain_by_hash(table->buckets ? table->buckets[hash & (table->bucket_count - 1)]
                                                : table->only,
                                 hash);
}

struct table_entry *table_next(const struct table_entry *entry) {
    return find_in_chain_by_hash(entry->next, entry->hash);
}

struct table_entry *table_walk(const struct table *table, const struct table_entry *entry) {
    uint64_t at = entry && table->buckets ? (entry->hash & (table->bucket_count - 1)) + 1 : 0;

    if (entry && entry->next)
        return entry->next;
    if (!table->buckets)
        return entry ? NULL : table->only;
    while (at < table->bucket_count && !table->buckets[at])
        at++;
    return at < table->bucket_count ? table->buckets[at] : NULL;
}

void table_free(struct table *table) {
    free(table->buckets);
    *table = (struct table){0};
}
