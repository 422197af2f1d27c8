/* cmd_crontab.c - vlock crontab: reads a crontab, prints it converted, and says what changes. */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/loop.h"
#include "base/message.h"
#include "base/text.h"
#include "cli/command.h"
#include "cli/crontab/convert.h"
#include "cli/crontab/directives.h"
#include "cli/crontab/setup.h"
#include "cli/print.h"
#include "conf/options/conflicts.h"

/* Returns true if `file` is /etc/crontab or is in /etc/cron.d. Resolves only the directory, because
 * the file itself may be a symbolic link to somewhere else. Compares only the end of the path, so
 * that the /etc of a mounted image counts too. */
static bool is_system_crontab(const char *file) {
    char copy[PATH_MAX], folder[PATH_MAX];
    const char *slash = strrchr(file, '/'), *last;

    if (!text_copy(copy, sizeof copy, file, strlen(file)) || !realpath(dirname(copy), folder))
        return false;
    last = strrchr(folder, '/');
    if (strcmp(last, "/etc") == 0)
        return strcmp(slash ? slash + 1 : file, "crontab") == 0;
    return last - folder >= 4 && strcmp(last - 4, "/etc/cron.d") == 0;
}

/* Reads `file`, or stdin if `file` is NULL. Reads at most one byte more than CRONTAB_MAX_BYTES, so
 * that input that is too large can be detected. */
static enum outcome read_input(const char *file, const struct startup_state *found, char *text,
                               size_t *length, struct error *why) {
    int fd = file ? open(file, O_RDONLY | O_CLOEXEC | O_NOCTTY) : STDIN_FILENO, error = errno;
    ssize_t got = -1;
    struct loop loop;

    if (!file && found->closed[0]) {
        error = EBADF;
    } else if (fd >= 0) {
        loop_init(&loop);
        got = loop_read(&loop, fd, text, CRONTAB_MAX_BYTES + 1, CLOCK_NEVER);
        error = errno;
    }
    if (file && fd >= 0)
        close(fd);
    if (got < 0)
        return error_set(
            why, FAILED, EXIT_NO_TOKEN,
            "cannot read the crontab: %s: name a file, or pipe 'crontab -l' into vlock",
            strerror(error));
    *length = (size_t)got;
    return DONE;
}

/* Prints `heading` and the jobs whose conversion had the given result. Returns false, and prints
 * nothing, if there are no such jobs. */
static bool print_jobs_with_result(const struct messages *messages,
                                   const struct crontab_report *reports,
                                   enum crontab_report_kind kind, const char *heading) {
    bool any = false;

    for (const struct crontab_report *at = reports; at->line; at++)
        if (at->kind == kind) {
            if (!any)
                message_note(messages, "%s", heading);
            if (kind == CRONTAB_REFUSED) /* print_line_errors() gives the reason */
                message_note(messages, "  line %u: %s", at->line, at->outline);
            else
                message_note(messages, "  line %u: %s (%s)", at->line, at->outline, at->text);
            any = true;
        }
    return any;
}

static void print_conversion_caveats(const struct messages *messages,
                                     const struct crontab_setup *setup) {
    message_note(messages, "if each host needs a job, write '" CRONTAB_EACH_HOST
                           "' above it, and convert again");
    message_note(messages, "nothing starts without the store, which is %s%s", setup->display_url,
                 setup->is_local ? "; other hosts do not see it: to share the jobs, name a server"
                                 : "");
    if (!setup->has_prefix)
        message_note(messages, "two applications with the same line on one store count as one "
                               "job: give each application its own --prefix");
}

static void print_conversion_summary(const struct messages *messages,
                                     const struct crontab_setup *setup,
                                     const struct crontab_report *reports) {
    bool locks = print_jobs_with_result(messages, reports, CRONTAB_CONVERTED,
                                        "these jobs will run on one host only:");
    bool overlaps, updates, restores;

    if (locks) {
        message_note(messages, "a later host repeats a run that did not exit with 0");
        message_note(messages,
                     "a job does not start while its previous run is still at work: if "
                     "runs are meant to overlap, write '" CRONTAB_OVERLAP "' above the job");
    }
    overlaps = print_jobs_with_result(
        messages, reports, CRONTAB_OVERLAPS,
        "these jobs will run once at each scheduled time, on one host, and their runs may "
        "overlap:");
    if (locks || overlaps)
        print_conversion_caveats(messages, setup);
    updates = print_jobs_with_result(messages, reports, CRONTAB_UPDATED,
                                     "these jobs are brought up to date:");
    restores = print_jobs_with_result(messages, reports, CRONTAB_RESTORED,
                                      "these jobs have their original line:");
    if (restores)
        message_note(messages, "the store still expects their runs: once no host has the converted "
                               "lines, use 'vlock forget' for each that 'vlock list --runs' shows");
    if (!locks && !overlaps && !updates && !restores)
        message_note(messages, "no job was %s", setup->params.undoes ? "restored" : "converted");
    print_jobs_with_result(messages, reports, CRONTAB_UNCHANGED, "these jobs stay as they are:");
    print_jobs_with_result(messages, reports, CRONTAB_REFUSED, "these jobs cannot be converted:");
}

/* Warns if TZ is set here and a converted job has no explicit time zone. In a container, the cron
 * daemon has the same TZ as we do, but does not pass it to its jobs. */
