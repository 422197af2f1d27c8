/* workflow.c - finds the marks of workflow commands. */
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

/* Unicode's category Zs. The other white space consists of controls and of line separators, which
 * vlock never prints as they are. */
static bool is_space(uint32_t point) {
    return point == ' ' || point == 0xa0 || point == 0x1680 ||
           (point >= 0x2000 && point <= 0x200a) || point == 0x202f || point == 0x205f ||
           point == 0x3000;
}

const char *workflow_line_mark(const char *line) {
    const unsigned char *s = (const unsigned char *)line;
    size_t length;

    while ((length = text_utf8_length(s)) > 0 && is_space(text_code_point(s, length)))
        s += length;
    return s[0] == ':' && s[1] == ':' ? (const char *)s : NULL;
}
