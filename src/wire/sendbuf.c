/* sendbuf.c - encodes commands in RESP and buffers them for sending. */
#include "wire/sendbuf.h"

#include <stdlib.h>
#include <string.h>

#include "base/text.h"

enum {
    HEAD_BYTES = TEXT_DECIMAL_BYTES + 2, /* "$" or "*", a number, CR LF */
    INITIAL_CAPACITY = 2048,
    MAX_KEPT_CAPACITY = 1 << 18 /* a larger buffer is freed once it is empty */
};

/* Moves the unsent bytes to the front of the buffer, and wipes the space after them. Does so only
 * once at least half of the content was sent, so that it never moves more bytes than were sent. */
static void discard_sent_bytes(struct sendbuf *sendbuf) {
    size_t left = sendbuf->length - sendbuf->at;

    if (sendbuf->at < left || !sendbuf->at)
        return;
    memmove(sendbuf->bytes, sendbuf->bytes + sendbuf->at, left);
    explicit_bzero(sendbuf->bytes + left, sendbuf->length - left);
    sendbuf->at = 0;
    sendbuf->length = left;
}

/* Makes room for `more` bytes. Wipes the old buffer if it allocates a larger one. */
static bool reserve_space(struct sendbuf *sendbuf, size_t more) {
    size_t room = sendbuf->room ? sendbuf->room : INITIAL_CAPACITY;
    char *larger;

    if (sendbuf->room - sendbuf->length < more)
        discard_sent_bytes(sendbuf);
    if (sendbuf->room - sendbuf->length >= more)
        return true;
    while (room - sendbuf->length < more)
        room *= 2;
    larger = malloc(room);
    if (!larger)
        return false;
    if (sendbuf->bytes) {
        memcpy(larger, sendbuf->bytes, sendbuf->length);
        explicit_bzero(sendbuf->bytes, sendbuf->length);
        free(sendbuf->bytes);
    }
    sendbuf->bytes = larger;
    sendbuf->room = room;
    return true;
}

static void add_bytes(struct sendbuf *sendbuf, const char *bytes, size_t length) {
    memcpy(sendbuf->bytes + sendbuf->length, bytes, length);
    sendbuf->length += length;
}

static void add_resp_header(struct sendbuf *sendbuf, char kind, size_t number) {
    char digits[TEXT_DECIMAL_BYTES];
    size_t count = text_format_decimal(digits, number);

    add_bytes(sendbuf, &kind, 1);
    add_bytes(sendbuf, digits, count);
    add_bytes(sendbuf, "\r\n", 2);
}

bool sendbuf_add(struct sendbuf *sendbuf, unsigned argc, const char **argv, const size_t *lengths) {
    size_t more = HEAD_BYTES;

    for (unsigned i = 0; i < argc; i++)
        more += HEAD_BYTES + lengths[i] + 2;
    if (!reserve_space(sendbuf, more))
        return false;
    add_resp_header(sendbuf, '*', argc);
    for (unsigned i = 0; i < argc; i++) {
        add_resp_header(sendbuf, '$', lengths[i]);
        add_bytes(sendbuf, argv[i], lengths[i]);
        add_bytes(sendbuf, "\r\n", 2);
    }
    return true;
}

bool sendbuf_is_empty(const struct sendbuf *sendbuf) {
    return sendbuf->at == sendbuf->length;
}

void sendbuf_mark_sent(struct sendbuf *sendbuf, size_t count) {
    sendbuf->at += count;
    if (sendbuf->at < sendbuf->length)
        return;
    if (sendbuf->room > MAX_KEPT_CAPACITY)
        sendbuf_free(sendbuf);
    else
        sendbuf_clear(sendbuf);
}

void sendbuf_clear(struct sendbuf *sendbuf) {
    if (sendbuf->bytes)
        explicit_bzero(sendbuf->bytes, sendbuf->length);
    sendbuf->at = sendbuf->length = 0;
}

void sendbuf_free(struct sendbuf *sendbuf) {
    sendbuf_clear(sendbuf);
    free(sendbuf->bytes);
    *sendbuf = (struct sendbuf){0};
}
