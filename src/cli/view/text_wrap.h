/* text_wrap.h - prints text for people, wrapped to the terminal's width if stdout is a terminal.
 *
 * In a pipe or a file, lines are never wrapped, because scripts read them. */
#ifndef VLOCK_CLI_VIEW_TEXT_WRAP_H
#define VLOCK_CLI_VIEW_TEXT_WRAP_H

#include <stdio.h>

#include "base/message.h"

struct text_wrap {
    FILE *to;
    unsigned columns; /* the terminal's width; 0: stdout is not a terminal */
};

/* Returns the settings for wrapping to the width of stdout. The text is written to `to`, a stream
 * whose content the caller sends to stdout. */
struct text_wrap text_wrap_for_stdout(FILE *to);

/* Prints `lead`, which must be ASCII, and then the formatted text with unprintable characters
 * escaped. On a terminal the text wraps between words, and continuation lines are indented by the
 * width of `lead`. A number stays with the words next to it, as in "pid 7" or a date and its time.
 * A word too long for the indented line, such as a URL, is shifted left, and is broken only if it
 * is about as wide as the terminal. */
void text_wrap_printf(const struct text_wrap *wrap, const char *lead, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Prints the lines of another program's `text`, with unprintable characters escaped. Each line on
 * the screen begins with a bar, so that none can pass for a line of vlock. */
void text_wrap_quote(const struct text_wrap *wrap, const char *text);

/* Enables word wrapping for `messages` if stderr is a terminal and they are not JSON. */
void text_wrap_enable_for_messages(struct messages *messages);

#endif
