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
#include "cli/crontab/setup.h"
#include "cli/print.h"

/* The file may be a link to another folder, and its folder may be that of an image. */
static bool is_of_system(const char *file) {
    char copy[PATH_MAX], folder[PATH_MAX];
    const char *slash = strrchr(file, '/'), *last;

    if (!text_copy(copy, sizeof copy, file, strlen(file)) || !realpath(dirname(copy), folder))
        return false;
    last = strrchr(folder, '/');
    if (strcmp(last, "/etc") == 0)
        return strcmp(slash ? slash + 1 : file, "crontab") == 0;
    return last - folder >= 4 && strcmp(last - 4, "/etc/cron.d") == 0;
}

/* Reads `file`, or stdin if that is NULL, but stops one byte behind the limit. */
static enum outcome read_input(const char *file, const struct child_found *found, char *text,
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

/* Prints `heading` and the reports with this fate, if there are any. Returns true then. */
static bool list(const struct messages *messages, const struct crontab_report *reports,
                 enum crontab_fate fate, const char *heading) {
    bool any = false;

    for (const struct crontab_report *at = reports; at->line; at++)
        if (at->fate == fate) {
            if (!any)
                message_note(messages, "%s", heading);
            message_note(messages, "  line %u: %s", at->line, at->text);
            any = true;
        }
    return any;
}

static void tell_changes(const struct messages *messages, const struct crontab_setup *setup,
                         const struct crontab_report *reports) {
    static const char *const differences[] = {"a tick is skipped while the last run lasts",
                                              "a later host repeats a run that did not exit with 0",
                                              "nothing starts without the store"};

    if (list(messages, reports, CRONTAB_CONVERTED, "these jobs will run on one host only:")) {
        message_note(messages, "if each host needs one, as it needs logrotate, write '# vlock: "
                               "each host' above it in the original, and convert that again");
        message_note(messages, "what else changes for them:");
        for (size_t i = 0; i < sizeof differences / sizeof *differences; i++)
            message_note(messages, "  %s", differences[i]);
        message_note(messages, "the store is %s%s", setup->shown,
                     setup->is_local ? ", which other hosts do not see: to share the jobs, name a "
                                       "server"
                                     : "");
    } else {
        message_note(messages, "no job was converted");
    }
    list(messages, reports, CRONTAB_LEFT, "these jobs stay as they are:");
}

/* Returns the exit status. */
static int tell_refusals(const struct messages *messages, const struct crontab_report *reports) {
    struct error why = {0};

    for (const struct crontab_report *at = reports; at->line; at++)
        if (at->fate == CRONTAB_DOUBTED) {
            message_warning(messages, "line %u: %s", at->line, at->text);
        } else if (at->fate == CRONTAB_REFUSED) {
            error_set(&why, FAILED, EXIT_DATA,
                      "line %u is not converted, so each host still runs it: %s", at->line,
                      at->text);
            message_error(messages, &why);
        }
    return (int)why.status;
}

/* Prints all of the result, or nothing. */
static enum outcome convert(const char *file, const struct crontab_terms *terms,
                            const struct child_found *found, struct crontab_report **reports,
                            struct error *why) {
    char *text = malloc(CRONTAB_MAX_BYTES + 1);
    enum outcome outcome;
    struct print print;
    size_t length = 0;

    print_begin(&print);
    outcome = text && print.to ? read_input(file, found, text, &length, why)
                               : error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    if (outcome == DONE)
        outcome = crontab_convert(text, length, terms, print.to, reports, why);
    free(text);
    if (outcome == DONE)
        return print_end(&print, found, why);
    if (print.to)
        fclose(print.to);
    free(print.text);
    return FAILED;
}

int cmd_crontab(const struct options *options, const struct child_found *found) {
    const char *operand = options->operand_count ? options->operands[0] : "-";
    const char *file = strcmp(operand, "-") != 0 ? operand : NULL;
    struct messages messages = {.quiet = options->value[OPT_QUIET] != NULL};
    struct crontab_setup setup = {.is_local = false};
    struct crontab_report *reports = NULL;
    struct error why = {0};
    enum outcome outcome;
    int status;

    if (file && text_is_url(file) && access(file, F_OK) != 0) /* it may hold a password */
        outcome = error_set(&why, FAILED, EXIT_USAGE, "a URL is not a FILE: write -u before it");
    else
        outcome = crontab_setup_find(&setup, options, &messages, &why);
    if (outcome == DONE) {
        messages.name = file;
        setup.terms.system = options->value[OPT_SYSTEM] || (file && is_of_system(file));
        outcome = convert(file, &setup.terms, found, &reports, &why);
    }
    if (outcome == DONE && reports) {
        messages.name = NULL;
        tell_changes(&messages, &setup, reports);
        messages.name = file;
        status = tell_refusals(&messages, reports);
    } else {
        message_error(&messages, &why);
        status = (int)why.status;
    }
    free(reports);
    crontab_setup_end(&setup);
    return status;
}
