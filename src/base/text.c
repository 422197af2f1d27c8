/* text.c - makes strings safe to show, encodes, decodes and compares them. */
#include "base/text.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/workflow.h"

/* These replace <ctype.h>, whose character classes depend on the user's locale. */
static bool is_digit(unsigned char c) {
    return c >= '0' && c <= '9';
}

static bool is_letter(unsigned char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
}

static bool is_control(unsigned char c) {
    return c < 0x20 || c == 0x7f;
}

static int hex_value(char c) {
    if (c >= '0' && c <= '9')
        return c - '0';
    if (c >= 'a' && c <= 'f')
        return c - 'a' + 10;
    if (c >= 'A' && c <= 'F')
        return c - 'A' + 10;
    return -1;
}

size_t text_utf8_char_length(const unsigned char *s) {
    size_t length = s[0] < 0x80 ? 1 : s[0] < 0xe0 ? 2 : s[0] < 0xf0 ? 3 : 4;
    unsigned char low = s[0] == 0xe0 ? 0xa0 : s[0] == 0xf0 ? 0x90 : 0x80;
    unsigned char high = s[0] == 0xed ? 0x9f : s[0] == 0xf4 ? 0x8f : 0xbf;

    if (length == 1)
        return 1;
    if (s[0] < 0xc2 || s[0] > 0xf4 || s[1] < low || s[1] > high)
        return 0;
    for (size_t i = 2; i < length; i++) {
        if (s[i] < 0x80 || s[i] > 0xbf)
            return 0;
    }
    return length;
}

bool text_is_utf8(const char *s) {
    const unsigned char *at = (const unsigned char *)s;
    size_t length = 1;

    while (*at && length > 0) {
        length = text_utf8_char_length(at);
        at += length;
    }
    return length > 0;
}

uint32_t text_code_point(const unsigned char *s, size_t length) {
    static const unsigned char first_bits[] = {0, 0x7f, 0x1f, 0x0f, 0x07};
    uint32_t point = s[0] & first_bits[length];

    for (size_t i = 1; i < length; i++)
        point = point << 6 | (s[i] & 0x3f);
    return point;
}

/* Returns true if a terminal does not show the character as a glyph of its own. Beyond ASCII these
 * are the C1 controls, the line and paragraph separators, the controls for annotations and
 * hieroglyphs, and every Default_Ignorable_Code_Point in Unicode's DerivedCoreProperties.txt. */
static bool is_invisible(uint32_t point) {
    static const struct {
        uint32_t first, last;
    } ranges[] = {
        {0x0000, 0x001f},   {0x007f, 0x009f},   {0x00ad, 0x00ad},   {0x034f, 0x034f},
        {0x061c, 0x061c},   {0x115f, 0x1160},   {0x17b4, 0x17b5},   {0x180b, 0x180f},
        {0x200b, 0x200f},   {0x2028, 0x202e},   {0x2060, 0x206f},   {0x3164, 0x3164},
        {0xfe00, 0xfe0f},   {0xfeff, 0xfeff},   {0xffa0, 0xffa0},   {0xfff0, 0xfffb},
        {0x13430, 0x1343f}, {0x1bca0, 0x1bca3}, {0x1d173, 0x1d17a}, {0xe0000, 0xe0fff},
    };
    size_t i = 0;

    while (i < sizeof ranges / sizeof *ranges && point > ranges[i].last)
        i++;
    return i < sizeof ranges / sizeof *ranges && point >= ranges[i].first;
}

/* Also returns true for a byte from 0x80 to 0x9f that is not part of valid UTF-8: a terminal that
 * does not use UTF-8 may treat it as a C1 control character. */
bool text_has_invisible(const char *text) {
    for (const unsigned char *s = (const unsigned char *)text; *s;) {
        size_t length = text_utf8_char_length(s);

        if (length ? is_invisible(text_code_point(s, length)) : *s >= 0x80 && *s <= 0x9f)
            return true;
        s += length ? length : 1;
    }
    return false;
}

size_t text_escape(char *to, size_t size, const char *from, bool utf8) {
    const unsigned char *s = (const unsigned char *)from;
    const char *line_mark = workflow_find_line_marker(from);
    size_t used = 0;

    if (size == 0)
        return 0;
    while (*s) {
        size_t length = text_utf8_char_length(s);
        bool plain = length == 1 || (length > 1 && utf8);
        size_t bytes = plain ? length : 1; /* how many bytes to copy or to escape together */

        plain = plain && !is_invisible(text_code_point(s, length)) &&
                (const char *)s != line_mark && !workflow_is_marker((const char *)s);
        if ((plain ? bytes : 4 * bytes) > size - 1 - used)
            break;
        for (; bytes > 0; bytes--, s++) {
            if (plain)
                to[used++] = (char)*s;
            else
                used += (size_t)snprintf(to + used, size - used, "\\x%02x", *s);
        }
    }
    to[used] = '\0';
    return used;
}

