/* tail.h - reads back the end of what a command has written to stderr, if that is a regular file.
 *
 * The command's descriptors stay as they are. A process that copied its output would hide a full
 * disk from the command, and take its stderr away from whatever outlives that process. */
#ifndef VLOCK_PROC_TAIL_H
#define VLOCK_PROC_TAIL_H

#include <stdint.h>

/* Returns the size of stderr; -1 if it is no regular file. Call it before the command starts. */
int64_t tail_mark(void);

/* Returns the last kilobytes of stderr, without NUL bytes, in a static buffer that the caller may
 * change. Sets *added to the part that stderr has gained since `mark`. Returns NULL if it cannot be
 * read by `deadline_ms`, as from a disk that hangs. Call it only once. */
char *tail_read(int64_t mark, int64_t deadline_ms, char **added);

#endif
