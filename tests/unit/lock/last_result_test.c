/* last_result_test.c - what status says about a holder that has left no result. */
#include "lock/last_result.h"

#include <string.h>

#include "check.h"

#define NO_RUN "was no 'vlock run', or its command released the lock"

static char no_result[200];
static unsigned lines;

static void note_line(void *arg, const char *label, const char *text) {
    (void)arg;
    if (strcmp(label, "no result") == 0)
        snprintf(no_result, sizeof no_result, "%s", text);
    lines++;
}

int main(void) {
    static const struct {
        bool on_terminal, has_run, stale, died;
        const char *no_result;
    } rows[] = {{.has_run = true, .no_result = ""},
                {.stale = true, .no_result = "from the last holder: it " NO_RUN},
                {.stale = true, .died = true, .no_result = "from the last holder: it has died"},
                {.has_run = true, .stale = true, .no_result = "from a later holder: it " NO_RUN},
                {.on_terminal = true,
                 .has_run = true,
                 .stale = true,
                 .no_result = "from a later holder: it " NO_RUN},
                {.on_terminal = true,
                 .stale = true,
                 .died = true,
                 .no_result = "from the last holder: it has died"}};

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct last_result history = {.has_run = rows[i].has_run,
                                            .stale = rows[i].stale,
                                            .died = rows[i].died,
                                            .last.outcome = "ok"};

        *no_result = '\0';
        lines = 0;
        last_result_print(&history, false, rows[i].on_terminal, note_line, NULL);
        check(strcmp(no_result, rows[i].no_result) == 0 &&
                  lines == (unsigned)(rows[i].has_run + rows[i].stale + rows[i].died),
              "%s gets \"%s\", and a line for each fact",
              rows[i].on_terminal ? "a terminal" : "a script", rows[i].no_result);
    }
    return check_done();
}
