/* message.h - prints messages for the user on stderr, one line each.
 *
 *     vlock: NAME: what happened: what to do
 *
 * text_printable() makes each line safe to show: nothing in it can control the terminal or be
 * invisible.
 *
 * If nobody reads stderr (a full pipe, a terminal stopped with Ctrl-S), vlock waits only briefly
 * and then drops the line. While a command depends on its lease, nothing may delay the process
 * that renews the lease, not even a log file on a disk that hangs. The callback `forward` then
 * passes the lines to another process, which writes them. */
#ifndef VLOCK_BASE_MESSAGE_H
#define VLOCK_BASE_MESSAGE_H

#include <stdbool.h>
#include <stddef.h>

#include "base/outcome.h"

/* Passes a line of `length` bytes to the process that writes to stderr, without blocking. `arg` is
 * messages->forward_arg. If the buffer is nearly full, lines that are not `needed` are dropped
 * first. Returns false if that process is gone: the caller then writes the line itself, unless the
 * write would block. */
typedef bool message_forward_fn(const void *arg, const char *bytes, size_t length, bool needed);

struct messages {
    const char *name;            /* the lock's name to print in each line, or NULL */
    bool quiet;                  /* -q: errors and warnings only */
    int verbose;                 /* 1 (-v): print events; 2 (-vv): also the server traffic */
    bool json;                   /* --json: each line is a JSON object, see vlock-output(7) */
    message_forward_fn *forward; /* passes lines to a writer process; NULL: write directly */
    const void *forward_arg;
};

/* Prints an error, even with -q. */
void message_error(const struct messages *messages, const struct error *why);

/* Like message_error(), but for --json reports `status` as the exit status instead of why->status,
 * and appends the JSON `members`, such as ",\"fence\":7". */
void message_error_with_json(const struct messages *messages, const struct error *why, int status,
                             const char *members);

/* Prints something that the user should know but that is no error. Silent with -q. */
void message_note(const struct messages *messages, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Prints the progress of a wait. Like message_note(), but its level in --json is "progress". */
void message_progress(const struct messages *messages, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Prints a warning, even with -q. */
void message_warning(const struct messages *messages, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Prints a question without a newline, so that the user answers on the same line. */
void message_question(const struct messages *messages, const char *text);

/* Prints what vlock is doing, for a user who wants to follow it (-v). */
void message_event(const struct messages *messages, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Callbacks for struct connect_options. message_store_event() prints `text` with -v, and
 * message_protocol_trace() prints a line of the protocol trace with -vv. `messages` is a struct
 * messages. */
void message_store_event(void *messages, const char *text);
void message_protocol_trace(void *messages, const char *text);

/* Formats `text` as a message, with the "vlock: NAME: " prefix, into `line` (`size` bytes).
 * Truncates it to `columns` terminal columns, and returns the number of columns that it
 * occupies. */
unsigned message_format_to_width(const struct messages *messages, char *line, size_t size,
                                 const char *text, unsigned columns);

#endif