/* Reads the locale's character set from the environment, as setlocale(3) does. setlocale() itself
 * would also search for locale files, at every start of vlock. */
static bool locale_is_utf8(void) {
    static const char *const variables[] = {"LC_ALL", "LC_CTYPE", "LANG"};
    const char *name = NULL, *codeset;
    size_t length;

    for (size_t i = 0; i < sizeof variables / sizeof *variables && !(name && *name); i++)
        name = getenv(variables[i]);
    if (!name)
        return false;
    codeset = strchr(name, '.');
    codeset = codeset ? codeset + 1 : name; /* ssh from a Mac sets just "UTF-8" */
    length = strcspn(codeset, "@");
    return (length == 5 && strncasecmp(codeset, "utf-8", length) == 0) ||
           (length == 4 && strncasecmp(codeset, "utf8", length) == 0);
}

size_t text_printable(char *to, size_t size, const char *from) {
    const char *at = from;

    while (*at && (unsigned char)*at < 0x80)
        at++;
    /* A table has many cells, and asking for the locale takes longer than escaping one. */
    return text_escape(to, size, from, *at && locale_is_utf8());
}

const char *text_ellipsis(unsigned *columns) {
    bool utf8 = locale_is_utf8();

    *columns = utf8 ? 1 : 3;
    return utf8 ? "…" : "...";
}

/* Returns the number of terminal columns for a code point. Does not use wcwidth(), which needs a
 * locale that may not be installed. When in doubt it overestimates, so that a line still fits. */
static unsigned display_width(uint32_t point) {
    static const struct {
        uint32_t first, last;
        unsigned columns;
    } ranges[] = {
        {0x300, 0x36f, 0}, /* accents */
        {0xe31, 0xe31, 0}, /* Thai marks */
        {0xe34, 0xe3a, 0},   {0xe47, 0xe4e, 0},
        {0, 0x10ff, 1},      {0x1160, 0x11ff, 0}, /* Hangul vowels and finals */
        {0x1200, 0x22ff, 1}, /* Vietnamese, dashes, quotes, currencies, arrows */
        {0x3099, 0x309a, 0}, /* Japanese sound marks */
        {0xff61, 0xffdc, 1}, /* half-width forms */
    };

    for (size_t i = 0; i < sizeof ranges / sizeof *ranges; i++)
        if (point >= ranges[i].first && point <= ranges[i].last)
            return ranges[i].columns;
    return 2;
}

size_t text_fit_columns(const char *text, unsigned columns, unsigned *used) {
    size_t at = 0;

    while (at < columns && text[at] && (unsigned char)text[at] < 0x80)
        at++;
    *used = (unsigned)at;
    while (text[at]) {
        const unsigned char *next = (const unsigned char *)text + at;
        size_t length = text_utf8_char_length(next);
        unsigned width = length ? display_width(text_code_point(next, length)) : 1;

        if (*used + width > columns)
            break;
        *used += width;
        at += length ? length : 1;
    }
    return at;
}

bool text_has_control(const char *s) {
    for (; *s; s++) {
        if (is_control((unsigned char)*s))
            return true;
    }
    return false;
}

bool text_is_plain(const char *s, const char *others) {
    while (is_letter((unsigned char)*s) || is_digit((unsigned char)*s) ||
           (*s && strchr(others, *s)))
        s++;
    return !*s;
}

bool text_percent_encode(char *to, size_t size, const char *from, const char *keep) {
    static const char digits[] = "0123456789ABCDEF";
    size_t used = 0;

    if (size == 0)
        return false;
    for (const unsigned char *s = (const unsigned char *)from; *s; s++) {
        bool plain = is_letter(*s) || is_digit(*s) || strchr(keep, *s);

        if ((plain ? 1U : 3U) > size - 1 - used) {
            to[0] = '\0';
            return false;
        }
        if (plain) {
            to[used++] = (char)*s;
        } else {
            to[used++] = '%';
            to[used++] = digits[*s >> 4];
            to[used++] = digits[*s & 0xf];
        }
    }
    to[used] = '\0';
    return true;
}

/* Returns the byte that is encoded at `from`, and in *width the length of its encoding. Returns 0
 * for a broken escape and for a NUL, plain or escaped, which no string can hold. */
