/* progname.h - finds the name of the script or program that a command runs, skipping wrappers and
 * interpreters.
 *
 *     env QUIET=1 nice php -f scripts/cleanup.php --all              cleanup.php
 *     test -x /usr/bin/certbot && perl -e 'sleep 9' && certbot -q    certbot
 *     timeout 1h python3 -c CODE                                     python3
 *
 * An argument or inline code may be a secret. So only the known options of known programs are
 * skipped. At anything else the search ends, and the name is that of the last program.
 *
 * The word in the place of a program may be a secret, too, after a mistake: an assignment, an
 * option, a URL, or a whole command line. So a word that does not have the form of a plain path
 * gives a name only if there is such a file. A word after an assignment must also name a file, as
 * it may be the rest of an unquoted value.
 *
 *     env PGPASSWORD=two words pg_dump                               env
 *     nice PGPASSWORD=a/b pg_dump                                    nice
 *     'mysqldump -pSECRET shop > /backup/shop.sql'                   (none)
 *     '/opt/my tools/back up'                                        back up, if it exists
 *
 * All that vlock records of a command comes from these functions. */
#ifndef VLOCK_BASE_PROGNAME_H
#define VLOCK_BASE_PROGNAME_H

#include <stdbool.h>
#include <stddef.h>

#include "base/shelltext.h"

/* Writes the name of the script that `argv` runs, without its directory. Returns false, with `name`
 * empty, if it cannot tell. */
bool script_name_from_argv(char *const argv[], char name[SHELL_NAME_BYTES]);

/* Writes the name of the script that the sh(1) line `text` runs. Skips setup commands such as cd,
 * test, sleep and inline code. If the line has nothing else, writes the name of its first program,
 * and a builtin such as echo only if there is no other. Returns false if it cannot tell. */
bool script_name_from_shell(const char *text, char name[SHELL_NAME_BYTES]);

/* These two functions write the name of the command's first program into `name`, even if it is a
 * wrapper or an interpreter. They return false if the name cannot be determined. */
bool program_name_from_argv(char *const argv[], char name[SHELL_NAME_BYTES]);
bool program_name_from_shell(const char *text, char name[SHELL_NAME_BYTES]);

/* Returns the length of the longest prefix of `word` that looks like a plain path. The rest may be
 * an argument or a value, and so a secret. */
size_t plain_path_length(const char *word);

#endif
