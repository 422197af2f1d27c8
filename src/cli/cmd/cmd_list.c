/* cmd_list.c - vlock list: finds the locks of a store, sorts them, and prints them. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/command.h"
#include "cli/operator/survey.h"
#include "cli/print.h"
#include "cli/view/list.h"
#include "conf/settings.h"
#include "lock/holder.h"
#include "lock/last_result.h"

struct list_command {
    struct survey survey;
    /* Number of locks left out because the output format cannot represent their names. */
    unsigned unnamed;
    struct {
        bool enabled;
        int64_t grace_ms; /* the DUR of --late */
        unsigned jobs;    /* number of locks whose job has a schedule, and so can be late */
    } late;               /* --late */
};

/* ---- what is printed ---- */

/* Computes a lock's sort key for --sort. Smaller values come first, and ties are sorted by name. */
typedef int64_t ranking(const struct answer *answer);

static int64_t rank_by_name(const struct answer *answer) {
    (void)answer;
    return 0;
}

/* Sorts the lock that has been held longest first, and free locks last. */
static int64_t rank_by_time_held(const struct answer *answer) {
    int64_t since_ms = holder_since_ms(answer);

    return since_ms ? since_ms : INT64_MAX;
}

static int64_t rank_by_time_left(const struct answer *answer) {
    return answer->ttl_ms;
}

static int64_t rank_by_waiters(const struct answer *answer) {
    return -(int64_t)answer->queue.waiting;
}

/* In the order of the choices of --sort. */
static ranking *const orders[] = {rank_by_name, rank_by_time_held, rank_by_time_left,
                                  rank_by_waiters};

static int compare_locks(const void *a, const void *b) {
    const struct scanned_lock *first = *(struct scanned_lock *const *)a;
    const struct scanned_lock *second = *(struct scanned_lock *const *)b;

    if (first->rank != second->rank)
        return first->rank < second->rank ? -1 : 1;
    return strcmp(first->key, second->key);
}

static bool matches_list_filters(const struct list_command *f, const struct answer *answer) {
    /* List a partly read lock even if it looks free, because it may have waiters that we could not
     * read. Not with --names, whose output cannot mark a lock as partly read. */
    if (answer->doubt == DOUBT_PARTIAL && !f->survey.ctx.options->value[OPT_PLAIN_NAMES])
        return true;
    return answer->ttl_ms || answer->queue.waiting || answer->members.strangers ||
           answer->grace.left_ms || f->survey.ctx.options->value[OPT_ALL] ||
           f->survey.ctx.options->value[OPT_RUNS];
}

/* Returns true if the lock's job is overdue by more than the DUR of --late. Also counts the locks
 * that have a due time in f->late.jobs. */
static bool count_job_and_check_if_late(struct list_command *f, const struct scanned_lock *lock,
                                        int64_t now_ms) {
    struct last_result history;
    int64_t due_ms = last_result_unpack(lock->history, &history)->due_ms;

    f->late.jobs += due_ms != 0;
    return due_ms && due_ms < now_ms - f->late.grace_ms;
}

/* Takes out the locks that are not to be printed, and sorts the others. */
static void filter_and_sort(struct list_command *f, ranking *rank) {
    struct lock_scan *scan = &f->survey.scan;
    int64_t now_ms = clock_wall_ms();
    unsigned kept = 0;

    for (unsigned i = 0; i < scan->count; i++) {
        struct scanned_lock *lock = scan->locks[i];
        struct answer answer;

        if (lock->answer)
            f->survey.partial += holder_unpack(lock->answer, &answer)->doubt == DOUBT_PARTIAL;
        if (lock->answer && (f->late.enabled ? count_job_and_check_if_late(f, lock, now_ms)
                                             : matches_list_filters(f, &answer))) {
            lock->rank = rank(&answer);
            scan->locks[kept++] = lock;
        } else {
            scanned_lock_free(lock);
        }
    }
    scan->count = kept;
    if (kept)
        qsort(scan->locks, kept, sizeof(struct scanned_lock *), compare_locks);
}

