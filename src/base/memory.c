/* memory.c - a stdio stream that writes into a growing buffer, built on fopencookie(3). */
#include "base/memory.h"

#include <stdlib.h>

#include "base/text.h"

static ssize_t append_bytes(void *cookie, const char *bytes, size_t length) {
    struct memory_text *memory = cookie;

    if (memory->length + length >= memory->capacity) {
        size_t capacity = memory->capacity + memory->capacity / 2 + length + 1;
        char *larger = realloc(memory->text, capacity);

        if (!larger) {
            memory->is_truncated = true;
            return 0;
        }
        memory->text = larger;
        memory->capacity = capacity;
    }
    text_copy(memory->text + memory->length, length + 1, bytes, length);
    memory->length += length;
    return (ssize_t)length;
}

FILE *memory_open(struct memory_text *memory) {
    *memory = (struct memory_text){.to = NULL};
    memory->to = fopencookie(memory, "w", (cookie_io_functions_t){.write = append_bytes});
    return memory->to;
}

bool memory_close(struct memory_text *memory) {
    if (!memory->to || ferror(memory->to) | fclose(memory->to))
        return false;
    append_bytes(memory, "", 0);
    return !memory->is_truncated;
}
