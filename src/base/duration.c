/* duration.c - reads and writes durations exactly, without floating point. */
#include "base/duration.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

struct unit {
    const char *name;
    int64_t ms;
    const char *spellings[4]; /* other names that people type */
};

/* Sorted from large to small, the order that a compound duration such as 1h30m must follow. */
static const struct unit units[] = {
    {"w", 604800000, {"wk", "wks", "week", "weeks"}},
    {"d", 86400000, {"day", "days"}},
    {"h", 3600000, {"hr", "hrs", "hour", "hours"}},
    {"m", 60000, {"min", "mins", "minute", "minutes"}},
    {"s", 1000, {"sec", "secs", "second", "seconds"}},
    {"ms", 1, {"msec", "msecs"}},
};
/* Formatting starts at DAYS: weeks are read, but never written. */
enum { UNITS = sizeof units / sizeof *units, DAYS = 1, SECONDS = 4 };

/* Adds the number written in `count` digits, times `unit_ms`, to *ms. */
static bool add_integer_part(const char *digits, size_t count, int64_t unit_ms, int64_t *ms) {
    int64_t number = 0;

    for (size_t i = 0; i < count; i++) {
        number = number * 10 + (digits[i] - '0');
        if (number > DURATION_MAX_MS)
            return false;
    }
    return !__builtin_mul_overflow(number, unit_ms, &number) &&
           !__builtin_add_overflow(*ms, number, ms);
}

/* Adds the fraction written in `count` digits after the decimal point, times `unit_ms`, to *ms.
 * Uses integers: in floating point 1.1s would be one millisecond short, and a lease must last as
 * long as the user asked for. */
static bool add_fraction(const char *digits, size_t count, int64_t unit_ms, int64_t *ms) {
    int64_t number = 0, scale = 1;

    while (count > 0 && digits[count - 1] == '0')
        count--;
    /* A week has 2^10 * 5^5 * 189 ms. So a fraction with more than ten digits, the last of them not
     * 0, is never a whole number of milliseconds. The limit also keeps the product below under
     * 2^63. */
    if (count > 10)
        return false;
    for (size_t i = 0; i < count; i++) {
        number = number * 10 + (digits[i] - '0');
        scale *= 10;
    }
    if (number * unit_ms % scale != 0)
        return false;
    return !__builtin_add_overflow(*ms, number * unit_ms / scale, ms);
}

static size_t count_digits(const char *text) {
    return strspn(text, "0123456789");
}

static bool equals_word(const char *word, const char *text, size_t length) {
    return word && strlen(word) == length && memcmp(word, text, length) == 0;
}

static bool matches_unit(const struct unit *unit, const char *text, size_t length) {
    for (size_t i = 0; i < sizeof unit->spellings / sizeof *unit->spellings; i++)
        if (equals_word(unit->spellings[i], text, length))
            return true;
    return equals_word(unit->name, text, length);
}

/* Returns the index of the unit named at `text`, looking only at units[first] and smaller ones;
 * UNITS if there is none. */
static unsigned find_unit_from_index(const char *text, size_t length, unsigned first) {
    while (first < UNITS && !matches_unit(&units[first], text, length))
        first++;
    return first;
}

/* Reads one number and its unit at *text, advances *text past them, and adds them to *ms. *next
 * is the index of the largest unit that may still follow: at first any unit, then only units
 * smaller than the last one. */
static bool parse_number_and_unit(const char **text, unsigned *next, int64_t *ms) {
    const char *whole = *text, *fraction, *name;
    size_t whole_count = count_digits(whole), fraction_count = 0, length;
    unsigned unit;
    bool is_bare;

    fraction = whole + whole_count;
    if (*fraction == '.') {
        fraction_count = count_digits(++fraction);
        /* Accept ".5". Reject "." and "1.", where digits seem to be missing. */
        if (fraction_count == 0)
            return false;
    }
    if (whole_count + fraction_count == 0)
        return false;
    name = fraction + fraction_count;
    is_bare = *next == 0 && !*name; /* a lone number means seconds */
    name += *name == ' ';
    length = strcspn(name, "0123456789. ");
    unit = is_bare ? SECONDS : find_unit_from_index(name, length, *next);
    if (unit == UNITS)
        return false;
    *text = name + length + (name[length] == ' ' && name[length + 1]);
    *next = unit + 1;
    return add_integer_part(whole, whole_count, units[unit].ms, ms) &&
           add_fraction(fraction, fraction_count, units[unit].ms, ms) && *ms <= DURATION_MAX_MS;
}

