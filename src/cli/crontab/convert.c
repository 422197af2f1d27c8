/* convert.c - goes through the lines of a crontab, names its jobs, and writes them anew. */
#include "cli/crontab/convert.h"

#include <ctype.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/shelltext.h"
#include "base/text.h"
#include "base/textfile.h"
#include "cli/crontab/job.h"

#define EACH_HOST "# vlock: each host"

enum { PROGRAM_MAX_BYTES = 32, HASH_DIGITS = 6, NAME_BYTES = 80 };

/* The names PROGRAM-HASH, PROGRAM-HASH-2 and so on are in use, up to this number. */
struct stem {
    uint64_t key; /* text_hash() of PROGRAM-HASH */
    unsigned long number;
};

struct conversion {
    const struct crontab_terms *terms;
    FILE *to;
    struct crontab_report *report; /* the next one */
    struct stem *stems;            /* room for two for each line */
    size_t stem_count;
    unsigned line;
    bool each_host; /* the comment stands before the next job */
    /* The lines whose variables count for the jobs that follow; 0: there is none. */
    unsigned zone_line, shell_line, home_line;
};

static void report(struct conversion *c, enum crontab_fate fate, const char *text,
                   const char *more) {
    c->report->line = c->line;
    c->report->fate = fate;
    snprintf(c->report->text, sizeof c->report->text, "%s%s", text, more);
    c->report++;
}

/* ---- the text as a whole ---- */

/* Returns what no cron can read in the line at `at`, and what to do; or NULL. */
static const char *find_fault(const char *at, size_t length) {
    if (text_begins(at, TEXTFILE_MARK))
        return "begins with a byte order mark, which cron misreads: save the file as UTF-8 "
               "without one";
    if (text_begins(at, "\xff\xfe") || text_begins(at, "\xfe\xff"))
        return "begins with the byte order mark of UTF-16, which cron misreads: save the file as "
               "UTF-8 without one";
    if (memchr(at, '\0', length))
        return "has a NUL byte, as UTF-16 has: save the file as UTF-8 text";
    if (memchr(at, '\r', length))
        return "has a carriage return, which cron misreads: save the file with Unix line ends";
    return NULL;
}

/* Replaces each line feed by a NUL, and counts the lines. */
static enum outcome split(char *text, size_t length, unsigned *count, struct error *why) {
    for (char *at = text, *end; at < text + length; at = end + 1) {
        const char *fault;

        end = memchr(at, '\n', (size_t)(text + length - at));
        end = end ? end : text + length;
        *end = '\0';
        fault = find_fault(at, (size_t)(end - at));
        if (++*count > CRONTAB_MAX_LINES)
            return error_set(why, FAILED, EXIT_DATA,
                             "the crontab has more than %d lines: convert it in parts",
                             CRONTAB_MAX_LINES);
        if (fault)
            return error_set(why, FAILED, EXIT_DATA, "line %u %s", *count, fault);
    }
    return DONE;
}

/* ---- comments and variables ---- */

/* Case and blanks do not count, and a reason may follow. */
static bool says_each_host(const char *comment) {
    for (const char *wanted = EACH_HOST; *wanted; wanted++) {
        comment += strspn(comment, "#" CRONTAB_BLANKS);
        if (*wanted != '#' && *wanted != ' ' && tolower((unsigned char)*comment++) != *wanted)
            return false;
    }
    return true;
}

/* Returns false if `line` sets no variable. Its name and its value may stand in quotes. */
static bool read_variable(const char *line, char name[NAME_BYTES], char *value, size_t size) {
    size_t quoted = *line == '"' || *line == '\'';
    size_t length = strcspn(line + quoted, quoted ? "\"'" : "=" CRONTAB_BLANKS);
    const char *at = line + quoted + length;

    text_copy(name, NAME_BYTES, line + quoted, length);
    at += quoted && *at;
    at += strspn(at, CRONTAB_BLANKS);
    if (*at != '=')
        return false;
    at += 1 + strspn(at + 1, "\"'" CRONTAB_BLANKS);
    text_copy(value, size, at, strcspn(at, "\"'" CRONTAB_BLANKS));
    return true;
}

/* Returns true for a SHELL that reads the words of a converted line otherwise than sh does. */
static bool is_foreign_shell(const char *path) {
    static const char *const names[] = {"csh",  "bsd-csh", "nu",   "elvish", "xonsh",
                                        "node", "tcsh",    "fish", "rbash",  "pwsh",
                                        "perl", "php",     "ruby", "python"};
    const char *slash = strrchr(path, '/'), *name = slash ? slash + 1 : path;

    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (text_begins(name, names[i]) && !isalpha((unsigned char)name[strlen(names[i])]))
            return true;
    return false;
}

