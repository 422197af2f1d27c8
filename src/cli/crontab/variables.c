/* variables.c - expands a crontab's own variables in a command: see variables.h. */
#include "cli/crontab/variables.h"

#include <stdio.h>
#include <string.h>

#define NAME_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_"

void crontab_variables_add(struct crontab_variables *variables, const char *line) {
    variables->lines[variables->count++ % CRONTAB_VARIABLES_MAX] = line;
}

/* Returns the value of the variable whose name is the `length` bytes at `name`, or NULL. */
static const char *find_value(const struct crontab_variables *variables, const char *name,
                              size_t length) {
    for (unsigned age = 1; age <= variables->count && age <= CRONTAB_VARIABLES_MAX; age++) {
        const char *line = variables->lines[(variables->count - age) % CRONTAB_VARIABLES_MAX];

        if (strspn(line, NAME_CHARACTERS) == length && strncmp(line, name, length) == 0)
            return line + length + strspn(line + length, "=" CRONTAB_BLANKS);
    }
    return NULL;
}

void crontab_variables_expand(const struct crontab_variables *variables, const char *text,
                              char out[CRONTAB_LINE_MAX + 1]) {
    *out = '\0';
    for (size_t used = 0; *text && used < CRONTAB_LINE_MAX; used += strlen(out + used)) {
        bool has_braces = text[0] == '$' && text[1] == '{';
        const char *name = text + 1 + has_braces, *value;
        size_t length = *text == '$' ? strspn(name, NAME_CHARACTERS) : 0;

        if (!length || (has_braces && name[length] != '}')) {
            out[used] = *text++;
            out[used + 1] = '\0';
            continue;
        }
        value = strncmp(name, "HOME", length) == 0 && length == strlen("HOME")
                    ? NULL
                    : find_value(variables, name, length);
        snprintf(out + used, CRONTAB_LINE_MAX + 1 - used, "%s%.*s", value ? value : "$",
                 value ? 0 : (int)length, name);
        text = name + length + has_braces;
    }
}
