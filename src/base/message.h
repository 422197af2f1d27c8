/* message.h - what vlock tells the user: on stderr, a line for each message.
 *
 *     vlock: NAME: what happened: what to do
 *
 * text_printable() makes each line safe to show: nothing in it can control the terminal or hide on
 * it.
 *
 * If nobody reads stderr (a full pipe, a terminal stopped with Ctrl-S), vlock waits only briefly
 * and then drops the line. While a command depends on its lease, nothing may delay the process that
 * renews the lease, not even a log file on a disk that hangs. `carry` then hands the lines to
 * another process, which writes them. */
#ifndef VLOCK_BASE_MESSAGE_H
#define VLOCK_BASE_MESSAGE_H

#include <stdbool.h>
#include <stddef.h>

#include "base/outcome.h"

/* Hands a line of `length` bytes to the process that writes the lines, without waiting. `by` is the
 * field of struct messages. If room is short, lines that are not `needed` are dropped first.
 * Returns false if there is no such process any more: the caller then writes the line itself, if
 * that is possible at once. */
typedef bool message_carry(const void *by, const char *bytes, size_t length, bool needed);

struct messages {
    const char *name;     /* NAME of the lock; NULL while there is none */
    bool quiet;           /* -q: errors and warnings only */
    int verbose;          /* 1: -v, events too; 2: -vv, the traffic with the server too */
    bool json;            /* --json: each line is a JSON object, see vlock-output(7) */
    message_carry *carry; /* has another process write the lines; NULL: write them here */
    const void *by;
};

/* Prints an error, always. */
void message_error(const struct messages *messages, const struct error *why);

/* Does the same if vlock exits with another `status` than that of `why`, and with further members
 * for --json, as in ",\"fence\":7". */
void message_error_with(const struct messages *messages, const struct error *why, int status,
                        const char *members);

/* Prints something that the user should know but that is no error. Silent with -q. */
void message_note(const struct messages *messages, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Does the same for the progress of a wait: --json tells the two apart. */
void message_progress(const struct messages *messages, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Prints a warning, even with -q. */
void message_warning(const struct messages *messages, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Prints a question. The cursor stays behind it for the answer. */
void message_question(const struct messages *messages, const char *text);

/* Prints what vlock is doing, for a user who wants to follow it (-v). */
void message_event(const struct messages *messages, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* The callbacks of struct connect_options: message_event() with a finished text (-v), and a line
 * about the traffic with the server (-vv). `messages` is a struct messages. */
void message_store_event(void *messages, const char *text);
void message_wire(void *messages, const char *text);

/* Writes the line that `text` would become, prefix included, into `line` (`size` bytes), cut to
 * `columns` columns of a terminal. Returns the number of columns that it takes. */
unsigned message_format_to_width(const struct messages *messages, char *line, size_t size,
                                 const char *text, unsigned columns);

#endif
