/* schedule_text.c - parses a schedule, and says which field is wrong. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"
#include "lock/schedule.h"
#include "store/job.h"

#define SPACES    " \t"
#define TIMER_KEY "OnCalendar="

static const char *const months[] = {"january",  "february", "march",  "april",     "may",
                                     "june",     "july",     "august", "september", "october",
                                     "november", "december", NULL};
static const char *const weekdays[] = {"sunday",   "monday", "tuesday",  "wednesday",
                                       "thursday", "friday", "saturday", NULL};

static const struct field {
    const char *title;
    int min, max;
    const char *const *names; /* names for the values, starting at `min` */
    const char *values;       /* the valid values, for messages */
} fields[FIELDS] = {
    [FIELD_MINUTE] = {"minute", 0, 59, NULL, "0 to 59"},
    [FIELD_HOUR] = {"hour", 0, 23, NULL, "0 to 23"},
    [FIELD_DAY] = {"day of month", 1, 31, NULL, "1 to 31"},
    [FIELD_MONTH] = {"month", 1, 12, months, "1 to 12 or jan to dec"},
    [FIELD_WEEKDAY] = {"day of week", 0, 7, weekdays, "0 to 7 or sun to sat"},
};

/* ---- one field ---- */

enum fault { FAULT_NONE, FAULT_VALUE, FAULT_BACKWARDS, FAULT_STEP };

static bool begins_with_wildcard(const char *text) {
    return *text == '*' || *text == '?';
}

/* Each read_*() function advances *at past what it has read. This one returns -1 if there is no
 * digit. */
static int read_number(const char **at) {
    enum { LARGE = 1000 }; /* beyond every field, so further digits change nothing */
    int number = isdigit((unsigned char)**at) ? 0 : -1;

    for (; isdigit((unsigned char)**at); ++*at)
        if (number < LARGE)
            number = number * 10 + (**at - '0');
    return number;
}

/* Reads a number of the field, or a name in full or in three letters. Returns -1 for all else. */
static int read_value(const struct field *field, const char **at) {
    size_t length = 0;
    int number;

    while (isalpha((unsigned char)(*at)[length]))
        length++;
    for (int i = 0; field->names && field->names[i]; i++)
        if ((length == 3 || length == strlen(field->names[i])) &&
            strncasecmp(*at, field->names[i], length) == 0) {
            *at += length;
            return field->min + i;
        }
    number = read_number(at);
    return number >= field->min && number <= field->max ? number : -1;
}

/* Reads one element of a list, and adds its values. */
static enum fault read_range(const struct field *field, const char **at, uint64_t *values) {
    int first = field->min, last = field->max, step = 1;

    if (begins_with_wildcard(*at)) {
        ++*at;
    } else {
        first = read_value(field, at);
        if (**at == '-') {
            ++*at;
            last = read_value(field, at);
        } else if (**at != '/') {
            last = first;
        }
    }
    if (first < 0 || last < 0)
        return FAULT_VALUE;
    if (first > last)
        return FAULT_BACKWARDS;
    if (**at == '/') {
        ++*at;
        step = read_number(at);
    }
    if (step < 1)
        return FAULT_STEP;
    for (int value = first; value <= last; value += step)
        *values |= (uint64_t)1 << value;
    return FAULT_NONE;
}

static enum fault parse_field(const struct field *field, const char *word, uint64_t *values) {
    for (;; word++) {
        enum fault fault = read_range(field, &word, values);

        if (fault != FAULT_NONE || *word != ',')
            return fault == FAULT_NONE && *word ? FAULT_VALUE : fault;
    }
}

/* Returns true if `word` uses the L, W or # of other schedulers. The W of "WED" does not count. */
static bool has_cron_extension(const char *word) {
    for (const char *at = word; (at = strpbrk(at, "LWlw")); at++)
        if (!isalpha((unsigned char)at[1]))
            return true;
    return strchr(word, '#') != NULL;
}

static enum outcome refuse_field(enum schedule_field index, const char *word, enum fault fault,
                                 struct error *why) {
    const struct field *field = &fields[index];
    char advice[200];

    if ((index == FIELD_DAY || index == FIELD_WEEKDAY) && has_cron_extension(word))
        snprintf(advice, sizeof advice, "crontab(5) has no L, W or #: use %s", field->values);
    else if (fault == FAULT_BACKWARDS)
        snprintf(advice, sizeof advice, "the range runs backwards: %s",
                 index == FIELD_WEEKDAY ? "end it with 7 for Sunday, or write two, as in 5-7,1-2"
                                        : "write two ranges with a comma between them");
    else if (fault == FAULT_STEP)
        snprintf(advice, sizeof advice, "use a step above 0, as in '*/15 * * * *'");
    else
        snprintf(advice, sizeof advice,
                 "use %s, with the lists, ranges and steps of crontab(5), as in '0 4 * * 1-5'",
                 field->values);
    return error_set(why, FAILED, EXIT_USAGE, "bad %s field '%s' in the schedule of --once: %s",
                     field->title, text_cut_password(word), advice);
}

/* ---- the whole schedule ---- */

/* Returns the fields that a name such as @daily stands for, or NULL. */
static const char *expand_schedule_nickname(const char *name) {
    static const char *const all[][2] = {{"@hourly", "0 * * * *"},   {"@daily", "0 0 * * *"},
                                         {"@midnight", "0 0 * * *"}, {"@weekly", "0 0 * * 0"},
                                         {"@monthly", "0 0 1 * *"},  {"@yearly", "0 0 1 1 *"},
                                         {"@annually", "0 0 1 1 *"}};

    for (size_t i = 0; i < sizeof all / sizeof *all; i++)
        if (strcasecmp(name, all[i][0]) == 0)
            return all[i][1];
    return NULL;
}

