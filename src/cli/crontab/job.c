/* job.c - parses a job's line, finds the programs it calls, and refuses what is unsafe to
 * convert. */
#include "cli/crontab/job.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/shelltext.h"
#include "base/text.h"
#include "cli/crontab/command.h"
#include "conf/stray.h"
#include "store/job.h"

const char *crontab_next_word(const char *at) {
    at += strcspn(at, CRONTAB_BLANKS);
    return at + strspn(at, CRONTAB_BLANKS);
}

static int schedule_field_count(const char *line) {
    return *line == '@' ? 1 : FIELDS;
}

const char *crontab_skip_schedule(const char *line) {
    line += strspn(line, CRONTAB_BLANKS);
    for (int words = schedule_field_count(line); words > 0; words--)
        line = crontab_next_word(line);
    return line;
}

bool crontab_copy_schedule(const char *line, char when[CRONTAB_LINE_MAX + 1]) {
    const char *at = line + strspn(line, CRONTAB_BLANKS);
    int missing = schedule_field_count(at);
    char *end = when;

    if (crontab_skip_schedule(at) - at > CRONTAB_LINE_MAX)
        at = "";
    for (; missing > 0 && *at; missing--, at = crontab_next_word(at)) {
        end = stpcpy(end, end > when ? " " : "");
        end = mempcpy(end, at, strcspn(at, CRONTAB_BLANKS));
    }
    *end = '\0';
    return !missing;
}

bool crontab_fires_every_day(const struct schedule *schedule) {
    bool all_days = schedule->values[FIELD_DAY] == 0xfffffffe;
    bool all_weekdays = schedule->values[FIELD_WEEKDAY] == 0x7f;

    return schedule->needs_both_days ? all_days && all_weekdays : all_days || all_weekdays;
}

/* ---- the programs that a job calls ---- */

/* Returns true if `text` contains `program` as a whole word, either bare or after "bin/". */
static bool mentions_program(const char *text, const char *program) {
    for (const char *at = text; (at = strstr(at, program)) != NULL; at++) {
        bool begins = at == text || strchr(" \t'\";&|(", at[-1]) ||
                      (at - text >= 4 && text_begins(at - 4, "bin/"));

        if (begins && strchr(" \t'\";&|)", at[strlen(program)]))
            return true;
    }
    return false;
}

static bool calls_program(const char *command, const char *program) {
    char name[SHELL_NAME_BYTES];
    bool starts = false;

    for (const char *at = command; *at;)
        if (shell_next_program(&at, name)) {
            if (strcmp(name, program) == 0)
                return true;
            starts = starts || crontab_is_wrapper_program(name);
        }
    return starts && mentions_program(command, program);
}

/* Returns true if `command` contains `vlock [OPTION...] run` anywhere, even as the arguments of an
 * unknown wrapper. */
static bool command_calls_vlock_run(const char *command, const char *vlock) {
    struct shell_token token;
    bool after_vlock = false, after_option = false;

    while (shell_next_token(&command, &token)) {
        if (after_vlock && strcmp(token.name, "run") == 0)
            return true;
        after_vlock =
            token.kind == SHELL_WORD &&
            (strcmp(token.name, vlock) == 0 || (after_vlock && (after_option || *token.at == '-')));
        after_option = *token.at == '-';
    }
    return false;
}

const char *crontab_find_program_that_prevents_conversion(const char *command,
                                                          const char *vlock_file_name) {
    const char *const names[] = {"vlock", "valkey-lock", vlock_file_name};

    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (calls_program(command, names[i]) || command_calls_vlock_run(command, names[i]))
            return "vlock";
    if (calls_program(command, "run-parts"))
        return "run-parts";
    return calls_program(command, "anacron") ? "anacron" : NULL;
}

/* ---- parsing a job ---- */

static enum outcome refuse_job(struct error *why, const char *reason) {
    return error_set(why, FAILED, EXIT_DATA, "%s", reason);
}

enum outcome crontab_error_too_long(struct error *why) {
    return error_set(
        why, FAILED, EXIT_DATA,
        "it would have more than %d bytes, which is too long for cron: " CRONTAB_USE_SCRIPT,
        CRONTAB_LINE_MAX);
}

/* Returns true if the word at `at`, which follows five time fields, looks like a day of the week or
 * a year. The schedule then starts with a seconds field, as in supercronic and Quartz, or ends with
 * a year. */
static bool is_extra_schedule_field(const char *at, bool system) {
    size_t length = strcspn(at, CRONTAB_BLANKS);
    char text[JOB_WHEN_BYTES];
    struct schedule schedule;

    if (*at == '*' || *at == '?')
        return true;
    if (strchr("-<>|&;#", *crontab_next_word(at))) /* no command follows */
        return false;
    snprintf(text, sizeof text, "* * * * %.*s", (int)strcspn(at, "#L" CRONTAB_BLANKS), at);
    return (isdigit((unsigned char)*at) && strspn(at, "0123456789,-/#L") == length) ||
           (!system && isalpha((unsigned char)*at) &&
            schedule_parse(text, &schedule, NULL) == DONE);
}

