/* reader.c - wraps the reply parser of hiredis, and limits the size and depth of replies. */
#include "wire/reader.h"

#include <stdlib.h>

enum {
    MAX_REPLY_BYTES = 5 << 18, /* of one reply: room for 1000 holders and 1000 waiters */
    MAX_ELEMENTS = 1024,
    MAX_DEPTH = 8,
    LARGE_FACTOR = 16 /* for a cluster's slot map, which may have 16,384 ranges */
};

static void *make_array_with_depth_limit(const redisReadTask *task, size_t elements) {
    const struct reader *reader = task->privdata;
    unsigned depth = 0;

    for (const redisReadTask *up = task; up; up = up->parent)
        depth++;
    return depth > MAX_DEPTH ? NULL : reader->make_array(task, elements);
}

bool reader_begin(struct reader *reader) {
    *reader = (struct reader){.reader = redisReaderCreate()};
    if (!reader->reader)
        return false;
    reader->functions = *reader->reader->fn;
    reader->make_array = reader->functions.createArray;
    reader->functions.createArray = make_array_with_depth_limit;
    reader->reader->fn = &reader->functions;
    reader->reader->privdata = reader;
    reader->reader->maxelements = MAX_ELEMENTS;
    return true;
}

void reader_allow_large(struct reader *reader, bool allow_large) {
    reader->allow_large = allow_large;
    reader->reader->maxelements = allow_large ? LARGE_FACTOR * MAX_ELEMENTS : MAX_ELEMENTS;
}

bool reader_feed(struct reader *reader, const char *bytes, size_t length) {
    reader->bytes += length;
    return reader->bytes <=
               (size_t)(reader->allow_large ? LARGE_FACTOR * MAX_REPLY_BYTES : MAX_REPLY_BYTES) &&
           redisReaderFeed(reader->reader, bytes, length) == REDIS_OK;
}

bool reader_next(struct reader *reader, redisReply **reply) {
    void *got = NULL;

    if (redisReaderGetReply(reader->reader, &got) != REDIS_OK)
        return false;
    if (got)
        reader->bytes = 0;
    *reply = got;
    return true;
}

void reader_end(struct reader *reader) {
    if (reader->reader)
        redisReaderFree(reader->reader);
    *reader = (struct reader){0};
}
