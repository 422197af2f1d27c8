/* first_heap_test.c - blocks keep their bytes in the array, beyond it, and on the way out of it. */
#include <stdlib.h>

#include "check.h"

#define VLOCK_FIRST_HEAP
#define __real_malloc  malloc
#define __real_calloc  calloc
#define __real_realloc realloc
#define __real_free    free
#include "base/first_heap.c"

enum { BLOCKS = 128 };

static bool is_filled(const unsigned char *block, size_t size, size_t byte) {
    while (size && block[size - 1] == byte)
        size--;
    return size == 0 && (uintptr_t)block % _Alignof(max_align_t) == 0;
}

int main(void) {
    unsigned char *blocks[BLOCKS], *grown;
    bool zero = true, kept = true;

    check(!take(SIZE_MAX) && !take(HEAP_BYTES) && !used, "what is too large takes no room");
    for (size_t i = 0; i < BLOCKS; i++) {
        blocks[i] = __wrap_calloc(i, 1);
        zero = zero && is_ours(blocks[i]) && is_filled(blocks[i], i, 0);
        memset(blocks[i], (int)i, i);
    }
    check(zero, "the first blocks are in the array, aligned, and zero");
    grown = __wrap_realloc(__wrap_malloc(400), 408);
    check(__wrap_realloc(grown, 416) == grown, "a block that grows in small steps moves seldom");
    for (size_t times = 2; times < 5; times++) {
        for (size_t i = 0; i < BLOCKS; i++) {
            blocks[i] = __wrap_realloc(blocks[i], times * i);
            kept = kept && is_filled(blocks[i], (times - 1) * i, i);
            memset(blocks[i], (int)i, times * i);
        }
    }
    check(kept, "a block that grows keeps its bytes");
    check(!is_ours(blocks[BLOCKS - 1]), "once the array is full, the C library serves");
    for (size_t i = 0; i < BLOCKS; i++)
        __wrap_free(blocks[i]); /* the sanitizers notice a block that goes to the wrong heap */
    return check_done();
}
