/* procfile.c - finds the fields of /proc/PID/stat. */
#include "base/procfile.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

const char *procfile_stat(const char *text, enum stat_field field) {
    const char *at = strrchr(text, ')');

    for (int number = STAT_STATE; at && number <= (int)field; number++)
        at = strchr(at + 1, ' ');
    return at ? at + 1 : NULL;
}

/* The state is that of the main thread, which may end before the others. It counts among the
 * threads until it is reaped. From then on Linux fails the read, and gVisor shows the state X. */
static bool stat_shows_exit(int stat) {
    char text[1024] = "", state;
    long threads;

    if (pread(stat, text, sizeof text - 1, 0) < 0)
        return errno == ESRCH;
    if (!procfile_stat(text, STAT_THREADS))
        return false;
    state = *procfile_stat(text, STAT_STATE);
    threads = strtol(procfile_stat(text, STAT_THREADS), NULL, 10);
    return (state == 'Z' && threads == 1) || (state == 'X' && threads == 0);
}

/* If another thread executes a program, a single look may catch the main thread that it replaces.
 */
bool procfile_has_ended(int stat) {
    for (int reads = 0; reads < 2; reads++)
        if (!stat_shows_exit(stat))
            return false;
    return true;
}
