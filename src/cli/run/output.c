/* output.c - --keep-output: finds what a failed command has written last, and masks its secrets. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/text.h"
#include "cli/run/run.h"
#include "proc/tail.h"

enum { READ_MS = 2000, OWN_LINES = 64 };

#define MASK   "***"
#define SPACES " \t\r\n"

/* The last messages of the guard since the command has started. They go to the same file. */
static char *own_lines[OWN_LINES];

void run_note_own_message(const struct run *run, const char *bytes, size_t length) {
    static unsigned count;

    if (run->output_mark >= 0) {
        char **line = &own_lines[count++ % OWN_LINES];

        free(*line);
        *line = strndup(bytes, length);
    }
}

static bool redirect_to_copier(struct run *run) {
    if (!copier_redirect(&run->copier))
        return false;
    run->supervised.copier = &run->copier;
    guard_state(run->supervised.guard)->stderr_fd = run->copier.input;
    return true;
}

void run_mark_output(struct run *run) {
    const char *obstacle = NULL;

    run->output_mark = -1;
    if (!run->options.keeps_output)
        return;
    if (run->ctx.connect.quorum)
        obstacle = "a quorum cannot store it";
    else if (run->supervised.role != ROLE_OWNER || run->options.overlap)
        obstacle = "the history gets no result of this command";
    else if ((run->output_mark = redirect_to_copier(run) ? 0 : tail_mark()) < 0)
        obstacle = "stderr is not a regular file, and cannot be copied";
    if (obstacle)
        message_event(&run->ctx.messages, "no output is kept, because %s", obstacle);
}

/* Replaces the `length` bytes at `at` with as much of `with` as fits, and returns what follows. */
static char *replace(char *at, size_t length, const char *with) {
    char *rest = mempcpy(at, with, strnlen(with, length));

    return memmove(rest, at + length, strlen(at + length) + 1);
}

/* `part` may be NULL. */
static void replace_all(char *text, const char *part, const char *with) {
    while (part && *part && (text = strstr(text, part)))
        text = replace(text, strlen(part), with);
}

/* Returns true if the word of `text` that has `at` is a URL whose query begins before `at`. */
static bool is_in_query(const char *text, const char *at) {
    const char *word = at, *host;

    while (word > text && !strchr(SPACES, word[-1]))
        word--;
    host = memmem(word, (size_t)(at - word), "://", strlen("://"));
    return host && memchr(host, '?', (size_t)(at - host));
}

/* An '&' ends a value only in the query of a URL, and only within the same word and quotes. */
static size_t value_length(const char *text, const char *value) {
    size_t length = strcspn(value, "&'\"" SPACES);

    return value[length] == '&' && is_in_query(text, value) ? length : strcspn(value, "\n");
}

/* A login without a ':' may be a password, too. A password after a ':' reaches up to the last '@'
 * of the word, because people do not encode passwords. That may cover the word `password=`, so
 * those values are masked first. */
static void mask_url_passwords(char *text) {
    for (char *at = text; (at = strcasestr(at, "password="));) {
        at += strlen("password=");
        at = replace(at, value_length(text, at), MASK);
    }
    for (char *at = text; (at = strstr(at, "://"));) {
        char *end, *colon;

        at += strlen("://");
        end = memrchr(at, '@', strcspn(at, ":/" SPACES));
        if (end)
            at = replace(at, (size_t)(end - at), MASK);
        end = memrchr(at, '@', strcspn(at, SPACES));
        colon = end ? memchr(at, ':', (size_t)(end - at)) : NULL;
        if (colon)
            at = replace(colon + 1, (size_t)(end - colon - 1), MASK);
    }
}

static void mask_login(char *text, const struct connect_options *connect) {
    replace_all(text, connect->password, MASK);
    replace_all(text, login_earlier_password(connect), MASK);
}

static void remove_messages_and_secrets(char *text, const struct run *run) {
    for (unsigned i = 0; i < OWN_LINES; i++)
        replace_all(text, own_lines[i], "");
    text_hide_tokens(text);
    text_redact(text, run->acq.lock->token); /* --token may have any form */
    for (const struct inherited *outer = inherited_all()->first; outer; outer = outer->next)
        text_redact(text, outer->lock.token);
    mask_login(text, &run->ctx.connect);
    if (run->ctx.connect.sentinel)
        mask_login(text, run->ctx.connect.sentinel);
    mask_url_passwords(text); /* last, because it may mask only a part of another secret */
}

/* Returns what is to be kept of `added`, which is the end of `text`. If the log was emptied and has
 * grown again, `added` may begin inside a secret, which only shows in all of `text`. So this masks
 * both, and keeps the end that they have in common. */
static const char *select_output(char *text, const char *added, const struct run *run) {
    char *copy = strdup(added), *from, *end;

    if (!copy)
        return NULL;
    remove_messages_and_secrets(text, run);
    remove_messages_and_secrets(copy, run);
    from = end = strchr(text, '\0');
    for (size_t i = strlen(copy); i && from > text && from[-1] == copy[i - 1]; i--)
        from--;
    free(copy);
    while (end > from && strchr(SPACES, end[-1]))
        *--end = '\0';
    return *from ? from : NULL;
}

/* These two return the last kilobytes of stderr, and set *added to the part that the command has
 * written. They return NULL if that is not known by `deadline_ms`. */
static char *read_from_file(struct run *run, int64_t deadline_ms, char **added) {
    struct pollfd done = {.fd = tail_begin_reading(), .events = POLLIN};

    if (done.fd < 0 || loop_wait(&run->ctx.loop, &done, 1, deadline_ms) != WAKE_READY)
        return NULL;
    return tail_text(run->output_mark, added);
}

static char *read_from_copier(struct run *run, int64_t deadline_ms, char **added) {
    struct pollfd answer = {.fd = copier_ask(&run->copier, COPIER_TAIL), .events = POLLIN};

    while (!copier_has_answered(&run->copier, COPIER_TAIL))
        if (loop_wait(&run->ctx.loop, &answer, 1, deadline_ms) != WAKE_READY)
            return NULL;
    return *added = copier_tail(&run->copier);
}

/* Somebody who tries the option would take the empty history for a fault. A setting applies to all
 * runs, most of which have no terminal, so it stays silent. */
static void explain_terminal(const struct run *run) {
    if (run->ctx.options->value[OPT_KEEP_OUTPUT] && !run->ctx.connect.quorum &&
        isatty(STDERR_FILENO))
        message_note(&run->ctx.messages,
                     "no output is kept, because stderr is a terminal: to keep it, add 2>>FILE");
}

const char *run_read_output(struct run *run) {
    int64_t now_ms = clock_now_ms(), left_ms;
    char *text, *added;

    if (run->output_mark < 0) {
        explain_terminal(run);
        return NULL;
    }
    /* Nobody renews the lease now, so leave most of it for the release. */
    left_ms = lock_ends_ms(set_first_lock_to_expire(&run->acq.set)) - now_ms;
    text = (run->supervised.copier
                ? read_from_copier
                : read_from_file)(run, now_ms + clock_earlier(left_ms / 4, READ_MS), &added);
    if (!text)
        message_event(&run->ctx.messages, "no output is kept, because stderr could not be read");
    return text ? select_output(text, added, run) : NULL;
}
