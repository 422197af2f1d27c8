/* textfile.c - decodes UTF-16, drops byte order marks, and makes all line ends alike. */
#include "base/textfile.h"

#include <stdint.h>
#include <string.h>

#include "base/text.h"

enum { NOT_UTF16 = -1 };

/* Detects UTF-16, and returns the offset of the high byte in a code unit: 0 for big-endian, 1 for
 * little-endian, or NOT_UTF16. Input without a NUL never counts as UTF-16, because a random
 * password may begin like a byte order mark. Without a byte order mark, the first character and
 * most others must be below U+0100. */
static int detect_utf16_byte_order(const unsigned char *bytes, size_t length) {
    size_t small[2] = {0, 0};

    if (length < 2 || !memchr(bytes, 0, length))
        return NOT_UTF16;
    for (size_t at = 0; at + 1 < length; at += 2)
        if (!bytes[at] != !bytes[at + 1])
            small[bytes[at] != 0]++;
    for (int high_byte_index = 0; high_byte_index < 2; high_byte_index++)
        if ((bytes[high_byte_index] == 0xfe && bytes[!high_byte_index] == 0xff) ||
            (!bytes[high_byte_index] && small[high_byte_index] > length / 4))
            return high_byte_index;
    return NOT_UTF16;
}

static size_t encode_utf8(char *to, uint32_t point) {
    static const unsigned char first_bits[] = {0, 0, 0xc0, 0xe0, 0xf0};
    size_t length = point < 0x80 ? 1 : point < 0x800 ? 2 : point < 0x10000 ? 3 : 4;

    for (size_t i = length - 1; i > 0; i--, point >>= 6)
        to[i] = (char)(0x80 | (point & 0x3f));
    to[0] = (char)(first_bits[length] | point);
    return length;
}

static uint32_t read_utf16_unit(const unsigned char *bytes, int high_byte_index) {
    return (uint32_t)bytes[high_byte_index] << 8 | bytes[!high_byte_index];
}

static size_t utf16_to_utf8(char *to, const unsigned char *from, size_t length,
                            int high_byte_index) {
    size_t used = 0;

    for (size_t at = 0; at < length; at += 2) {
        uint32_t point = at + 1 < length ? read_utf16_unit(from + at, high_byte_index) : 0;
        uint32_t next = at + 3 < length ? read_utf16_unit(from + at + 2, high_byte_index) : 0;

        if ((point & 0xfc00) == 0xd800 && (next & 0xfc00) == 0xdc00) {
            point = 0x10000 + ((point & 0x3ff) << 10 | (next & 0x3ff));
            at += 2;
        }
        used += encode_utf8(to + used, point >= 0xd800 && point <= 0xdfff ? 0 : point);
    }
    return used;
}

/* Converts line endings to LF and drops byte order marks at line starts, in place. Returns the new
 * length. CR CR LF, from a file that was converted twice, counts as one line ending. */
static size_t normalize_line_endings(char *text, size_t length) {
    size_t used = 0, at = 0;

    while (at < length) {
        if ((used == 0 || text[used - 1] == '\n') && text_begins(text + at, TEXTFILE_BOM)) {
            at += strlen(TEXTFILE_BOM);
        } else if (text[at] == '\r') {
            at += text_begins(text + at, "\r\r\n") ? 3 : text[at + 1] == '\n' ? 2 : 1;
            text[used++] = '\n';
        } else {
            text[used++] = text[at++];
        }
    }
    text[used] = '\0';
    return used;
}

size_t textfile_to_utf8(char *to, const char *from, size_t length) {
    int high_byte_index = detect_utf16_byte_order((const unsigned char *)from, length);

    if (high_byte_index == NOT_UTF16)
        memcpy(to, from, length);
    else
        length = utf16_to_utf8(to, (const unsigned char *)from, length, high_byte_index);
    to[length] = '\0';
    return length;
}

size_t textfile_decode(char *to, const char *from, size_t length) {
    return normalize_line_endings(to, textfile_to_utf8(to, from, length));
}

char *textfile_next_line(char **at) {
    char *line = *at, *end = line + strcspn(line, "\n");

    if (!*line)
        return NULL;
    *at = *end ? end + 1 : end;
    *end = '\0';
    return line;
}

char *textfile_trim(char *line) {
    size_t length = strlen(line);

    while (length && (line[length - 1] == ' ' || line[length - 1] == '\t'))
        line[--length] = '\0';
    return line + strspn(line, " \t");
}