/* Returns true if `line` is no job, and notes what it means for the jobs that follow. */
static bool note_other(struct conversion *c, const char *line) {
    char name[NAME_BYTES], value[CRONTAB_LINE_MAX + 1];
    const char *home = c->terms->home;

    if (!*line || *line == '#') {
        c->each_host = c->each_host || says_each_host(line);
        return true;
    }
    if (!read_variable(line, name, value, sizeof value))
        return false;
    if (strcmp(name, "TZ") == 0 || strcmp(name, "CRON_TZ") == 0)
        c->zone_line = c->line;
    else if (strcmp(name, "SHELL") == 0)
        c->shell_line = is_foreign_shell(value) ? c->line : 0;
    else if (strcmp(name, "XDG_CONFIG_HOME") == 0 ||
             (strcmp(name, "HOME") == 0 && home && strcmp(value, home) != 0))
        c->home_line = c->line;
    else if (strcmp(name, "VLOCK_URL") == 0 && !strstr(c->terms->store, " -u "))
        report(c, CRONTAB_DOUBTED,
               "its VLOCK_URL overrides the store of vlock.conf, except under BusyBox's cron",
               ": remove it");
    else if (strcmp(name, "BASH_ENV") == 0)
        report(c, CRONTAB_DOUBTED, "bash will read BASH_ENV twice, and also where a job is skipped",
               ": see that the file prints nothing, and does not set SHELL");
    return true;
}

/* ---- names ---- */

static struct stem *find_stem(struct conversion *c, const char *name, size_t length) {
    uint64_t key = text_hash(name, length);

    for (size_t i = 0; i < c->stem_count; i++)
        if (c->stems[i].key == key)
            return &c->stems[i];
    c->stems[c->stem_count] = (struct stem){.key = key};
    return &c->stems[c->stem_count++];
}

/* If `line` was converted earlier, keeps a new job from getting its name: the two would count as
 * one. The name stands before -c. */
static void reserve_name(struct conversion *c, const char *line) {
    const char *end = *line == '#' ? NULL : strstr(line, " -c "), *name = end, *stem_end = NULL;
    unsigned long number;
    struct stem *stem;

    while (name && name > line && name[-1] != ' ')
        name--;
    for (const char *at = name; at && at < end; at++)
        if (*at == '-' && strspn(at + 1, "0123456789abcdef") == HASH_DIGITS)
            stem_end = at + 1 + HASH_DIGITS;
    if (!stem_end)
        return;
    number = *stem_end == '-' ? strtoul(stem_end + 1, NULL, 10) : 1;
    number = number > 1 && number < UINT32_MAX / 2 ? number : 1;
    stem = find_stem(c, name, (size_t)(stem_end - name));
    if (stem->number < number)
        stem->number = number;
}

/* Writes PROGRAM-HASH, and returns its length. */
static size_t make_stem(const struct crontab_job *job, char name[NAME_BYTES]) {
    char program[SHELL_NAME_BYTES], all[sizeof *job];
    size_t length = 0;
    uint64_t hash;

    shell_program(job->command, program);
    for (const char *at = program; *at && length < PROGRAM_MAX_BYTES; at++)
        if (isalnum((unsigned char)*at) || (length && strchr("._-", *at)))
            name[length++] = *at;
    hash = text_hash(all, (size_t)snprintf(all, sizeof all, "%s\n%s\n%s", job->when, job->user,
                                           job->command));
    return length + (size_t)snprintf(name + length, NAME_BYTES - length, "%s-%06x",
                                     length ? "" : "job",
                                     (unsigned)((hash ^ hash >> 24 ^ hash >> 48) & 0xffffff));
}

/* Writes the name as a word for the shell. */
static void make_name(struct conversion *c, const struct crontab_job *job, char name[NAME_BYTES]) {
    size_t length = make_stem(job, name);
    unsigned long number = ++find_stem(c, name, length)->number;

    if (number > 1)
        length += (size_t)snprintf(name + length, NAME_BYTES - length, "-%lu", number);
    if (!c->terms->system)
        snprintf(name + length, NAME_BYTES - length, "-\"$LOGNAME\"");
}

/* ---- jobs ---- */

/* Returns the new line, to be freed; NULL without memory. */
static char *make_line(const struct crontab_terms *terms, const struct crontab_job *job,
                       const char *name) {
    char *line = NULL;
    size_t length;
    FILE *to = open_memstream(&line, &length);

    if (!to)
        return NULL;
    fprintf(to, "%s %s%s", job->when, job->user, *job->user ? " " : "");
    shell_put_word(to, terms->vlock);
    fprintf(to, " run -n -E 0 --leave-children --on-lost warn%s --once '%s' %s -c ", terms->store,
            job->when, name);
    shell_put_quoted(to, job->command);
    if (job->comment)
        fprintf(to, " %s", job->comment);
    if (fclose(to) == 0)
        return line;
    free(line);
    return NULL;
}

