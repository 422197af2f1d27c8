/* packed.h - a copy of a struct without the unused room of its strings, for a caller that keeps
 * thousands. It has a type of its own, so that nobody takes it for the struct. */
#ifndef VLOCK_BASE_PACKED_H
#define VLOCK_BASE_PACKED_H

#include <stddef.h>

struct packed;

/* What a struct looks like. */
struct shape {
    size_t bytes;
    struct {
        size_t at, room; /* room 0: there are no more */
    } strings[8];        /* the arrays of char that are worth shortening, in their order */
};

#define SHAPE_STRING(type, member) \
    { offsetof(type, member), sizeof((type *)NULL)->member }

/* Returns a copy of `whole`, which the caller frees; NULL without memory. */
struct packed *packed_new(const struct shape *shape, const void *whole);

/* Writes the struct that was copied to `whole`, and returns `whole`. */
void *packed_open(const struct shape *shape, const struct packed *packed, void *whole);

#endif
