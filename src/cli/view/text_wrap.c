/* text_wrap.c - wraps a text to the width of the terminal. */
#include "cli/view/text_wrap.h"

#include <ctype.h>
#include <limits.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/output.h"
#include "base/terminal.h"
#include "base/text.h"
#include "base/workflow.h"

enum {
    WRITE_TIMEOUT_MS = 1000, /* a terminal that was stopped with Ctrl-S blocks writes */
    /* A word that is too long for an indented line is moved to the left, but keeps at least this
     * indent. */
    MIN_INDENT = 2,
    /* Text is wrapped only if the terminal has this many columns left after the line's prefix.
     * Otherwise the terminal breaks the lines. */
    MIN_TEXT_COLUMNS = 16
};

struct text_wrap text_wrap_for_stdout(FILE *to) {
    return (struct text_wrap){.to = to,
                              .columns =
                                  isatty(STDOUT_FILENO) ? terminal_columns(STDOUT_FILENO) : 0};
}

/* How undesirable a line break at a space is. The comments show spaces with that cost. */
enum break_cost {
    COST_NONE,
    COST_PHRASE /* pid 7, (a note) */,
    COST_TIME /* 02:00:01 CET */,
    COSTS
};

static enum break_cost break_cost_at(const char *text, size_t at) {
    unsigned char next = (unsigned char)text[at + 1];
    size_t word = at;
    const char *opening = memrchr(text, '(', at), *closing = memrchr(text, ')', at);
    enum break_cost base_cost =
        opening && (!closing || closing < opening) ? COST_PHRASE : COST_NONE;

    if (strchr(",;:.)", text[at - 1]) || next == '(')
        return base_cost;
    while (word && text[word - 1] != ' ' && text[word - 1] != '(')
        word--;
    if (isdigit((unsigned char)text[word]))
        return islower(next) ? COST_PHRASE : COST_TIME;
    return isdigit(next) ? COST_PHRASE : base_cost;
}

/* Returns how many bytes of `text` to print on a line of `room` columns. If the text does not fit,
 * breaks it at the last suitable space. A space within a phrase such as "pid 7", or within a date
 * and time, is used only if there is no better one. Returns 0 if not even one word fits. */
static size_t find_line_break(const char *text, unsigned room) {
    unsigned used;
    size_t max_bytes = text_fit_columns(text, room, &used);

    if (!text[max_bytes])
        return max_bytes;
    for (enum break_cost cost = COST_NONE; cost < COSTS; cost++)
        for (size_t at = max_bytes; at > 0; at--)
            if (text[at] == ' ' && text[at - 1] != ' ' && break_cost_at(text, at) == cost)
                return at;
    return 0;
}

/* Returns how many bytes of an overlong word to print on a line of `room` columns. Prefers to break
 * after a separator such as '/' in the second half of the line. */
static size_t find_break_in_word(const char *text, unsigned room) {
    unsigned used;
    size_t max_bytes = text_fit_columns(text, room, &used);

    for (size_t at = max_bytes; at > max_bytes / 2; at--)
        if (strchr("/-_,?&@", text[at - 1]) ||
            (text[at - 1] == '.' && isalpha((unsigned char)text[at])))
            return at;
    return max_bytes;
}

/* Returns the columns of the first word of `text`. */
static unsigned first_word_width(char *text) {
    char *end = text + strcspn(text, " "), saved = *end;
    unsigned used;

    *end = '\0';
    text_fit_columns(text, UINT32_MAX, &used);
    *end = saved;
    return used;
}

