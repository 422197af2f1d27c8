/* message.c - composes the lines for stderr, makes them safe to show, and writes them. */
#include "base/message.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/json.h"
#include "base/limits.h"
#include "base/output.h"
#include "base/text.h"

enum {
    WRITE_TIMEOUT_MS = 1000,
    /* PIPE_BUF, so that a line is written to a pipe atomically. Any lock name fits into half. */
    LINE_BYTES = 4096
};

struct line {
    const char *level; /* only --json uses `level`, `why`, `members` and `status` */
    const char *text;
    const struct error *why;
    const char *members;
    int status;
    char end;       /* the line's last byte; 0 means a newline */
    bool droppable; /* may be dropped if the forwarding buffer is nearly full */
};

/* Appends `text` to the line, in a form that is safe to show. */
static size_t append_printable(char line[LINE_BYTES], size_t used, const char *text) {
    return used + text_printable(line + used, LINE_BYTES - used, text);
}

static size_t format_text_line(const struct messages *messages, char whole[LINE_BYTES],
                               const char *text) {
    size_t length = append_printable(whole, 0, "vlock: ");

    if (messages->name) {
        length = append_printable(whole, length, messages->name);
        length = append_printable(whole, length, ": ");
    }
    return append_printable(whole, length, text);
}

/* Formats the line as JSON: {"level":"error","name":"deploy","status":75,"error":"busy",
 * "message":"held by ..."}. If the line would be too long, omits line->members or truncates the
 * text. */
static size_t format_json_line(const struct messages *messages, char whole[LINE_BYTES],
                               const struct line *line) {
    enum { MIN_TEXT_BYTES = 256 };
    const char *members = line->members ? line->members : "";
    char name[6 * NAME_MAX_BYTES + JSON_MIN_BYTES], status[64] = "";
    size_t room, length;

    json_string_to_buffer(name, sizeof name, messages->name);
    if (line->why)
        snprintf(status, sizeof status, ",\"status\":%d,\"error\":\"%s\"", line->status,
                 exit_status_name(line->why->status));
    length =
        (size_t)snprintf(whole, LINE_BYTES,
                         "{\"level\":\"%s\",\"name\":%s%s,\"message\":", line->level, name, status);
    if (length + MIN_TEXT_BYTES + strlen(members) + sizeof "}" > LINE_BYTES)
        members = "";
    room = LINE_BYTES - length - strlen(members) - sizeof "}";
    length += json_string_to_buffer(whole + length, room, line->text);
    return (size_t)(stpcpy(stpcpy(whole + length, members), "}") - whole);
}

/* Formats a line and prints it with a single write, so that the lines of several vlock processes do
 * not interleave. A failed write is ignored: there is nowhere to report it. */
static void print_line(const struct messages *messages, const struct line *line) {
    char whole[LINE_BYTES];
    size_t length = messages->json ? format_json_line(messages, whole, line)
                                   : format_text_line(messages, whole, line->text);

    text_hide_tokens(whole); /* a user may have passed a token as another argument */
    whole[length++] = line->end ? line->end : '\n'; /* overwrites the terminating NUL */
    if (!messages->forward)
        output_stderr(whole, length, WRITE_TIMEOUT_MS);
    else if (!messages->forward(messages->forward_arg, whole, length, !line->droppable))
        output_stderr(whole, length, 0);
}

__attribute__((format(printf, 3, 0))) static void print_formatted(const struct messages *messages,
                                                                  struct line line,
                                                                  const char *format,
                                                                  va_list args) {
    char text[2048];

    vsnprintf(text, sizeof text, format, args);
    line.text = text;
    print_line(messages, &line);
}

void message_error_with_json(const struct messages *messages, const struct error *why, int status,
                             const char *members) {
    print_line(messages, &(struct line){.level = "error",
                                        .text = why->text,
                                        .why = why,
                                        .status = status,
                                        .members = members});
}

static void print_in_lines(const struct messages *messages, const char *text) {
    char part[LINE_BYTES];

    while (*text) {
        size_t length = strcspn(text, ";");

        text_copy(part, sizeof part, text, length);
        print_line(messages, &(struct line){.level = "note", .text = part});
        text += length + strspn(text + length, "; ");
    }
}

void message_error(const struct messages *messages, const struct error *why) {
    if (why->detail == DETAIL_NO_STORE && !messages->json)
        print_in_lines(messages, why->text);
    else
        message_error_with_json(messages, why, (int)why->status, NULL);
}

void message_note(const struct messages *messages, const char *format, ...) {
    va_list args;

    if (messages->quiet)
        return;
    va_start(args, format);
    print_formatted(messages, (struct line){.level = "note"}, format, args);
    va_end(args);
}

void message_progress(const struct messages *messages, const char *format, ...) {
    va_list args;

    if (messages->quiet)
        return;
    va_start(args, format);
    print_formatted(messages, (struct line){.level = "progress"}, format, args);
    va_end(args);
}

void message_warning(const struct messages *messages, const char *format, ...) {
    va_list args;

    va_start(args, format);
    print_formatted(messages, (struct line){.level = "note"}, format, args);
    va_end(args);
}

void message_question(const struct messages *messages, const char *text) {
    print_line(messages, &(struct line){.level = "note", .text = text, .end = ' '});
}

void message_event(const struct messages *messages, const char *format, ...) {
    va_list args;

    if (!messages->verbose)
        return;
    va_start(args, format);
    print_formatted(messages, (struct line){.level = "note", .droppable = true}, format, args);
    va_end(args);
}

void message_store_event(void *messages, const char *text) {
    message_event(messages, "%s", text);
}

void message_protocol_trace(void *messages, const char *text) {
    const struct messages *to = messages;

    if (to->verbose > 1)
        print_line(to, &(struct line){.level = "wire", .text = text, .droppable = true});
}

unsigned message_format_to_width(const struct messages *messages, char *line, size_t size,
                                 const char *text, unsigned columns) {
    enum { DOTS = 3 }; /* the length of the "..." that ends a truncated line */
    char whole[LINE_BYTES];
    unsigned used, dots = 0;
    size_t length;

    format_text_line(messages, whole, text);
    length = text_fit_columns(whole, columns, &used);
    while (length + DOTS >= size) /* the text fits the columns, but not the buffer */
        length = text_fit_columns(whole, --columns, &used);
    if (whole[length] && columns > DOTS) {
        dots = DOTS;
        length = text_fit_columns(whole, columns - dots, &used);
    }
    memcpy(line, whole, length);
    memset(line + length, '.', dots);
    line[length + dots] = '\0';
    return used + dots;
}
