/* packed.c - copies a struct, and of each of its strings only the bytes up to the NUL. */
#include "base/packed.h"

#include <stdlib.h>
#include <string.h>

struct packed *packed_new(const struct shape *shape, const void *whole) {
    const char *from = whole;
    size_t bytes = shape->bytes, done = 0;
    char *copy, *to;

    for (unsigned i = 0; shape->strings[i].room; i++)
        bytes -= shape->strings[i].room - strlen(from + shape->strings[i].at) - 1;
    to = copy = malloc(bytes);
    if (!copy)
        return NULL;
    for (unsigned i = 0; shape->strings[i].room; i++) {
        size_t at = shape->strings[i].at;

        to = mempcpy(to, from + done, at - done + strlen(from + at) + 1);
        done = at + shape->strings[i].room;
    }
    memcpy(to, from + done, shape->bytes - done);
    return (struct packed *)copy;
}

void *packed_unpack(const struct shape *shape, const struct packed *packed, void *whole) {
    const char *from = (const char *)packed;
    size_t done = 0;

    for (unsigned i = 0; shape->strings[i].room; i++) {
        size_t before = shape->strings[i].at - done, bytes = before + strlen(from + before) + 1;

        memcpy((char *)whole + done, from, bytes);
        from += bytes;
        done = shape->strings[i].at + shape->strings[i].room;
    }
    memcpy((char *)whole + done, from, shape->bytes - done);
    return whole;
}
