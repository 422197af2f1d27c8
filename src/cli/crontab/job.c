/* job.c - splits a job's line, finds the programs that it calls, and refuses what is not safe. */
#include "cli/crontab/job.h"

#include <string.h>

#include "base/shelltext.h"
#include "base/text.h"
#include "conf/stray.h"
#include "store/job.h"

/* Returns the word after the one at `at`. */
static const char *next_word(const char *at) {
    at += strcspn(at, CRONTAB_BLANKS);
    return at + strspn(at, CRONTAB_BLANKS);
}

static int count_fields(const char *line) {
    return *line == '@' ? 1 : FIELDS;
}

/* ---- what it calls ---- */

/* Returns true if `text` has `program` as a word, alone or in a folder of programs. */
static bool mentions(const char *text, const char *program) {
    for (const char *at = text; (at = strstr(at, program)) != NULL; at++) {
        bool begins = at == text || strchr(" \t'\";&|(", at[-1]) ||
                      (at - text >= 4 && text_begins(at - 4, "bin/"));

        if (begins && strchr(" \t'\";&|)", at[strlen(program)]))
            return true;
    }
    return false;
}

/* Returns true if `name` is a program that starts one of its arguments. */
static bool is_starter(const char *name) {
    return mentions("ash bash busybox chronic chrt cronic dash doas env flock invoke-rc.d ionice "
                    "nice nohup run-one runuser service setsid sh start su sudo systemctl "
                    "systemd-cat taskset time timeout",
                    name);
}

static bool calls(const char *command, const char *program) {
    char name[SHELL_NAME_BYTES];
    bool starts = false;

    for (const char *at = command; *at;)
        if (shell_next_program(&at, name)) {
            if (strcmp(name, program) == 0)
                return true;
            starts = starts || is_starter(name);
        }
    return starts && mentions(command, program);
}

/* Returns true for `ANYTHING vlock [OPTION...] run`, whatever starts it. */
static bool has_run(const char *command, const char *vlock) {
    struct shell_token token;
    bool after_vlock = false, after_option = false;

    while (shell_next(&command, &token)) {
        if (after_vlock && strcmp(token.name, "run") == 0)
            return true;
        after_vlock =
            token.kind == SHELL_WORD &&
            (strcmp(token.name, vlock) == 0 || (after_vlock && (after_option || *token.at == '-')));
        after_option = *token.at == '-';
    }
    return false;
}

const char *crontab_job_calls(const char *line, bool system, const char *own) {
    const char *const names[] = {"vlock", "valkey-lock", own};
    const char *command = line;

    for (int words = count_fields(line) + system; words > 0; words--)
        command = next_word(command);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (calls(command, names[i]) || has_run(command, names[i]))
            return "vlock";
    if (calls(command, "run-parts"))
        return "run-parts";
    return calls(command, "anacron") ? "anacron" : NULL;
}

/* ---- its parts ---- */

static enum outcome refuse(struct error *why, const char *reason) {
    return error_set(why, FAILED, EXIT_DATA, "%s", reason);
}

enum outcome crontab_job_too_long(struct error *why) {
    return error_set(
        why, FAILED, EXIT_DATA,
        "it would have more than %d bytes, which is too long for cron: " CRONTAB_USE_SCRIPT,
        CRONTAB_LINE_MAX);
}

/* Moves *at behind the schedule. The parser's message repeats a field, so it only gets what looks
 * like fields: a short schedule ends with a part of the command. */
static enum outcome read_schedule(const char **at, struct crontab_job *job, struct error *why) {
    int missing = count_fields(*at);
    char *end = job->when;

