/* terminal.c - queries the terminal, and draws the live status line. */
#include "base/terminal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/output.h"

enum {
    DEFAULT_COLUMNS = 80,
    LIVE_BYTES = 1024,
    /* Time limit for a write, which blocks if the terminal was stopped with Ctrl-S. */
    WRITE_TIMEOUT_MS = 100
};

unsigned terminal_columns(int fd) {
    struct winsize size;

    return ioctl(fd, TIOCGWINSZ, &size) == 0 && size.ws_col ? size.ws_col : DEFAULT_COLUMNS;
}

/* Returns true if the terminal understands control sequences. */
static bool supports_escapes(int fd) {
    const char *term = getenv("TERM");

    return isatty(fd) && term && *term && strcmp(term, "dumb") != 0;
}

bool terminal_has_colours(int fd) {
    const char *refused = getenv("NO_COLOR"); /* no-color.org */

    return supports_escapes(fd) && !(refused && *refused);
}

bool terminal_in_background(void) {
    pid_t group = tcgetpgrp(STDERR_FILENO);

    return group > 0 && group != getpgrp();
}

/* Requires the foreground, because a background job would overwrite its shell's prompt. */
bool live_line_is_possible(const struct messages *messages) {
    return !messages->verbose && !messages->json && supports_escapes(STDERR_FILENO) &&
           tcgetpgrp(STDERR_FILENO) == getpgrp();
}

/* Writes the codes that move the cursor back to the beginning of the live line and clear the
 * terminal from there. If the terminal has become narrower, the line takes several rows. */
static size_t format_erase_sequence(const struct live_line *line, char *to, size_t size) {
    unsigned width = terminal_columns(STDERR_FILENO);
    unsigned rows = line->columns ? (line->columns - 1) / width : 0;

    if (rows)
        return (size_t)snprintf(to, size, "\r\033[%uA\033[J", rows);
    return (size_t)snprintf(to, size, "\r\033[K");
}

void live_line_erase(struct live_line *line) {
    char bytes[32];

    if (!line->shown)
        return;
    line->shown = false;
    if (tcgetpgrp(STDERR_FILENO) == getpgrp())
        output_stderr(bytes, format_erase_sequence(line, bytes, sizeof bytes), WRITE_TIMEOUT_MS);
}

bool live_line_fits(const struct messages *messages, const char *text) {
    unsigned room = terminal_columns(STDERR_FILENO);
    char bytes[LIVE_BYTES];

    return message_format_to_width(messages, bytes, sizeof bytes, text, room + 1) < room;
}

bool live_line_show(struct live_line *line, const struct messages *messages, const char *text) {
    char bytes[LIVE_BYTES];
    size_t length = line->shown ? format_erase_sequence(line, bytes, sizeof bytes) : 0;
    /* Leave the last column empty: some terminals wrap to the next row when it is written. */
    unsigned columns = message_format_to_width(messages, bytes + length, sizeof bytes - length,
                                               text, terminal_columns(STDERR_FILENO) - 1);

    if (!output_stderr(bytes, strlen(bytes), 0))
        return false;
    line->columns = columns;
    line->shown = true;
    return true;
}
