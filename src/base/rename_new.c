/* rename_new.c - calls renameat2(2), for which not every libc has a function. */
#include "base/rename_new.h"

#include <errno.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { NOREPLACE = 1 }; /* RENAME_NOREPLACE of linux/fs.h */

/* Renames with link(2) and unlink(2), which never replace a file either. This works around gVisor:
 * in its root file system, renameat2() keeps failing with EEXIST if `to` was ever removed. */
static int rename_by_link(int directory, const char *from, const char *to) {
    if (linkat(directory, from, directory, to, 0) != 0) {
        errno = EEXIST;
        return -1;
    }
    unlinkat(directory, from, 0);
    return 0;
}

int rename_noreplace(int directory, const char *from, const char *to) {
    if (syscall(SYS_renameat2, directory, from, directory, to, NOREPLACE) == 0)
        return 0;
    if (errno == EEXIST)
        return rename_by_link(directory, from, to);
    if (errno == EPERM) { /* detect seccomp: only a filter returns EPERM for empty paths too */
        syscall(SYS_renameat2, directory, "", directory, "", NOREPLACE);
        errno = errno == EPERM ? ENOSYS : EPERM;
    }
    return -1;
}
