/* workflow.c - finds the markers that begin a CI runner's workflow commands. */
#include "base/workflow.h"

#include <stddef.h>
#include <stdint.h>

#include "base/text.h"

bool workflow_is_marker(const char *s) {
    if (s[0] != '#' || s[1] != '#')
        return false;
    for (s += 2; (*s >= 'a' && *s <= 'z') || (*s >= 'A' && *s <= 'Z');)
        s++;
    return *s == '[';
}

/* Returns true for Unicode's category Zs (spaces). Other white space needs no check: vlock always
 * escapes control characters and line separators. */
static bool is_space(uint32_t point) {
    return point == ' ' || point == 0xa0 || point == 0x1680 ||
           (point >= 0x2000 && point <= 0x200a) || point == 0x202f || point == 0x205f ||
           point == 0x3000;
}

const char *workflow_find_line_marker(const char *line) {
    const unsigned char *s = (const unsigned char *)line;
    size_t length;

    while ((length = text_utf8_char_length(s)) > 0 && is_space(text_code_point(s, length)))
        s += length;
    return s[0] == ':' && s[1] == ':' ? (const char *)s : NULL;
}