static void warn_if_jobs_lack_time_zone(const struct messages *messages,
                                        const struct crontab_params *params,
                                        const struct crontab_report *reports) {
    const char *zone = getenv("TZ");

    while (reports->line && !reports->lacks_zone)
        reports++;
    if (reports->line && zone && *zone)
        message_warning(messages,
                        "TZ is set here, but cron does not pass it to the jobs, which may then "
                        "miss runs: if the cron daemon has this time zone, add --zone %s%s",
                        params->zone.follows ? "CRON_TZ," : "", zone);
}

/* Warns if an already converted line has different store options than this command. The line keeps
 * its old options, because otherwise it would no longer share a lock with the same job on other
 * hosts. */
static void warn_if_store_options_differ(const struct messages *messages,
                                         const struct crontab_report *reports) {
    while (reports->line && !reports->has_other_store)
        reports++;
    if (reports->line)
        message_warning(messages,
                        "line %u was converted with other options of the store, and keeps them: to "
                        "change the options, use --undo, and convert the result",
                        reports->line);
}

static void warn_if_nested_locks_change_store(const struct messages *messages,
                                              const struct crontab_report *reports) {
    unsigned first = 0, count = 0;

    for (const struct crontab_report *at = reports; at->line; at++)
        if (at->stops_passing_store && !count++)
            first = at->line;
    if (count)
        message_warning(
            messages,
            "line %u%s: locks that a job takes itself move back to the store and prefix "
            "that they had before the first conversion: if a job calls vlock, pause it "
            "until all hosts have its new line",
            first, count > 1 ? " and others" : "");
}

/* Prints the warnings and errors for individual lines. Returns the exit status. */
static int print_line_errors(const struct messages *messages,
                             const struct crontab_report *reports) {
    struct error why = {0};

    for (const struct crontab_report *at = reports; at->line; at++)
        if (at->kind == CRONTAB_WARNING) {
            message_warning(messages, "line %u: %s", at->line, at->text);
        } else if (at->kind == CRONTAB_REFUSED || at->kind == CRONTAB_ERROR) {
            error_set(&why, FAILED, EXIT_DATA, "line %u%s: %s", at->line,
                      at->kind == CRONTAB_REFUSED ? " is not converted, so each host still runs it"
                                                  : "",
                      at->text);
            message_error(messages, &why);
        }
    return (int)why.status;
}

/* Reads and converts the crontab. Prints the whole converted crontab, or nothing if there is an
 * error. */
static enum outcome convert_and_print(const char *file, const struct crontab_params *params,
                                      const struct startup_state *found,
                                      struct crontab_report **reports, struct error *why) {
    char *text = malloc(CRONTAB_MAX_BYTES + 1);
    enum outcome outcome;
    struct print print;
    size_t length = 0;

    print_open_buffer(&print);
    outcome = text && print.to ? read_input(file, found, text, &length, why)
                               : error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    if (outcome == DONE)
        outcome = crontab_convert(text, length, params, print.to, reports, why);
    free(text);
    if (outcome == DONE)
        return print_flush_to_stdout(&print, found, why);
    memory_close(&print.memory);
    free(print.memory.text);
    return FAILED;
}

/* Fills *setup from the command line and the configuration. */
static enum outcome read_conversion_options(struct crontab_setup *setup,
                                            const struct options *options, const char *file,
                                            const struct messages *messages, struct error *why) {
    struct crontab_params *params = &setup->params;

    /* Do not print a URL given as FILE: it may contain a password. */
    if (file && text_is_url(file) && access(file, F_OK) != 0)
        return error_set(why, FAILED, EXIT_USAGE, "a URL is not a FILE: write -u before it");
    if (conflicts_check(options, why) != DONE ||
        crontab_zone_parse(options->value[OPT_ZONE], &params->zone, why) != DONE)
        return FAILED;
    params->no_system = options->value[OPT_NO_SYSTEM] != NULL;
    params->system =
        options->value[OPT_SYSTEM] || (file && !params->no_system && is_system_crontab(file));
    params->undoes = options->value[OPT_UNDO] != NULL;
    return params->undoes ? DONE
                          : crontab_setup_find_vlock_and_store(setup, options, messages, why);
}

int cmd_crontab(const struct options *options, const struct startup_state *found) {
    const char *operand = options->operand_count ? options->operands[0] : "-";
    const char *file = strcmp(operand, "-") != 0 ? operand : NULL;
    struct messages messages = {.quiet = options->value[OPT_QUIET] != NULL};
    struct crontab_setup setup = {.is_local = false};
    struct crontab_report *reports = NULL;
    struct error why = {0};
    enum outcome outcome;
    int status;

    outcome = read_conversion_options(&setup, options, file, &messages, &why);
    if (outcome == DONE) {
        messages.name = file;
        outcome = convert_and_print(file, &setup.params, found, &reports, &why);
    }
    if (outcome == DONE && reports) {
        messages.name = NULL;
        print_conversion_summary(&messages, &setup, reports);
        if (!setup.params.undoes && (options->value[OPT_URL] || options->value[OPT_PREFIX]))
            message_note(&messages,
                         "other locks that a job takes itself get neither -u nor "
                         "--prefix: name the store and the prefix in the job, or in vlock.conf");
        warn_if_jobs_lack_time_zone(&messages, &setup.params, reports);
        messages.name = file;
        warn_if_store_options_differ(&messages, reports);
        warn_if_nested_locks_change_store(&messages, reports);
        status = print_line_errors(&messages, reports);
    } else {
        message_error(&messages, &why);
        status = (int)why.status;
    }
    free(reports);
    crontab_setup_free(&setup);
    return status;
}
