/* tail.h - reads back the end of what a command has written to stderr, if that is a regular file.
 *
 * The command's descriptors stay as they are. A process that copied its output would hide a full
 * disk from the command, and break a job that reads its own log. Only a pipe or socket needs such a
 * process: see copier/copier.h. */
#ifndef VLOCK_PROC_TAIL_H
#define VLOCK_PROC_TAIL_H

#include <stdint.h>

/* Far more than is kept, so that the caller finds the beginning of a secret that it must mask. */
enum { TAIL_BYTES = 32768 };

/* Returns the size of stderr; -1 if it is no regular file. Call it before the command starts. */
int64_t tail_mark(void);

/* Begins to read the last kilobytes of stderr. Returns a descriptor that becomes readable when that
 * is done, which may be never if the disk hangs; or -1. Call it only once. */
int tail_begin_reading(void);

/* Once that descriptor is readable: returns the text, without NUL bytes, in a static buffer that
 * the caller may change. Sets *added to the part that stderr has gained since `mark`. Returns NULL
 * if the file could not be read. */
char *tail_text(int64_t mark, char **added);

#endif