static unsigned char percent_decode_byte(const char *from, size_t length, size_t *width) {
    int high, low;

    *width = 1;
    if (from[0] != '%')
        return (unsigned char)from[0];
    if (length < 3)
        return '\0';
    high = hex_value(from[1]);
    low = hex_value(from[2]);
    *width = 3;
    return high < 0 || low < 0 ? '\0' : (unsigned char)(high * 16 + low);
}

bool text_percent_decode(char *to, size_t size, const char *from, size_t length) {
    size_t used = 0, width;

    if (size == 0)
        return false;
    for (size_t at = 0; at < length; at += width) {
        unsigned char c = percent_decode_byte(from + at, length - at, &width);

        if (c == '\0' || used + 1 >= size) {
            to[0] = '\0';
            return false;
        }
        to[used++] = (char)c;
    }
    to[used] = '\0';
    return true;
}

bool text_copy(char *to, size_t size, const char *from, size_t length) {
    bool fits = length < size;

    if (size == 0)
        return false;
    if (fits)
        memcpy(to, from, length);
    to[fits ? length : 0] = '\0';
    return fits;
}

bool text_parse_number(const char *digits, unsigned long long max, unsigned long long *value) {
    unsigned long long sum = 0;

    if (!digits || !*digits)
        return false;
    for (; *digits; digits++) {
        unsigned long long digit = (unsigned long long)(*digits - '0');

        if (!is_digit((unsigned char)*digits) || digit > max || sum > (max - digit) / 10)
            return false;
        sum = sum * 10 + digit;
    }
    *value = sum;
    return true;
}

size_t text_format_decimal(char to[TEXT_DECIMAL_BYTES], uint64_t number) {
    char digits[TEXT_DECIMAL_BYTES], *from = digits + sizeof digits;

    do
        *--from = (char)('0' + number % 10);
    while (number /= 10);
    memcpy(to, from, (size_t)(digits + sizeof digits - from));
    to[digits + sizeof digits - from] = '\0';
    return (size_t)(digits + sizeof digits - from);
}

uint64_t text_hash(const char *bytes, size_t length) {
    uint64_t hash = 0xcbf29ce484222325;

    for (size_t i = 0; i < length; i++)
        hash = (hash ^ (unsigned char)bytes[i]) * 0x100000001b3;
    return hash;
}

const char *text_basename(const char *path) {
    const char *slash = strrchr(path, '/');

    return slash ? slash + 1 : path;
}

bool text_is_in_list(const char *name, const char *list) {
    size_t length = strlen(name);

    for (const char *at = list; length && (at = strstr(at, name)) != NULL; at++)
        if ((at == list || at[-1] == ' ') && (!at[length] || at[length] == ' '))
            return !strchr(name, ' ');
    return false;
}

bool text_begins(const char *s, const char *prefix) {
    if (!s)
        return false;
    while (*prefix && *prefix == *s++)
        prefix++;
    return !*prefix;
}

bool text_is_url(const char *s) {
    const char *colon = strchr(s, ':');

    return (colon && (text_begins(colon, "://") || strchr(colon, '@'))) || strstr(s, "password=");
}

/* Returns the end of the first key "password" in `s`, or that of `s`. A longer word or a path, such
 * as password-file or password/a, is not that key. */
static const char *find_end_of_password_key(const char *s) {
    for (const char *at = s; (at = strcasestr(at, "password")) != NULL;) {
        at += strlen("password");
        if (!text_is_plain((char[]){*at, '\0'}, "-_./"))
            return at;
    }
    return strchr(s, '\0');
}

const char *text_cut_password(const char *value) {
    static char cut[256];
    const char *end = find_end_of_password_key(value), *colon = strchr(value, ':');

    if (colon && colon < end && strchr(colon, '@'))
        end = colon;
    if (!*end)
        return value;
    snprintf(cut, sizeof cut, "%.*s...", (int)(end - value), value);
    return cut;
}

void text_hide_tokens(char *text) {
    enum { DIGITS = 32, VISIBLE = 8 };

    for (char *at = strstr(text, "vl1:"); at; at = strstr(at, "vl1:")) {
        at += strlen("vl1:");
        if (strspn(at, "0123456789abcdef") >= DIGITS)
            memset(at + VISIBLE, '*', DIGITS - VISIBLE);
    }
}

void text_redact(char *text, const char *secret) {
    enum { MIN_BYTES = 6, PREFIX_BYTES = 16 };
    size_t prefix_length = strnlen(secret, PREFIX_BYTES);
    char *at = text;

    while (prefix_length >= MIN_BYTES && (at = memmem(at, strlen(at), secret, prefix_length)))
        for (const char *next = secret; *next && *at == *next; next++)
            *at++ = '*';
}
