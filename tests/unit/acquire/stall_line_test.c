/* stall_line_test.c - where and how vlock says that it waits for a stalled replica. */
#include "acquire/progress.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "check.h"

#define ERASE "\r\033[K"

/* Reports a stall in a new session, whose stderr is the terminal `name`, or else `fd`. */
_Noreturn static void report_stall(struct messages messages, const char *name, int fd) {
    setsid();
    dup2(name ? open(name, O_RDWR | O_CLOEXEC) : fd, STDERR_FILENO);
    progress_on_stall(&messages, "stalled");
    _exit(0);
}

/* Returns what a stall prints on a terminal of the type `term`, or into a pipe for NULL. */
static const char *printed(struct messages messages, const char *term) {
    static char text[256];
    int terminal = posix_openpt(O_RDWR | O_NOCTTY), ends[2];
    size_t length = 0;
    ssize_t count;
    pid_t pid;

    if (terminal < 0 || unlockpt(terminal) != 0 || pipe(ends) != 0)
        exit(2);
    setenv("TERM", term ? term : "xterm", 1);
    pid = fork();
    if (pid == 0)
        report_stall(messages, term ? ptsname(terminal) : NULL, ends[1]);
    close(ends[1]);
    waitpid(pid, NULL, 0);
    while ((count = read(term ? terminal : ends[0], text + length, sizeof text - 1 - length)) > 0)
        length += (size_t)count;
    text[length] = '\0';
    close(ends[0]);
    close(terminal);
    return text;
}

int main(void) {
    const struct messages plain = {.name = "n"}, verbose = {.name = "n", .verbose = 1};

    check(strcmp(printed(plain, "xterm"), ERASE "vlock: n: stalled\r\n") == 0,
          "on a terminal, the line replaces the one that shows the last holder");
    check(strcmp(printed(plain, "dumb"), "vlock: n: stalled\r\n") == 0,
          "a terminal without escape codes gets only the line");
    check(!strstr(printed((struct messages){.name = "n", .quiet = true}, "xterm"), "stalled"),
          "-q hides it");
    check(!*printed(plain, NULL), "a pipe gets nothing");
    check(strstr(printed(verbose, NULL), "stalled") != NULL, "unless -v is given");
    return check_done();
}
