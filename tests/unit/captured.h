/* captured.h - collects the lines that a module would print on stderr. Set `forward` in its struct
 * messages to capture(), and empty `captured` before each case. */
#ifndef VLOCK_TESTS_CAPTURED_H
#define VLOCK_TESTS_CAPTURED_H

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

static char captured[4096];

static inline bool capture(const void *arg, const char *bytes, size_t length, bool needed) {
    size_t used = strlen(captured);

    (void)arg;
    (void)needed;
    snprintf(captured + used, sizeof captured - used, "%.*s", (int)length, bytes);
    return true;
}

#endif