/* Refuses a job that is good in itself, for the sake of a variable or of its user. */
static enum outcome check_setting(const struct conversion *c, const struct crontab_job *job,
                                  struct error *why) {
    const char *owner = c->terms->owner;

    if (c->zone_line)
        return error_set(why, FAILED, EXIT_DATA,
                         "line %u sets a time zone, which crons read differently: remove that "
                         "line, or write 'vlock run --once' by hand",
                         c->zone_line);
    if (c->shell_line)
        return error_set(why, FAILED, EXIT_DATA,
                         "the SHELL of line %u does not read a line as sh does: " CRONTAB_USE_SCRIPT
                         ", and remove that line",
                         c->shell_line);
    if (owner && (c->home_line || (*job->user && strcmp(job->user, owner) != 0)))
        return error_set(why, FAILED, EXIT_CONFIG,
                         "only your own vlock.conf names the store, and the job of line %u has "
                         "another %s: use -u, --config, or /etc/vlock/vlock.conf",
                         c->line, c->home_line ? "HOME or XDG_CONFIG_HOME" : "user");
    return DONE;
}

/* If a day field is a star with a step, most crons want both day fields to match, and BusyBox's
 * one. */
static bool has_disputed_days(const struct schedule *schedule) {
    return schedule->needs_both_days && schedule->values[FIELD_DAY] != 0xfffffffe &&
           schedule->values[FIELD_WEEKDAY] != 0x7f;
}

/* Writes the job's new line. FAILED/65 if it is to be copied instead. */
static enum outcome convert_job(struct conversion *c, const char *line, struct error *why) {
    char name[NAME_BYTES], *made;
    struct crontab_job job;
    bool fits;

    if (crontab_job_read(line, c->terms->system, &job, why) != DONE ||
        check_setting(c, &job, why) != DONE)
        return FAILED;
    make_name(c, &job, name);
    made = make_line(c->terms, &job, name);
    if (!made)
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    fits = strlen(made) <= CRONTAB_LINE_MAX;
    if (fits) {
        fprintf(c->to, "%s\n", made);
        report(c, CRONTAB_CONVERTED, name,
               has_disputed_days(&job.schedule)
                   ? ", only on days that match both day fields, also under BusyBox's cron"
                   : "");
    }
    free(made);
    return fits ? DONE : crontab_job_too_long(why);
}

/* Returns true if the job of `line` is meant to stay as it is. */
static bool is_left(struct conversion *c, const char *line) {
    const char *slash = strrchr(c->terms->vlock, '/');
    const char *called = crontab_job_calls(line, c->terms->system, slash + 1);
    bool marked = c->each_host;

    for (const char *hash = strchr(line, '#'); hash && !marked; hash = strchr(hash + 1, '#'))
        marked = says_each_host(hash);
    c->each_host = false;
    if (called && strcmp(called, "vlock") == 0)
        report(c, CRONTAB_LEFT, "it calls vlock already", "");
    else if (marked)
        report(c, CRONTAB_LEFT, "each host runs it, as its comment says", "");
    else if (strncasecmp(line, "@reboot", strlen("@reboot")) == 0)
        report(c, CRONTAB_LEFT, "each host runs it at @reboot", "");
    else if (called)
        report(c, CRONTAB_LEFT, "each host runs it, because it calls ", called);
    else
        return false;
    return true;
}

static enum outcome convert_line(struct conversion *c, const char *whole, struct error *why) {
    const char *line = whole + strspn(whole, CRONTAB_BLANKS);

    if (!note_other(c, line) && !is_left(c, line)) {
        if (convert_job(c, line, why) == DONE)
            return DONE;
        if (why->status != EXIT_DATA)
            return FAILED;
        report(c, CRONTAB_REFUSED, why->text, "");
    }
    fprintf(c->to, "%s\n", whole);
    return DONE;
}

static enum outcome convert_lines(struct conversion *c, const char *lines, unsigned count,
                                  struct error *why) {
    const char *at = lines;

    for (unsigned i = 0; i < count; i++, at += strlen(at) + 1)
        reserve_name(c, at + strspn(at, CRONTAB_BLANKS));
    for (c->line = 1, at = lines; c->line <= count; c->line++, at += strlen(at) + 1)
        if (convert_line(c, at, why) != DONE)
            return FAILED;
    return DONE;
}

enum outcome crontab_convert(const char *text, size_t length, const struct crontab_terms *terms,
                             FILE *to, struct crontab_report **reports, struct error *why) {
    struct conversion c = {.terms = terms, .to = to};
    enum outcome outcome = FAILED;
    unsigned count = 0;
    char *lines;

    *reports = NULL;
    if (length > CRONTAB_MAX_BYTES)
        return error_set(why, FAILED, EXIT_DATA,
                         "the crontab has more than %d bytes: convert it in parts",
                         CRONTAB_MAX_BYTES);
    lines = malloc(length + 1);
    if (!lines)
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    if (split(memcpy(lines, text, length), length, &count, why) == DONE) {
        c.report = *reports = calloc(count + 1, sizeof **reports);
        c.stems = calloc(2 * (size_t)count + 1, sizeof *c.stems);
        outcome = c.report && c.stems ? convert_lines(&c, lines, count, why)
                                      : error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    }
    free(c.stems);
    free(lines);
    return outcome;
}
