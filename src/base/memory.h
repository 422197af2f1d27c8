/* memory.h - a stream that collects a text in memory: all of it, or an error.
 *
 * Use it in place of open_memstream(3). If that cannot grow, glibc drops bytes and reports nothing.
 */
#ifndef VLOCK_BASE_MEMORY_H
#define VLOCK_BASE_MEMORY_H

#include <stdbool.h>
#include <stdio.h>

struct memory_text {
    FILE *to;   /* NULL if there is no memory: memory_close() tells */
    char *text; /* after memory_close(), with a NUL at its end. The caller frees it in any case */
    size_t length;
    size_t capacity; /* private, as is the rest */
    bool is_truncated;
};

/* Returns memory->to. *memory must not move until it is closed. */
FILE *memory_open(struct memory_text *memory);

/* Returns false if the text is not complete, or if the stream has an error. */
bool memory_close(struct memory_text *memory);

#endif