static void print_wrapped(const struct text_wrap *wrap, const char *lead, char *text) {
    const unsigned indent = (unsigned)strlen(lead);
    bool is_rest = false; /* `text` starts in the middle of a word that was broken */

    if (!*text)
        fprintf(wrap->to, "%s\n", lead);
    for (; *text; lead = "") {
        /* Escape text that a CI runner would execute as a workflow command at the start of a
         * line. */
        const char *mark = workflow_find_line_marker(text), *escape = mark ? "\\x3a" : "";
        unsigned columns = wrap->columns - (unsigned)strlen(escape), at = indent, word;
        size_t length;

        text += mark ? mark + 1 - text : 0;
        word = first_word_width(text);
        if (!is_rest && word > columns - indent && word <= columns - MIN_INDENT) {
            if (lead[strspn(lead, " ")])
                fprintf(wrap->to, "%s\n", lead);
            lead = "";
            at = columns - word;
        }
        length = find_line_break(text, columns - at);
        is_rest = length == 0;
        if (is_rest)
            length = find_break_in_word(text, columns - at);
        fprintf(wrap->to, "%-*s%s%.*s\n", (int)at, lead, escape, (int)length, text);
        text += length + strspn(text + length, " ");
    }
}

void text_wrap_printf(const struct text_wrap *wrap, const char *lead, const char *format, ...) {
    char *text, *safe = NULL;
    va_list args;
    int length;

    va_start(args, format);
    length = vasprintf(&text, format, args);
    va_end(args);
    if (length >= 0) {
        safe = malloc(4 * (size_t)length + 1);
        if (safe)
            text_printable(safe, 4 * (size_t)length + 1, text);
        free(text);
    }
    if (!safe)
        (void)getc(wrap->to); /* out of memory: reading a write-only stream sets its error flag */
    else if (wrap->columns >= strlen(lead) + MIN_TEXT_COLUMNS)
        print_wrapped(wrap, lead, safe);
    else
        fprintf(wrap->to, "%s%s\n", lead, safe);
    free(safe);
}

static void print_quoted_line(const struct text_wrap *wrap, const char *line) {
    static const char bar[] = "    | ";
    unsigned room = wrap->columns > sizeof bar ? wrap->columns - (unsigned)strlen(bar) : UINT_MAX;

    do {
        int length = (int)text_fit_columns(line, room, &(unsigned){0});

        fprintf(wrap->to, "%s%.*s\n", bar, length, line);
        line += length;
    } while (*line);
}

void text_wrap_quote(const struct text_wrap *wrap, const char *text) {
    char *copy = *text ? strdup(text) : NULL, *rest = copy, *line;
    size_t size = 4 * strlen(text) + 1;
    char *safe = copy ? malloc(size) : NULL;

    while (safe && (line = strsep(&rest, "\n"))) {
        /* Show tabs and the line ends of DOS as spaces, which read better than their escapes. */
        for (char *at = line; *at; at++)
            if (*at == '\t' || strcmp(at, "\r") == 0)
                *at = ' ';
        text_printable(safe, size, line);
        print_quoted_line(wrap, safe);
    }
    free(safe);
    free(copy);
}

/* The `forward` callback of struct messages: writes a message to stderr, wrapped. Returns false if
 * it wrote nothing. Preserves the last byte, because a prompt ends with a space instead of a
 * newline. */
static bool wrap_message(const void *by, const char *bytes, size_t length, bool needed) {
    static const char lead[] = "vlock: ";
    struct text_wrap wrap = {.columns = terminal_columns(STDERR_FILENO)};
    char *text = strndup(bytes + strlen(lead), length - strlen(lead) - 1);
    struct memory_text lines = {.to = NULL};
    bool is_whole;

    (void)by;
    (void)needed;
    if (text && wrap.columns >= strlen(lead) + MIN_TEXT_COLUMNS)
        wrap.to = memory_open(&lines);
    if (wrap.to)
        print_wrapped(&wrap, lead, text);
    is_whole = memory_close(&lines);
    if (is_whole) {
        lines.text[lines.length - 1] = bytes[length - 1];
        output_stderr(lines.text, lines.length, WRITE_TIMEOUT_MS);
    }
    free(lines.text);
    free(text);
    return is_whole;
}

void text_wrap_enable_for_messages(struct messages *messages) {
    if (!messages->json && isatty(STDERR_FILENO))
        messages->forward = wrap_message;
}
