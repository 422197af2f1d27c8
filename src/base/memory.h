/* memory.h - a stdio stream that collects text in memory, and reports an error if any of it is
 * lost.
 *
 * Use it instead of open_memstream(3), where glibc silently drops bytes if the buffer cannot
 * grow. */
#ifndef VLOCK_BASE_MEMORY_H
#define VLOCK_BASE_MEMORY_H

#include <stdbool.h>
#include <stdio.h>

struct memory_text {
    FILE *to;   /* NULL if out of memory; memory_close() then returns false */
    char *text; /* NUL-terminated after memory_close(); the caller always frees it */
    size_t length;
    size_t capacity; /* private: the allocated size of `text` */
    bool is_truncated;
};

/* Opens the stream and returns it (memory->to). *memory must not move until memory_close(). */
FILE *memory_open(struct memory_text *memory);

/* Closes the stream. Returns false if the text is incomplete, or if the stream had an error. */
bool memory_close(struct memory_text *memory);

#endif
