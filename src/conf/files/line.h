/* line.h - reads one line of a configuration file, in the forms that vlock.conf(5) lists.
 *
 * A form that can mean only one thing is read like `key = value`. A form that a shell, an env file
 * and YAML would not read alike is refused, because a wrong guess may name another lock.
 *
 * Existing files rely on one rule: after the exact key and a '=', a valid value counts as it
 * stands, unless it begins and ends with the same quote. So `note = "a" # b` has no comment.
 * The exception is a value that includes the line of a password (joined.h). */
#ifndef VLOCK_CONF_FILES_LINE_H
#define VLOCK_CONF_FILES_LINE_H

#include "conf/options/options.h"

struct config_line {
    enum option option; /* the key, or OPTIONS for a [profile] header */
    const char *value;  /* the value or the profile's name; NULL for a comment or an empty line */
};

/* Reads `text` into *line, whose value points into the changed `text`, and may be invalid. Returns
 * FAILED with exit status 78 for a malformed or ambiguous line. The message quotes no value. */
enum outcome config_line_read(char *text, struct config_line *line, struct error *why);

#endif
