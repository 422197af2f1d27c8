/* line.h - turns a line of the client into a task or an error. It starts nothing, and prints
 * nothing. */
#ifndef VLOCK_SESSION_LINE_H
#define VLOCK_SESSION_LINE_H

#include "session/task.h"

struct parsed_line {
    const char *id;    /* points into the line; NULL if that has no valid ID */
    struct task *task; /* allocated; NULL if the line is empty or invalid */
};

/* Parses `line` in place, and overwrites line[length]. `tasks` has the IDs that are in use. Sets
 * *out also on failure. FAILED/64: the request is invalid. FAILED/71: out of memory. */
enum outcome line_parse(const struct session_settings *set, const struct table *tasks, char *line,
                        size_t length, struct parsed_line *out, struct error *why);

/* Sets the error for a line of more than LINE_MAX_BYTES, and returns FAILED. */
enum outcome line_too_long(struct error *why);

#endif
