/* localfs.h - whether a file system is local to this machine.
 *
 * Only on a local file system does flock(2) exclude every other process. On a network file
 * system the flock may be known to this machine alone, while another machine opens the same
 * file. */
#ifndef VLOCK_BASE_LOCALFS_H
#define VLOCK_BASE_LOCALFS_H

#include <stdbool.h>
#include <stdint.h>

/* Returns true if the file system of `fd` keeps its files and their flocks in this kernel; false if
 * it does not, or if that is not known. *type becomes its type as statfs(2) gives it, or 0 with
 * errno if fstatfs() failed. */
bool localfs_is_local(int fd, uint32_t *type);

/* Returns true if the statfs(2) type is that of tmpfs or ramfs. */
bool localfs_is_in_memory(uint32_t type);

#endif
