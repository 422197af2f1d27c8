/* procfile.c - finds the fields of /proc/PID/stat. */
#include "base/procfile.h"

#include <stddef.h>
#include <string.h>

const char *procfile_stat(const char *text, enum stat_field field) {
    const char *at = strrchr(text, ')');

    for (int number = STAT_STATE; at && number <= (int)field; number++)
        at = strchr(at + 1, ' ');
    return at ? at + 1 : NULL;
}
