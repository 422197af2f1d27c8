/* progress_test.c - when a long wait writes its next line. CI services end a job that has been
 * silent for ten minutes. */
#include "acquire/progress.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "check.h"

/* Returns after how many seconds of waiting the next line is due, if one is written now, after
 * `waited_s`. */
static int64_t next_s(int64_t waited_s) {
    const struct messages messages = {.name = "n"};
    const struct answer answer = {.ttl_ms = 60000, .holder = "t", .queue.place = -1};
    struct progress progress;

    progress_begin(&progress, &messages, "local:");
    progress.began_ms -= waited_s * 1000;
    progress.next_line_ms = clock_now_ms();
    progress_show_holder(&progress, &answer);
    return (progress.next_line_ms - progress.began_ms) / 1000;
}

int main(void) {
    static const int64_t lines_s[] = {2, 30, 60, 120, 300, 600, 900, 1200};

    setenv("CI", "true", 1);
    dup2(open("/dev/null", O_WRONLY | O_CLOEXEC), STDERR_FILENO); /* no terminal */
    for (size_t i = 0; i + 1 < sizeof lines_s / sizeof *lines_s; i++)
        check(next_s(lines_s[i]) == lines_s[i + 1], "after %d s the next line is due after %d s",
              (int)lines_s[i], (int)lines_s[i + 1]);
    return check_done();
}
