/* input.h - splits the client's input into lines. It holds at most INPUT_BYTES, and returns only
 * complete lines. */
#ifndef VLOCK_SESSION_INPUT_H
#define VLOCK_SESSION_INPUT_H

#include <stdbool.h>
#include <stddef.h>

#include "base/message.h"

enum { LINE_MAX_BYTES = 4096, INPUT_BYTES = 16384 };

struct input {
    char bytes[INPUT_BYTES];
    size_t at, length; /* the unprocessed part of `bytes`; its last line may be incomplete */
    bool ended;
    bool skipping_line; /* discard input until the end of an overlong line */
};

/* Reads what `fd` has. At its end, sets `ended` and warns about an unterminated last line. */
void input_read(struct input *in, int fd, const struct messages *messages);

/* Discards the unprocessed input, and sets `ended`. */
void input_abort(struct input *in);

bool input_has_line(const struct input *in);

/* Removes the next line, which must be complete. Returns it, with its line feed at *length, or NULL
 * if it is the rest of a line that is being skipped. It is valid until the next input_read(). */
char *input_take_line(struct input *in, size_t *length);

/* Discards a line that is too long although its end has not arrived yet. Returns true once for each
 * such line. */
bool input_skip_overlong_line(struct input *in);

#endif
