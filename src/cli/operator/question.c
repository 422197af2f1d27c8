/* question.c - asks on the terminal, and reads the answer. */
#include "cli/operator/question.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/clock.h"

enum { LINE_BYTES = 4096 }; /* a terminal delivers a line of up to this length at once */

bool question_is_possible(const struct context *ctx) {
    return isatty(STDIN_FILENO) && isatty(STDERR_FILENO) && !ctx->messages.json;
}

/* Reads a line from stdin, and returns DONE if it is "y" or "yes". Input that ends without a
 * newline counts as "no". */
static enum outcome read_confirmation(struct loop *loop, const char *declined_message,
                                      struct error *why) {
    struct pollfd in = {.fd = STDIN_FILENO, .events = POLLIN};
    char line[LINE_BYTES] = "", *end;
    size_t length = 0;
    ssize_t got = 1;

    while (got > 0 && length < sizeof line - 1 && !strpbrk(line, "\r\n")) {
        if (loop_wait(loop, &in, 1, CLOCK_NEVER) == WAKE_STOP)
            return error_set(why, STOPPED, EXIT_BUSY, "stopped");
        got = read(STDIN_FILENO, line + length, sizeof line - 1 - length);
        if (got < 0 && (errno == EAGAIN || errno == EINTR))
            got = 1;
        else if (got > 0)
            line[length += (size_t)got] = '\0';
    }
    end = strpbrk(line, "\r\n");
    if (end)
        *end = '\0';
    else
        fputc('\n', stderr); /* the next message needs a line of its own */
    if (end && (strcasecmp(line, "y") == 0 || strcasecmp(line, "yes") == 0))
        return DONE;
    return error_set(why, HELD, EXIT_BUSY, "not confirmed: %s", declined_message);
}

enum outcome question_ask(struct context *ctx, struct interrupt *interrupt, const char *question,
                          const char *declined_message, struct error *why) {
    char text[80];

    if (loop_catch_signals(&ctx->loop, interrupt_on_signal, interrupt, why) != DONE)
        return FAILED;
    snprintf(text, sizeof text, "%s [y/N]", question);
    message_question(&ctx->messages, text);
    return read_confirmation(&ctx->loop, declined_message, why);
}

int end_interruptible_command(struct context *ctx, struct interrupt *interrupt,
                              enum outcome outcome, const struct error *why) {
    int status;

    if (outcome != STOPPED)
        return context_end(ctx, outcome, why);
    status = interrupt_status(interrupt, &ctx->loop);
    child_reraise_sigint(status, ctx->found, &ctx->loop);
    context_close(ctx);
    return status;
}
