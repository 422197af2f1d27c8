/* rename_new.h - a rename(2) that never replaces a file. */
#ifndef VLOCK_BASE_RENAME_NEW_H
#define VLOCK_BASE_RENAME_NEW_H

/* Renames `from` to `to`, both in the open directory `directory`. Returns 0, or -1 with errno:
 * EEXIST if `to` exists, EINVAL or ENOSYS if the file system, the kernel or the sandbox has no such
 * rename. */
int rename_noreplace(int directory, const char *from, const char *to);

#endif
