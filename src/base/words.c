/* words.c - reads and searches lists of strings. */
#include "base/words.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { FIRST_BYTES = 8192 };

/* Splits `bytes` at each NUL into a NULL-terminated array, in one allocation. The last string may
 * lack its NUL. */
static char **split_at_nuls(const char *bytes, size_t length) {
    size_t count = 0;
    char **words, *copy;

    for (size_t at = 0; at < length; at += strnlen(bytes + at, length - at) + 1)
        count++;
    words = calloc(1, (count + 1) * sizeof *words + length + 1);
    if (!words)
        return NULL;
    copy = memcpy(words + count + 1, bytes, length);
    for (size_t i = 0; i < count; i++, copy += strlen(copy) + 1)
        words[i] = copy;
    return words;
}

char **words_read_nul_separated(int fd) {
    size_t length = 0, room = 0;
    char *bytes = NULL, **words;
    ssize_t got = -1;

    if (fd < 0)
        return NULL;
    for (;; length += (size_t)got) {
        if (length == room) {
            char *more = realloc(bytes, room = 2 * room + FIRST_BYTES);

            if (!more)
                break;
            bytes = more;
        }
        got = read(fd, bytes + length, room - length);
        if (got <= 0)
            break;
    }
    words = got == 0 ? split_at_nuls(bytes, length) : NULL;
    free(bytes);
    close(fd);
    return words;
}

const char *words_getenv(char *const *words, const char *name) {
    size_t length = strcspn(name, "=");

    for (; *words; words++)
        if (strncmp(*words, name, length) == 0 && (*words)[length] == '=')
            return *words + length + 1;
    return NULL;
}

unsigned words_count(char *const *words) {
    unsigned count = 0;

    while (words[count])
        count++;
    return count;
}
