/* procfile.c - finds the fields of /proc/PID/stat. */
#include "base/procfile.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

const char *procfile_stat_field(const char *text, enum stat_field field) {
    const char *at = strrchr(text, ')');

    for (int number = STAT_STATE; at && number <= (int)field; number++)
        at = strchr(at + 1, ' ');
    return at ? at + 1 : NULL;
}

/* Reads /proc/PID/stat once, and returns true if it shows that all threads have exited. The state
 * field describes only the main thread, which may exit before the others, and which counts as a
 * thread until it is reaped. After the process is reaped, Linux fails the read with ESRCH, and
 * gVisor shows state X. */
static bool stat_shows_exit(int stat) {
    char text[1024] = "", state;
    long threads;

    if (pread(stat, text, sizeof text - 1, 0) < 0)
        return errno == ESRCH;
    if (!procfile_stat_field(text, STAT_THREADS))
        return false;
    state = *procfile_stat_field(text, STAT_STATE);
    threads = strtol(procfile_stat_field(text, STAT_THREADS), NULL, 10);
    return (state == 'Z' && threads == 1) || (state == 'X' && threads == 0);
}

/* Reads /proc/PID/stat twice. While another thread calls execve(), a single read may see the old
 * main thread as a zombie although the process lives on. */
bool procfile_has_ended(int stat) {
    for (int reads = 0; reads < 2; reads++)
        if (!stat_shows_exit(stat))
            return false;
    return true;
}