struct words {
    char text[JOB_WHEN_BYTES];
    const char *word[FIELDS]; /* the first FIELDS words */
    int count;                /* the number of all words */
};

static void split_words(struct words *words, const char *text) {
    char *rest;

    snprintf(words->text, sizeof words->text, "%s", text);
    words->count = 0;
    for (char *word = strtok_r(words->text, SPACES, &rest); word;
         word = strtok_r(NULL, SPACES, &rest), words->count++)
        if (words->count < FIELDS)
            words->word[words->count] = word;
}

static enum outcome refuse_field_count(const struct words *words, const char *text,
                                       struct error *why) {
    static const char five[] =
        "give the five of a crontab (minute, hour, day of month, month, day of week) in quotes, as "
        "in '0 4 * * *'";

    if (words->count > FIELDS)
        return error_set(why, FAILED, EXIT_USAGE,
                         "the schedule '%s' of --once has %d fields, of which the first may be the "
                         "seconds, and the last the year: %s",
                         text_cut_password(text), words->count, five);
    return error_set(why, FAILED, EXIT_USAGE, "the schedule '%s' of --once has no %s field: %s",
                     text_cut_password(text), fields[words->count].title, five);
}

/* Returns true if `word` is a time, a date or a day of the week as in systemd.time(7). */
static bool is_systemd_calendar_word(const char *word, bool is_only) {
    const char *dash = strchr(word, '-');
    uint64_t days = 0;

    if (isalpha((unsigned char)*word))
        return strstr(word, "..") ||
               (is_only && parse_field(&fields[FIELD_WEEKDAY], word, &days) == FAULT_NONE);
    return !word[strspn(word, "0123456789*,./:~-")] &&
           (strpbrk(word, ":~") || strstr(word, "*-") || strstr(word, "-*") ||
            (dash && !strchr(word, ',') && strchr(dash + 1, '-')));
}

enum outcome schedule_reject_systemd_syntax(const char *text, struct error *why) {
    static const char *const all[][2] = {
        {"minutely", "* * * * *"},       {"hourly", "@hourly"},   {"daily", "@daily"},
        {"weekly", "0 0 * * mon"},       {"monthly", "@monthly"}, {"quarterly", "0 0 1 */3 *"},
        {"semiannually", "0 0 1 */6 *"}, {"yearly", "@yearly"},   {"annually", "@yearly"}};
    static const char *const periods[][2] = {{"hourly", "hour"},
                                             {"daily", "day"},
                                             {"weekly", "week"},
                                             {"monthly", "month"}};
    const char *value = text + (text_begins(text, TIMER_KEY) ? strlen(TIMER_KEY) : 0);
    char advice[80] = "'30 2 * * *' for every day at 02:30";
    bool is_one = value != text;
    struct words words;

    split_words(&words, value);
    for (int i = 0; i < words.count && words.count < FIELDS; i++)
        is_one = is_one || is_systemd_calendar_word(words.word[i], words.count == 1);
    for (size_t i = 0; i < sizeof all / sizeof *all && words.count; i++)
        if (strcmp(words.word[0], all[i][0]) == 0) {
            snprintf(advice, sizeof advice, "'%s'", all[i][1]);
            is_one = true;
        }
    if (!is_one)
        return DONE;
    for (size_t i = 0; i < sizeof periods / sizeof *periods; i++)
        if (strcmp(text, periods[i][0]) == 0)
            return error_set(
                why, FAILED, EXIT_USAGE,
                "bad value '%s' in --once: write '%s', or a crontab's schedule, as in %s", text,
                periods[i][1], advice);
    return error_set(why, FAILED, EXIT_USAGE,
                     "'%s' in --once looks like a value of systemd's " TIMER_KEY
                     ": write the same times as in a crontab, as in %s",
                     text_cut_password(text), advice);
}

enum outcome schedule_parse(const char *text, struct schedule *out, struct error *why) {
    struct schedule schedule = {.follows_clock = false};
    uint64_t *days = &schedule.values[FIELD_WEEKDAY];
    struct words words;

    split_words(&words, text);
    if (words.count && *words.word[0] == '@') {
        const char *meant = words.count == 1 ? expand_schedule_nickname(words.word[0]) : NULL;

        if (!meant)
            return error_set(why, FAILED, EXIT_USAGE,
                             "bad schedule '%s' in --once: use @hourly, @daily, @weekly, @monthly, "
                             "@yearly, or five fields in quotes, as in '0 4 * * *'",
                             text_cut_password(text));
        split_words(&words, meant);
    }
    if (words.count != FIELDS)
        return refuse_field_count(&words, text, why);
    for (enum schedule_field i = 0; i < FIELDS; i++) {
        enum fault fault = parse_field(&fields[i], words.word[i], &schedule.values[i]);

        if (fault != FAULT_NONE)
            return refuse_field(i, words.word[i], fault, why);
    }
    *days = (*days | *days >> 7) & 0x7f; /* 7 is Sunday, too */
    schedule.needs_both_days = begins_with_wildcard(words.word[FIELD_DAY]) ||
                               begins_with_wildcard(words.word[FIELD_WEEKDAY]);
    schedule.follows_clock = begins_with_wildcard(words.word[FIELD_MINUTE]) ||
                             begins_with_wildcard(words.word[FIELD_HOUR]);
    if (!schedule_min_days_apart(&schedule))
        return error_set(why, FAILED, EXIT_USAGE,
                         "the schedule '%s' of --once is never due: correct its day of month "
                         "field, or its month field",
                         text_cut_password(text));
    *out = schedule;
    return DONE;
}
