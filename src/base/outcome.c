/* outcome.c - writes the message for an outcome. */
#include "base/outcome.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/text.h"

enum outcome error_set(struct error *why, enum outcome outcome, enum exit_status status,
                       const char *format, ...) {
    char sentence[sizeof why->text];
    va_list args;

    if (!why)
        return outcome;
    va_start(args, format);
    vsnprintf(sentence, sizeof sentence, format, args);
    va_end(args);
    /* Names, tokens and a server's replies may hold any bytes, even ones that control a
     * terminal. */
    text_printable(why->text, sizeof why->text, sentence);
    why->status = status;
    why->cause = status == EXIT_UNREACHABLE ? CAUSE_UNREACHABLE : CAUSE_OTHER;
    why->detail = DETAIL_NONE;
    why->advises_map = false;
    why->advice = NULL;
    return outcome;
}

enum outcome error_set_cause(struct error *why, enum error_cause cause, enum outcome outcome) {
    if (why)
        why->cause = cause;
    return outcome;
}

enum outcome error_set_detail(struct error *why, enum error_detail detail, enum outcome outcome) {
    if (why)
        why->detail = detail;
    return outcome;
}

void error_copy_detail(struct error *why, const struct error *quoted) {
    if (!why)
        return;
    why->detail = quoted->detail;
    why->advises_map = quoted->advises_map;
}
