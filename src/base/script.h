/* script.h - names the script of a command, behind its wrappers and its interpreter.
 *
 *     env QUIET=1 nice php -f scripts/cleanup.php --all              cleanup.php
 *     test -x /usr/bin/certbot && perl -e 'sleep 9' && certbot -q    certbot
 *     timeout 1h python3 -c CODE                                     python3
 *
 * An argument or inline code may be a secret. So only the known options of known programs are
 * skipped. At anything else the search ends, and the name is that of the last program. */
#ifndef VLOCK_BASE_SCRIPT_H
#define VLOCK_BASE_SCRIPT_H

#include <stdbool.h>

#include "base/shelltext.h"

/* Writes the name of the script that `argv` runs, without its directory. Returns false, with `name`
 * empty, if it cannot tell. */
bool script_of_words(char *const argv[], char name[SHELL_NAME_BYTES]);

/* Does the same for a line of sh(1). Passes over the commands that only prepare, such as cd, test,
 * sleep and inline code. If no other follows, it names the first program, as shell_program(). */
bool script_of_text(const char *text, char name[SHELL_NAME_BYTES]);

#endif
