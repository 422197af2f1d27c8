/* terminal.h - the terminal's width and capabilities, and the live line.
 *
 * The live line is a status line on stderr, like a progress bar. It is redrawn in place, and erased
 * before anything else is written. */
#ifndef VLOCK_BASE_TERMINAL_H
#define VLOCK_BASE_TERMINAL_H

#include <stdbool.h>

#include "base/message.h"

struct live_line {
    bool shown;
    unsigned columns; /* the width of the line on the screen */
};

/* Returns the width of the terminal `fd`, or 80 if `fd` is not a terminal or its width is
 * unknown. */
unsigned terminal_columns(int fd);

/* Returns true if the output on the terminal `fd` may have colours. */
bool terminal_has_colours(int fd);

/* Returns true if stderr is a terminal and another process group is in its foreground. */
bool terminal_in_background(void);

/* Returns true if a live line can be drawn: stderr is a terminal with escape sequences, vlock is in
 * its foreground, and neither -v nor --json is set. */
bool live_line_is_possible(const struct messages *messages);

/* Writes `text` as a message in the live line, cut to the width of the terminal. Returns false
 * if the terminal does not accept the write without blocking. */
bool live_line_show(struct live_line *line, const struct messages *messages, const char *text);

/* Returns true if live_line_show() would show all of `text`. */
bool live_line_fits(const struct messages *messages, const char *text);

/* Erases the line, if there is one. */
void live_line_erase(struct live_line *line);

#endif
