/* update_test.c - what a second conversion makes of each form of a line, and what it reports. */
#include <string.h>

#include "check.h"
#include "cli/crontab/convert.h"

#define LOCKS    "--leave-children --on-lost stop-if-taken"
#define STOPS    "--leave-children --on-lost stop"
#define WARNS    "--leave-children --on-lost warn"
#define OVERLAPS "--overlap"
#define HIDES    " --hide-store"
#define MARK     "# vlock: overlap\n"

#define LINE(form, job)   "@daily /bin/vlock run -n -E 0 " form " --once '@daily' a -c '" job "'"
#define EDITED(form, job) "@daily /bin/vlock run -l b " form " --once '@daily' a -c '" job "'"

static struct crontab_report *reports;
static char *result;

static bool convert(const char *text) {
    const struct crontab_params params = {.vlock = "/bin/vlock", .store = "", .no_system = true};
    struct error why;
    enum outcome outcome;
    size_t length;
    FILE *to;

    free(result);
    free(reports);
    to = open_memstream(&result, &length);
    outcome = crontab_convert(text, strlen(text), &params, to, &reports, &why);
    fclose(to);
    return outcome == DONE;
}

static int count_reports(enum crontab_report_kind kind) {
    int count = 0;

    for (const struct crontab_report *report = reports; report->line; report++)
        count += report->kind == kind;
    return count;
}

static void test_forms(void) {
    static const struct {
        const char *line, *form, *report;
    } rows[] = {{LINE(LOCKS HIDES, "job"), LOCKS, "it is converted already"},
                {LINE(STOPS HIDES, "job"), STOPS, "it is converted already"},
                {LINE(OVERLAPS HIDES, "job"), OVERLAPS, "it is converted already, with --overlap"},
                {LINE(OVERLAPS HIDES, "flock f job"), OVERLAPS,
                 "it is converted already, with --overlap"},
                {LINE(OVERLAPS, "job"), OVERLAPS, "it no longer inherits the line's store"},
                {LINE(WARNS, "job"), LOCKS, "'vlock stop' ends it now"},
                {LINE(LOCKS HIDES, "flock f job"), STOPS, "it stops with its lock now"},
                {"L=flock f\n" LINE(LOCKS HIDES, "$L job"), STOPS, "it stops with its lock now"},
                {LINE(LOCKS HIDES, "php artisan schedule:run"), OVERLAPS,
                 "its runs may overlap now"},
                {MARK LINE(LOCKS HIDES, "job"), OVERLAPS, "its runs may overlap now"},
                {MARK LINE(STOPS HIDES, "flock f job"), OVERLAPS, "its runs may overlap now"}};
    char options[100];

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        snprintf(options, sizeof options, "-E 0 %s" HIDES " --once ", rows[i].form);
        check(convert(rows[i].line) && strstr(result, options) &&
                  strcmp(reports->text, rows[i].report) == 0 && !reports[1].line,
              "row %zu gets %s: %s", i + 1, rows[i].form, rows[i].report);
    }
    check(convert("@daily a\n@daily flock f b\n" MARK "@daily flock g c") &&
              count_reports(CRONTAB_CONVERTED) == 2 && reports[2].kind == CRONTAB_OVERLAPS,
          "a first conversion reports only the marked job as one that may overlap");
}

static void test_lines_that_stay(void) {
    static const struct {
        const char *line;
        int errors, warnings;
    } rows[] = {{EDITED(LOCKS HIDES, "job"), 0, 0},
                {EDITED(LOCKS HIDES, "flock f job"), 1, 0},
                {EDITED(LOCKS " --on-lost=warn", "job"), 0, 1},
                {EDITED(LOCKS " --on-lost=warn", "flock f job"), 1, 1},
                {EDITED(STOPS HIDES, "flock f job"), 0, 0},
                {LINE(LOCKS HIDES, "job") " >>log 2>&1", 0, 0},
                {LINE(LOCKS HIDES, "flock f job") " >>log 2>&1", 1, 0},
                {LINE(STOPS HIDES, "flock f job") " >>log 2>&1", 0, 0},
                {LINE(LOCKS, "job"), 0, 0},
                {LINE(STOPS, "job"), 0, 0}};

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check(convert(rows[i].line) && strncmp(result, rows[i].line, strlen(rows[i].line)) == 0 &&
                  count_reports(CRONTAB_ERROR) == rows[i].errors &&
                  count_reports(CRONTAB_WARNING) == rows[i].warnings,
              "the edited line of row %zu stays, with %d errors and %d warnings", i + 1,
              rows[i].errors, rows[i].warnings);
    check(convert("0 5 * * * vlock run -l b " STOPS HIDES " --once '0 4 * * *' a -c job") &&
              reports->kind == CRONTAB_ERROR && strstr(reports->text, "time fields differ"),
          "the schedule of an edited line with --on-lost stop is still checked");
}

int main(void) {
    test_forms();
    test_lines_that_stay();
    free(result);
    free(reports);
    return check_done();
}
