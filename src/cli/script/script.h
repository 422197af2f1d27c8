/* script.h - vlock script: one line that starts its own script again, under a lock.
 *
 *     eval "$(vlock script NAME) exit 1"
 *
 * vlock runs three times:
 *
 *   1. In the line, on the first pass. It looks at the shell in /proc (shell.h), leaves what it
 *      has seen with a courier (courier.h), and prints `exec vlock script --resume ...`.
 *   2. In place of the shell. It works out how the script was started (restart.h), and becomes a
 *      `vlock run` of that command line. The new shell gets a mark (mark.h).
 *   3. In the line, on the second pass. It finds the mark, and lets the shell go on.
 *
 * Only the third prints code after which the shell goes on. A marked shell is never started again,
 * so the line cannot loop. The code has no word of the user's, and ends with `#`: the `exit 1`
 * counts only if vlock has printed nothing. */
#ifndef VLOCK_CLI_SCRIPT_SCRIPT_H
#define VLOCK_CLI_SCRIPT_SCRIPT_H

#include <stdbool.h>

#include "base/outcome.h"

#define SCRIPT_LINE    "eval \"$(vlock script NAME) exit 1\""
#define SCRIPT_USE_RUN "remove the line, and write vlock run NAME -- COMMAND"
#define SCRIPT_NO_DIRECTORY \
    "cannot tell in which directory the script began: put the line above cd, or " SCRIPT_USE_RUN

/* If *argv is that of step 2, replaces it and the environment with those of step 1. FAILED/71: they
 * cannot be fetched. */
enum outcome script_resume(char ***argv, struct error *why);

/* Returns true in step 2. */
bool script_is_resumed(void);

/* In steps 1 and 3: prints code that ends the script with `status`, or returns an interactive shell
 * to its prompt. Call it before the message, which 2>&1 then makes a part of the comment. */
void script_print_failure(int status);

/* Before help or the version is printed: if a shell may evaluate that text, gives the shell a
 * failure instead, and sends the text to standard error. */
void script_divert_text(bool has_name);

#endif
