/* env.c - passes over most entries of the environment by their first letter. */
#include "base/env.h"

#include <stddef.h>
#include <unistd.h>

const char *env_get(const char *name) {
    for (char **entry = environ; entry && *entry; entry++) {
        size_t same = 1;

        if (**entry != *name)
            continue;
        while (name[same] && name[same] == (*entry)[same])
            same++;
        if (!name[same] && (*entry)[same] == '=')
            return *entry + same + 1;
    }
    return NULL;
}
