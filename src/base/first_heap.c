/* first_heap.c - serves the first allocations of the static vlock from one array.
 *
 * In a young process, musl's allocator maps and unmaps a page for each reply of the server. Without
 * that, a run over TCP takes 7 % less time, and 12 % less with --log. Such a run needs no more than
 * this array. Nothing in the array is used twice; once it is full, musl does the work.
 *
 * The linker sends all calls here (--wrap, see cmake/musl.cmake), so there is no header. */
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#ifdef VLOCK_FIRST_HEAP

void *__real_malloc(size_t size);
void *__real_calloc(size_t count, size_t size);
void *__real_realloc(void *block, size_t size);
void __real_free(void *block);
void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__wrap_realloc(void *block, size_t size);
void __wrap_free(void *block);

enum { HEAP_BYTES = 24576 };

/* A block is one cell with its size, and then the cells for its bytes. */
static struct cell { _Alignas(max_align_t) size_t size; } heap[HEAP_BYTES / sizeof(struct cell)];
static _Atomic size_t used; /* cells. A thread looks up host names: see wire/lookup.c */

/* Returns `size` bytes that are zero; NULL if they do not fit. Then they never will: musl's
 * calloc() calls malloc(), and must get a block of musl's own. */
static void *take(size_t size) {
    size_t cells = 2 + size / sizeof *heap, at = used;

    do {
        if (cells > sizeof heap / sizeof *heap - at)
            return NULL;
    } while (!atomic_compare_exchange_weak(&used, &at, at + cells));
    heap[at].size = size;
    return &heap[at + 1];
}

static bool is_ours(const void *block) {
    return (uintptr_t)block - (uintptr_t)heap < sizeof heap;
}

void *__wrap_malloc(size_t size) {
    void *block = take(size);

    return block ? block : __real_malloc(size);
}

void *__wrap_calloc(size_t count, size_t size) {
    void *block = size && count > SIZE_MAX / size ? NULL : take(count * size);

    return block ? block : __real_calloc(count, size);
}

void *__wrap_realloc(void *block, size_t size) {
    size_t old_size;
    void *moved;

    if (!is_ours(block))
        return block ? __real_realloc(block, size) : __wrap_malloc(size);
    old_size = ((struct cell *)block)[-1].size;
    if (size <= old_size)
        return block;
    /* Leave room to grow: each setenv() adds one entry to the environment. */
    moved = __wrap_malloc(size > old_size + old_size / 4 ? size : old_size + old_size / 4);
    return moved ? memcpy(moved, block, old_size) : NULL;
}

void __wrap_free(void *block) {
    if (!is_ours(block))
        __real_free(block);
}

#endif
