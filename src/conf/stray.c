/* stray.c - finds stray bytes in a value. */
#include "conf/stray.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/text.h"

static const struct {
    char byte;
    const char *at_end, *at_beginning;
} strays[] = {
    {'\r', "ends with a carriage return: remove the carriage return",
     "begins with a carriage return: remove the carriage return"},
    {'\n', "ends with a newline: remove the newline", "begins with a newline: remove the newline"},
    {' ', "ends with a space: remove the space", "begins with a space: remove the space"},
    {'\t', "ends with a tab: remove the tab", "begins with a tab: remove the tab"},
    {'"', "ends with a quote: remove the quote", "begins with a quote: remove the quote"},
    {'\'', "ends with a quote: remove the quote", "begins with a quote: remove the quote"},
};

/* Returns true for Unicode's non-ASCII spaces, except the no-break ones, and for the blank Braille
 * pattern. */
static bool is_non_ascii_breaking_space(uint32_t point) {
    return point == 0x1680 || (point >= 0x2000 && point <= 0x200a) || point == 0x205f ||
           point == 0x2800 || point == 0x3000;
}

/* Returns true if the invisible character `point` is needed to render the characters next to it.
 * Emoji need variation selectors and joiners, and scripts such as Persian need joiners. */
static bool is_invisible_part_of_emoji_or_word(uint32_t before, uint32_t point,
                                               unsigned char next) {
    if (point >= 0xfe00 && point <= 0xfe0f)
        return before >= 0x2000;
    return (point == 0x200c || point == 0x200d) && before >= 0x600 && next >= 0x80;
}

const char *stray_describe_invisible(const char *value) {
    const unsigned char *at = (const unsigned char *)value;
    uint32_t before = 0;

    while (*at) {
        size_t length = text_utf8_char_length(at);
        uint32_t point = length ? text_code_point(at, length) : 0;
        char character[5];

        if (!length)
            return "is not UTF-8: save it as UTF-8";
        if (point == 0xfeff)
            return before ? "has a byte order mark: remove the mark"
                          : "begins with a byte order mark: remove the mark";
        if (point == 0xa0 || point == 0x2007 || point == 0x202f)
            return "has a no-break space: remove it";
        if (point >= 0x300 && point <= 0x36f && before < 0x80)
            return "has an accent that is stored apart from its letter: type the letter again";
        text_copy(character, sizeof character, (const char *)at, length);
        at += length;
        if (length > 1 && (is_non_ascii_breaking_space(point) || text_has_invisible(character)) &&
            !is_invisible_part_of_emoji_or_word(before, point, *at))
            return "has an invisible character: type it again";
        before = point;
    }
    return NULL;
}

/* "a # b", "a ;b", "a# b" and "a // b" have a comment; "a#b" has none. */
static bool has_comment(const char *value) {
    for (const char *at = value; *at; at++) {
        bool after_blank = at > value && (at[-1] == ' ' || at[-1] == '\t');

        if (*at == '#' || *at == ';'
                ? after_blank || strpbrk(at, " \t")
                : after_blank && (text_begins(at, "//") || text_begins(at, "/*")))
            return true;
    }
    return false;
}

/* A word processor replaces " and ' with U+2018 to U+201F. */
static bool begins_with_curly_quote(const char *value) {
    return text_begins(value, "\xe2\x80") && (unsigned char)value[2] >= 0x98 &&
           (unsigned char)value[2] <= 0x9f;
}

const char *stray_describe_any(const char *value) {
    size_t length = strlen(value);
    char first = *value, last = length ? value[length - 1] : '\0';

    if ((length > 1 && first == last && (first == '"' || first == '\'')) ||
        begins_with_curly_quote(value))
        return "is in quotes: remove the quotes";
    for (size_t i = 0; length && i < sizeof strays / sizeof *strays; i++) {
        if (last == strays[i].byte)
            return strays[i].at_end;
        if (first == strays[i].byte)
            return strays[i].at_beginning;
    }
    return has_comment(value) ? STRAY_COMMENT : stray_describe_invisible(value);
}

/* ---- a token in the wrong place ---- */

static bool contains_vlock_token(const char *text) {
    const char *token = strstr(text, "vl1:");

    return token && strspn(token + strlen("vl1:"), "0123456789abcdef") == 32;
}

static bool is_token_file_content(const char *text) {
    return strstr(text, "version=") && strstr(text, "token=");
}

const char *stray_describe_formatted_token(const char *text) {
    if (strstr(text, "VLOCK_TOKEN="))
        return "holds the variables that acquire --format has printed: load them into the "
               "environment, as eval does for --format shell";
    return strstr(text, "\"token\":") ? "holds the JSON that acquire --format has printed: put "
                                        "only its field 'token' into VLOCK_TOKEN"
                                      : NULL;
}

const char *stray_describe_token(const char *value) {
    const char *stray = stray_describe_formatted_token(value);

    if (is_token_file_content(value))
        return "holds the content of a token file: name that file with --token-file or "
               "VLOCK_TOKEN_FILE instead";
    if (stray || (stray = stray_describe_any(value)))
        return stray;
    return contains_vlock_token(value) && !text_begins(value, "vl1:")
               ? "has other text before the token: remove all that comes before 'vl1:'"
               : NULL;
}

const char *stray_describe_token_as_path(const char *path) {
    if (stray_describe_formatted_token(path))
        return stray_describe_formatted_token(path);
    if (is_token_file_content(path))
        return "holds the content of a token file: give the file's path instead";
    return contains_vlock_token(path) ? "holds a token, not a path: use VLOCK_TOKEN for it" : NULL;
}