    for (; missing > 0 && **at; missing--, *at = next_word(*at)) {
        end = stpcpy(end, end > job->when ? " " : "");
        end = mempcpy(end, *at, strcspn(*at, CRONTAB_BLANKS));
    }
    *end = '\0';
    if (stray_unseen(job->when))
        return error_set(why, FAILED, EXIT_DATA, "its schedule %s", stray_unseen(job->when));
    if (missing || !text_is_plain(job->when, " *?,-/@#~"))
        return refuse(why, "it does not begin with a schedule: write five fields, or a name such "
                           "as @daily, and the command on the same line");
    if (end - job->when >= JOB_WHEN_BYTES)
        return error_set(why, FAILED, EXIT_DATA,
                         "its schedule has more than %d bytes: write its lists as ranges or steps",
                         JOB_WHEN_BYTES - 1);
    if (schedule_parse(job->when, &job->schedule, why) == DONE)
        return DONE;
    why->status = EXIT_DATA;
    return FAILED;
}

/* Moves *at behind the user, if the form has one. */
static enum outcome read_user(const char **at, bool system, struct crontab_job *job,
                              struct error *why) {
    char *user = job->user;

    text_copy(user, sizeof job->user, *at, strcspn(*at, CRONTAB_BLANKS));
    if (system) {
        *at = next_word(*at);
        return text_is_plain(user, "._-@$:\\")
                   ? DONE
                   : refuse(why, "no user follows its schedule: add one, or read the file from "
                                 "stdin without --system");
    }
    if (strcmp(user, "root") == 0 || strcmp(user, "www-data") == 0 || strcmp(user, "nobody") == 0)
        return error_set(why, FAILED, EXIT_DATA,
                         "its command begins with the user '%s': for a file of /etc/cron.d, add "
                         "--system",
                         user);
    *user = '\0';
    return DONE;
}

/* Writes the command as Debian's cron gives it to the shell. Returns false if that cuts it. */
static bool unescape(char *to, const char *from) {
    for (; *from && *from != '%'; from++) {
        from += *from == '\\' && (from[1] == '%' || from[1] == '\\');
        *to++ = *from;
    }
    *to = '\0';
    return !*from;
}

/* Returns true if a shell, too, ends the command at its first '#', or if there is none. */
static bool ends_at_hash(const char *command) {
    const char *hash = strchr(command, '#'), *at = command;
    struct shell_token token;

    if (!hash)
        return true;
    if (hash > command && !strchr(CRONTAB_BLANKS ";&", hash[-1]))
        return false;
    while (shell_next(&at, &token) && at <= hash)
        continue;
    return token.kind == SHELL_COMMENT;
}

static enum outcome read_command(const char *at, struct crontab_job *job, struct error *why) {
    size_t length = strcspn(at, "#");

    if (!unescape(job->command, at))
        return refuse(why, "it has a % without a backslash, where most crons end the command: "
                           "write \\% for a percent sign, or " CRONTAB_USE_SCRIPT);
    if (!ends_at_hash(at) || !ends_at_hash(job->command))
        return refuse(why, "it has a # that begins no comment, where BusyBox's cron ends the "
                           "command: " CRONTAB_USE_SCRIPT);
    job->comment = at[length] ? at + length : NULL;
    while (length && strchr(CRONTAB_BLANKS, at[length - 1]))
        length--;
    text_copy(job->command, sizeof job->command, at, length);
    if (!length)
        return refuse(why, "it has no command: add one, or remove the line");
    if (*at == '-')
        return refuse(why, "its command begins with '-', which cronie takes for an option: remove "
                           "the option");
    if (*at == '*' || *at == '?')
        return refuse(why, "its schedule has a sixth field: remove the seconds or the year");
    if (at[length - 1] == '\\')
        return refuse(why, "its command ends with a backslash, which crons read differently: "
                           "write it on one line, or " CRONTAB_USE_SCRIPT);
    return DONE;
}

enum outcome crontab_job_read(const char *line, bool system, struct crontab_job *job,
                              struct error *why) {
    if (strlen(line) > CRONTAB_LINE_MAX)
        return crontab_job_too_long(why);
    if (read_schedule(&line, job, why) != DONE || read_user(&line, system, job, why) != DONE)
        return FAILED;
    return read_command(line, job, why);
}
