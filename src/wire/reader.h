/* reader.h - hiredis' reader, with limits that a hostile server cannot exceed: on the size of a
 * reply, on the length of an array before it is allocated, and on the depth of arrays in arrays,
 * which hiredis frees by recursion. */
#ifndef VLOCK_WIRE_READER_H
#define VLOCK_WIRE_READER_H

#include <hiredis/hiredis.h>
#include <stdbool.h>
#include <stddef.h>

struct reader {
    redisReader *reader;
    redisReplyObjectFunctions functions; /* hiredis' callbacks, plus a limit on array nesting */
    void *(*make_array)(const redisReadTask *, size_t);
    size_t bytes;     /* how many bytes of the current reply have arrived */
    bool allow_large; /* the larger size limits for a cluster's slot map apply */
};

/* Initializes the reader. Returns false if out of memory. `reader` must not move before
 * reader_end(). */
bool reader_begin(struct reader *reader);

/* Raises the size limits for the next reply if `allow_large` is true, so that a cluster's slot map
 * fits. Otherwise restores the normal limits. */
void reader_allow_large(struct reader *reader, bool allow_large);

/* Adds `length` bytes from the server. Returns false if a reply is too long, or if out of
 * memory. */
bool reader_feed(struct reader *reader, const char *bytes, size_t length);

/* Sets *reply to the next complete reply, which the caller must free; or to NULL if there is none
 * yet. Returns false if the server does not speak a protocol that vlock knows. */
bool reader_next(struct reader *reader, redisReply **reply);

/* Frees the parser. Also works on a zeroed reader, without reader_begin(). */
void reader_end(struct reader *reader);

#endif