bool duration_parse(const char *text, int64_t *ms) {
    int64_t sum = 0;
    unsigned next = 0;

    do {
        if (!parse_number_and_unit(&text, &next, &sum))
            return false;
    } while (*text);
    *ms = sum;
    return true;
}

const char *duration_error_advice(const char *text, bool may_be_zero, const char *form) {
    char zeroed[DURATION_TEXT_BYTES] = "";
    size_t used = 0;
    int64_t ms;

    if (duration_parse(text + (*text == '-'), &ms))
        return may_be_zero ? "it must not be negative: use 0 to 104249991d"
                           : "it must be more than 0: use 1ms to 104249991d";
    /* Replace every number with 0 and parse again. If that succeeds, the syntax was right and a
     * value was too large or too precise. */
    for (text += *text == '-'; *text && used + 1 < sizeof zeroed; text++)
        if (!isdigit((unsigned char)*text) || !isdigit((unsigned char)text[1]))
            zeroed[used++] = isdigit((unsigned char)*text) ? '0' : *text;
    zeroed[used] = '\0';
    if (*text || !duration_parse(zeroed, &ms))
        return form;
    return may_be_zero ? "it must be whole milliseconds, from 0 to 104249991d"
                       : "it must be whole milliseconds, from 1ms to 104249991d";
}

bool duration_is_split(const char *number, const char *word) {
    return *number && !number[strspn(number, "0123456789.")] && strlen(word) > 1 &&
           find_unit_from_index(word, strlen(word), 0) < UNITS;
}

/* Writes whole days, hours and minutes, then the rest in seconds. */
static void format_compound(char text[DURATION_TEXT_BYTES], int64_t ms) {
    size_t used = 0;

    for (unsigned i = DAYS; i < SECONDS; i++) {
        if (ms >= units[i].ms)
            used += (size_t)snprintf(text + used, DURATION_TEXT_BYTES - used, "%lld%s",
                                     (long long)(ms / units[i].ms), units[i].name);
        ms %= units[i].ms;
    }
    if (ms == 0 && used > 0)
        return;
    used += (size_t)snprintf(text + used, DURATION_TEXT_BYTES - used, "%lld.%03lld",
                             (long long)(ms / 1000), (long long)(ms % 1000));
    while (text[used - 1] == '0')
        used--;
    if (text[used - 1] == '.')
        used--;
    snprintf(text + used, DURATION_TEXT_BYTES - used, "s");
}

void duration_format(char text[DURATION_TEXT_BYTES], int64_t ms) {
    if (ms <= 0)
        snprintf(text, DURATION_TEXT_BYTES, "0s");
    else if (ms < 1000)
        snprintf(text, DURATION_TEXT_BYTES, "%lldms", (long long)ms);
    else if (ms < 120000 && ms % 1000 == 0) /* 60s and 90s, not 1m and 1m30s */
        snprintf(text, DURATION_TEXT_BYTES, "%llds", (long long)(ms / 1000));
    else
        format_compound(text, ms);
}

void duration_format_rounded(char text[DURATION_TEXT_BYTES], int64_t ms) {
    const struct unit *unit = &units[DAYS];
    int64_t rest_ms;

    if (ms < 10000) {
        duration_format(text, ms < 1000 ? ms : ms - ms % 100);
        return;
    }
    while (ms < unit->ms)
        unit++;
    rest_ms = ms % unit->ms;
    if (unit->ms > 1000 && rest_ms >= unit[1].ms)
        snprintf(text, DURATION_TEXT_BYTES, "%lld%s%lld%s", (long long)(ms / unit->ms), unit->name,
                 (long long)(rest_ms / unit[1].ms), unit[1].name);
    else
        snprintf(text, DURATION_TEXT_BYTES, "%lld%s", (long long)(ms / unit->ms), unit->name);
}
