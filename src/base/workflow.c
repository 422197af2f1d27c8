/* workflow.c - finds the markers that begin a CI runner's workflow commands. */
#include "base/workflow.h"

#include <string.h>

bool workflow_is_marker(const char *s) {
    if (s[0] != '#' || s[1] != '#')
        return false;
    for (s += 2; (*s >= 'a' && *s <= 'z') || (*s >= 'A' && *s <= 'Z');)
        s++;
    return *s == '[';
}

/* Returns the length of the space (Unicode's category Zs) that `s` begins with, or 0. Other white
 * space needs no check: vlock always escapes control characters and line separators. */
static size_t space_length(const char *s) {
    static const char spaces[][4] = {u8"\u00a0", u8"\u1680", u8"\u2000", u8"\u2001",
                                     u8"\u2002", u8"\u2003", u8"\u2004", u8"\u2005",
                                     u8"\u2006", u8"\u2007", u8"\u2008", u8"\u2009",
                                     u8"\u200a", u8"\u202f", u8"\u205f", u8"\u3000"};

    if ((unsigned char)*s < 0x80)
        return *s == ' ';
    for (size_t i = 0; i < sizeof spaces / sizeof *spaces; i++)
        if (strncmp(s, spaces[i], strlen(spaces[i])) == 0)
            return strlen(spaces[i]);
    return 0;
}

const char *workflow_find_line_marker(const char *line) {
    while (space_length(line))
        line += space_length(line);
    return line[0] == ':' && line[1] == ':' ? line : NULL;
}
