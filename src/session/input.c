/* input.c - the buffer for the client's input. */
#include "session/input.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

/* An unterminated last line is not executed, because its writer may have died in the middle of a
 * NAME. */
static void on_eof(struct input *in, const struct messages *messages) {
    size_t length = in->length;

    in->ended = true;
    while (length && in->bytes[length - 1] == ' ')
        length--;
    if (length && in->bytes[length - 1] != '\n')
        message_warning(messages,
                        "the last request was not carried out: end each one with a line feed%s",
                        in->bytes[length - 1] == '\r' ? ", not with a carriage return" : "");
}

void input_read(struct input *in, int fd, const struct messages *messages) {
    size_t room = sizeof in->bytes - in->length;
    ssize_t got;

    memmove(in->bytes, in->bytes + in->at, in->length);
    in->at = 0;
    got = room ? read(fd, in->bytes + in->length, room) : 0;
    if (got > 0)
        in->length += (size_t)got;
    else if (room && !(got < 0 && (errno == EAGAIN || errno == EINTR)))
        on_eof(in, messages);
}

void input_abort(struct input *in) {
    in->ended = true;
    in->length = 0;
}

bool input_has_line(const struct input *in) {
    return memchr(in->bytes + in->at, '\n', in->length) != NULL;
}

char *input_take_line(struct input *in, size_t *length) {
    char *line = in->bytes + in->at;
    bool is_skipped = in->skipping_line;

    *length = (size_t)((char *)memchr(line, '\n', in->length) - line);
    in->at += *length + 1;
    in->length -= *length + 1;
    in->skipping_line = false;
    return is_skipped ? NULL : line;
}

bool input_skip_overlong_line(struct input *in) {
    bool is_new = !in->skipping_line;

    if (in->length <= LINE_MAX_BYTES + 1 || input_has_line(in))
        return false;
    in->skipping_line = true;
    in->length = 0;
    return is_new;
}
