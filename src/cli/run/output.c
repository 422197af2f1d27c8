/* output.c - --keep-output: finds what a failed command has written last, and masks its secrets. */
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "cli/run/run.h"
#include "proc/tail.h"

enum { READ_MS = 2000, OWN_LINES = 64 };

#define MASK   "***"
#define SPACES " \t\r\n"

/* The last messages of the guard since the command has started. They go to the same file. */
static char *own_lines[OWN_LINES];

bool run_forward_message(const void *arg, const char *bytes, size_t length, bool needed) {
    static unsigned count;
    const struct run *run = arg;

    if (run->output_mark >= 0) {
        char **line = &own_lines[count++ % OWN_LINES];

        free(*line);
        *line = strndup(bytes, length);
    }
    return guard_queue_stderr(run->supervised.guard, bytes, length, needed);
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
    else if ((run->output_mark = tail_mark()) < 0)
        obstacle = "stderr is not a regular file";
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

/* Takes all up to the last '@' of a word for the login, because people do not encode passwords. A
 * login without a ':' may be a password, too. */
static void mask_url_passwords(char *text) {
    for (char *at = text; (at = strstr(at, "://"));) {
        char *end, *colon;

        at += strlen("://");
        end = memrchr(at, '@', strcspn(at, SPACES));
        colon = end ? memchr(at, ':', (size_t)(end - at)) : NULL;
        if (colon)
            at = colon + 1;
        if (colon || (end && !memchr(at, '/', (size_t)(end - at))))
            at = replace(at, (size_t)(end - at), MASK);
    }
    for (char *at = text; (at = strcasestr(at, "password="));) {
        at += strlen("password=");
        at = replace(at, strcspn(at, "&" SPACES), MASK);
    }
}

static void mask_secrets(char *text, const struct run *run) {
    const struct connect_options *logins[] = {&run->ctx.connect, run->ctx.connect.sentinel};

    text_hide_tokens(text);
    text_redact(text, run->acq.lock->token); /* --token may have any form */
    for (size_t i = 0; i < sizeof logins / sizeof *logins && logins[i]; i++) {
        replace_all(text, logins[i]->password, MASK);
        replace_all(text, login_earlier_password(logins[i]), MASK);
    }
    mask_url_passwords(text); /* last, because it may mask only a part of another secret */
}

const char *run_read_output(const struct run *run) {
    int64_t now_ms = clock_now_ms(), left_ms;
    char *text, *end;

    if (run->output_mark < 0)
        return NULL;
    /* Nobody renews the lease now, so leave most of it for the release. */
    left_ms = lock_ends_ms(set_first_lock_to_expire(&run->acq.set)) - now_ms;
    text = tail_read(run->output_mark, now_ms + clock_earlier(left_ms / 4, READ_MS));
    if (!text) {
        message_event(&run->ctx.messages, "no output is kept, because stderr could not be read");
        return NULL;
    }
    for (unsigned i = 0; i < OWN_LINES; i++)
        replace_all(text, own_lines[i], "");
    mask_secrets(text, run);
    for (end = strchr(text, '\0'); end > text && strchr(SPACES, end[-1]);)
        *--end = '\0';
    return *text ? text : NULL;
}