/* Parses the schedule, and advances *at past it. Only text that looks like time fields is passed to
 * schedule_parse(), whose error message quotes a field: if fields are missing, that could reveal
 * part of the command. */
static enum outcome read_schedule(const char **at, bool system, struct crontab_job *job,
                                  struct error *why) {
    bool is_whole = crontab_copy_schedule(*at, job->when);

    *at = crontab_skip_schedule(*at);
    if (stray_describe_invisible(job->when))
        return error_set(why, FAILED, EXIT_DATA, "its schedule %s",
                         stray_describe_invisible(job->when));
    if (!is_whole || !text_is_plain(job->when, " *?,-/@#~"))
        return refuse_job(why,
                          "it does not begin with a schedule: write five fields, or a name such "
                          "as @daily, and the command on the same line");
    if (is_extra_schedule_field(*at, system))
        return refuse_job(why,
                          "its schedule has a sixth or a seventh field: remove the seconds and "
                          "the year");
    if (strlen(job->when) >= JOB_WHEN_BYTES)
        return error_set(why, FAILED, EXIT_DATA,
                         "its schedule has more than %d bytes: write its lists as ranges or steps",
                         JOB_WHEN_BYTES - 1);
    if (schedule_parse(job->when, &job->schedule, why) == DONE)
        return DONE;
    why->status = EXIT_DATA;
    return FAILED;
}

/* With `system`, copies the user name to job->user, and advances *at past it. */
static enum outcome read_user(const char **at, bool system, struct crontab_job *job,
                              struct error *why) {
    *job->user = '\0';
    if (!system)
        return DONE;
    text_copy(job->user, sizeof job->user, *at, strcspn(*at, CRONTAB_BLANKS));
    *at = crontab_next_word(*at);
    return text_is_plain(job->user, "._-@$:\\")
               ? DONE
               : refuse_job(why, "no user follows its schedule: add one, or use --no-system");
}

/* Copies the command, removing backslashes as Debian's cron does before it calls the shell. Returns
 * false if cron would cut the command at an unescaped %. */
static bool unescape_like_cron(char *to, const char *from) {
    for (; *from && *from != '%'; from++) {
        from += *from == '\\' && (from[1] == '%' || from[1] == '\\');
        *to++ = *from;
    }
    *to = '\0';
    return !*from;
}

/* Returns true if `command` has no '#', or if a shell reads the first one as the start of a
 * comment. Only then do the shell and BusyBox's cron agree on where the command ends. */
static bool first_hash_starts_comment(const char *command) {
    const char *hash = strchr(command, '#'), *at = command;
    struct shell_token token;

    if (!hash)
        return true;
    if (hash > command && !strchr(CRONTAB_BLANKS ";&", hash[-1]))
        return false;
    while (shell_next_token(&at, &token) && at <= hash)
        continue;
    return token.kind == SHELL_COMMENT;
}

static enum outcome read_command(const char *at, struct crontab_job *job, struct error *why) {
    size_t length = strcspn(at, "#");

    if (!unescape_like_cron(job->command, at))
        return refuse_job(
            why,
            "it has a % without a backslash, where most crons end the command: " CRONTAB_USE_SCRIPT
            ", where a % needs no backslash");
    if (!first_hash_starts_comment(at) || !first_hash_starts_comment(job->command))
        return refuse_job(why, "it has a # that begins no comment, where BusyBox's cron ends the "
                               "command: " CRONTAB_USE_SCRIPT);
    job->command_at = at;
    while (length && strchr(CRONTAB_BLANKS, at[length - 1]))
        length--;
    text_copy(job->command, sizeof job->command, at, length);
    if (!length)
        return refuse_job(why, "it has no command: add one, or remove the line");
    if (*at == '-')
        return refuse_job(why,
                          "its command begins with '-', which cronie takes for an option: remove "
                          "the option");
    if (at[length - 1] == '\\')
        return refuse_job(why, "its command ends with a backslash, which crons read differently: "
                               "write it on one line, or " CRONTAB_USE_SCRIPT);
    return DONE;
}

enum outcome crontab_job_read(const char *line, bool system, struct crontab_job *job,
                              struct error *why) {
    if (strlen(line) > CRONTAB_LINE_MAX)
        return crontab_error_too_long(why);
    if (read_schedule(&line, system, job, why) != DONE ||
        read_user(&line, system, job, why) != DONE)
        return FAILED;
    return read_command(line, job, why);
}