/* Returns the error for a --late that found no scheduled job. Empty output would suggest that all
 * jobs are on time, even after a typo in the pattern or a loss of data. */
static enum outcome explain_no_scheduled_jobs(const struct list_command *f, struct error *why) {
    const char *prefix = f->survey.ctx.prefix;

    return error_set(
        why, FAILED, EXIT_CONFIG,
        "no job with a schedule matches '%s' on %s, so --late has checked nothing: "
        "check the store and the prefix%s%s%s, and run the jobs with a schedule, as in "
        "--once '0 4 * * *'",
        f->survey.scan.pattern, f->survey.ctx.address.display, *prefix ? " ('" : " (none)", prefix,
        *prefix ? "')" : "");
}

/* Tells the user that no lock was found. On a server, also mentions --foreign, without which other
 * clients' locks are not listed. */
static void print_no_locks_found(const struct list_command *f, bool runs) {
    bool has_seen_all = f->survey.ctx.address.kind == ADDRESS_LOCAL || f->survey.scan.strings;

    message_note(&f->survey.ctx.messages, "no lock%s%s is %s on %s%s",
                 has_seen_all ? "" : " of vlock",
                 f->survey.ctx.options->operand_count ? " that matches" : "",
                 runs ? "known" : "held", f->survey.ctx.address.display,
                 has_seen_all || runs ? "" : ": --foreign PATTERN finds those of other clients");
}

static enum outcome print_list(struct list_command *f, struct error *why) {
    const struct startup_state *process = f->survey.ctx.found;
    const struct options *options = f->survey.ctx.options;
    const struct list list = {.scan = &f->survey.scan,
                              .store = f->survey.ctx.address.display,
                              .runs = options->value[OPT_RUNS] || f->late.enabled,
                              .late = f->late.enabled,
                              .partial = f->survey.partial > 0,
                              .complete = survey_is_complete(&f->survey)};
    struct print print;

    if (list.late && list.complete && !f->late.jobs)
        return explain_no_scheduled_jobs(f, why);
    print_open_buffer(&print);
    if (!print.to)
        return print_flush_to_stdout(&print, process, why);
    if (options->value[OPT_JSON])
        list_print_json(print.to, &list);
    else if (options->value[OPT_PLAIN_NAMES])
        f->unnamed = list_print_names(print.to, &list);
    else if (options->value[OPT_OPENMETRICS])
        f->unnamed = list_print_metrics(print.to, &list);
    else if (f->survey.scan.count)
        list_print_table(print.to, &list);
    else if (list.complete && !list.late && isatty(STDERR_FILENO))
        print_no_locks_found(f, list.runs);
    return print_flush_to_stdout(&print, process, why);
}

/* With --late, reports unreadable locks as errors, because any of them could be an overdue job.
 * Problems of single quorum members are printed only with -v: a majority knows all jobs, so one
 * unreachable member should not make cron send mail. */
static void print_errors_for_unread_locks(struct survey *s) {
    struct error why;

    if (s->hidden) {
        error_set(&why, FAILED, EXIT_REFUSED,
                  "--late cannot read %u lock%s of other users: run it as a user who can%s",
                  s->hidden, s->hidden == 1 ? "" : "s",
                  s->scan.unreadable ? "" : ", or give a PATTERN for your own jobs");
        survey_fail(s, &why);
    }
    if (s->partial) {
        error_set(&why, FAILED, EXIT_UNREACHABLE,
                  "--late cannot read %u lock%s, because the cluster is moving %s: retry soon",
                  s->partial, s->partial == 1 ? "" : "s",
                  s->partial == 1 ? "its slot" : "their slots");
        survey_fail(s, &why);
    }
    if (s->ctx.messages.verbose)
        survey_warn_of_members(s);
}

