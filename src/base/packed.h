/* packed.h - a compact copy of a struct that omits the unused bytes of its char arrays. It saves
 * memory for a caller that keeps thousands of such structs. The copy has an opaque type, so that it
 * cannot be used as the struct by mistake. */
#ifndef VLOCK_BASE_PACKED_H
#define VLOCK_BASE_PACKED_H

#include <stddef.h>

struct packed;

/* The layout of a struct: its size, and where its char arrays are. */
struct shape {
    size_t bytes;
    struct {
        size_t at, room; /* the array's offset and size; a size of 0 ends the list */
    } strings[8];        /* the char arrays to compact, by ascending offset */
};

#define SHAPE_STRING(type, member) \
    { offsetof(type, member), sizeof((type *)NULL)->member }

/* Returns a packed copy of the struct `whole`, which the caller frees. NULL if out of memory. */
struct packed *packed_new(const struct shape *shape, const void *whole);

/* Restores the struct from `packed` into `whole`, and returns `whole`. */
void *packed_unpack(const struct shape *shape, const struct packed *packed, void *whole);

#endif
