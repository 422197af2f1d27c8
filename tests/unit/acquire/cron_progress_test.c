/* cron_progress_test.c - which waits are reported under cron, which would mail each line. */
#include <fcntl.h>

#include "acquire/progress.h"
#include "base/clock.h"
#include "captured.h"
#include "check.h"

int main(void) {
    static const struct {
        const char *wait;
        struct messages messages;
        bool may_never_end, is_reported;
    } rows[] = {{.wait = "a plain wait"},
                {.wait = "a wait with -v", .messages.verbose = 1, .is_reported = true},
                {.wait = "a wait with --json", .messages.json = true, .is_reported = true},
                {.wait = "a wait that may never end", .may_never_end = true, .is_reported = true},
                {.wait = "such a wait with -q", .messages.quiet = true, .may_never_end = true}};
    const struct answer answer = {.ttl_ms = 60000, .holder = "t", .queue.place = -1};

    clearenv();
    setenv("LOGNAME", "app", 1);
    dup2(open("/dev/null", O_WRONLY | O_CLOEXEC), STDERR_FILENO); /* no terminal */
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct messages messages = rows[i].messages;
        struct progress progress;
        int64_t poll_ms;

        *captured = '\0';
        messages.forward = capture;
        progress_begin(&progress, &messages, "local:");
        progress.may_never_end = rows[i].may_never_end;
        progress.began_ms -= 2000;
        progress.next_line_ms = clock_now_ms();
        poll_ms = progress_show_holder(&progress, &answer);
        check(progress_is_hidden(&progress) != rows[i].is_reported &&
                  (poll_ms != CLOCK_NEVER) == rows[i].is_reported &&
                  (strstr(captured, "held by") != NULL) == rows[i].is_reported,
              "%s is %s", rows[i].wait, rows[i].is_reported ? "reported" : "hidden");
    }
    return check_done();
}