static void report_unlisted_locks(struct list_command *f) {
    if (f->late.enabled)
        print_errors_for_unread_locks(&f->survey);
    else
        survey_warn_of_unread_locks(&f->survey);
    if (f->unnamed)
        message_note(&f->survey.ctx.messages,
                     "%u lock%s not shown, as this format cannot hold %s: use --json", f->unnamed,
                     f->unnamed == 1 ? " is" : "s are",
                     f->unnamed == 1 ? "its name" : "their names");
    survey_report_gaps(&f->survey);
}

/* ---- the command ---- */

static enum outcome check_options(const struct options *options, ranking **order,
                                  struct error *why) {
    unsigned sort = 0;
    int formats = (options->value[OPT_JSON] != NULL) + (options->value[OPT_PLAIN_NAMES] != NULL) +
                  (options->value[OPT_OPENMETRICS] != NULL);

    if (settings_choice(options, OPT_SORT, &sort, why) != DONE)
        return FAILED;
    *order = orders[sort];
    if (formats > 1)
        return error_set(why, FAILED, EXIT_USAGE,
                         "--json, --names and --openmetrics: use one of them");
    if (options->value[OPT_FOREIGN] && !options->operand_count)
        return error_set(why, FAILED, EXIT_USAGE,
                         "--foreign needs a PATTERN: any string may be a lock of another client");
    if (options->operand_count && !*options->operands[0])
        return error_set(why, FAILED, EXIT_USAGE,
                         "PATTERN is empty: leave it out to see all locks");
    if (options->operand_count && strlen(options->operands[0]) > NAME_MAX_BYTES)
        return error_set(why, FAILED, EXIT_USAGE, "PATTERN is too long: %d bytes at most",
                         NAME_MAX_BYTES);
    return DONE;
}

static enum outcome read_late_option(struct list_command *f, struct error *why) {
    const char *const *given = f->survey.ctx.options->value;

    f->late.enabled = given[OPT_LATE] != NULL;
    if (settings_duration(f->survey.ctx.options, OPT_LATE, &f->late.grace_ms, why) != DONE)
        return FAILED;
    if (f->late.enabled && given[OPT_OPENMETRICS])
        return error_set(why, FAILED, EXIT_USAGE,
                         "--late does not work with --openmetrics: use --runs, and alert on "
                         "vlock_due_timestamp_seconds");
    return DONE;
}

static enum outcome scan_locks(struct list_command *f, struct error *why) {
    const struct options *options = f->survey.ctx.options;
    bool of_runs = f->late.enabled || options->value[OPT_RUNS];
    bool is_data = options->value[OPT_JSON] || options->value[OPT_OPENMETRICS];

    f->survey.scan =
        (struct lock_scan){.pattern = options->operand_count ? options->operands[0] : "*",
                           .strings = options->value[OPT_FOREIGN] != NULL,
                           .histories = of_runs || is_data,
                           .releases = of_runs && !is_data && !options->value[OPT_PLAIN_NAMES],
                           .failures = options->value[OPT_OPENMETRICS] != NULL};
    return survey_run(&f->survey, why);
}

/* Prints the locks found so far even if a signal interrupts the scan. */
int cmd_list(const struct options *options, const struct startup_state *found) {
    struct list_command f = {.unnamed = 0};
    struct survey *survey = &f.survey;
    struct error why = {0};
    ranking *order = NULL;
    enum outcome outcome;

    if (context_init_without_name(&survey->ctx, options, found, &why) != DONE ||
        check_options(options, &order, &why) != DONE || read_late_option(&f, &why) != DONE ||
        context_open_store(&survey->ctx, &why) != DONE)
        return context_end(&survey->ctx, FAILED, &why);
    outcome = scan_locks(&f, &why);
    if (outcome != FAILED) {
        filter_and_sort(&f, order);
        outcome = print_list(&f, &why);
    }
    report_unlisted_locks(&f);
    if (f.late.enabled && survey->scan.count && !survey->status)
        survey->status = EXIT_NO;
    return survey_end(survey, outcome, &why);
}
