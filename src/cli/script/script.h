/* script.h - `vlock script`: one line in a shell script that restarts the script under a lock.
 *
 *     eval "$(vlock script NAME) exit 1"
 *
 * This is called the eval line. vlock runs three times:
 *
 *   1. In the eval line, on the script's first pass. vlock inspects the shell through /proc
 *      (shell.h), saves the result (exec_state.h), and prints `exec vlock script --resume ...`.
 *   2. In place of the shell, after that exec. vlock works out how the script was started
 *      (restart.h), and runs that command line as `vlock run` would. The new shell gets the
 *      variable VLOCK_SCRIPT (script_var.h).
 *   3. In the eval line, on the second pass. vlock finds VLOCK_SCRIPT, and lets the shell continue.
 *
 * Only step 3 prints code that lets the script continue. A shell that has its own VLOCK_SCRIPT is
 * never restarted, so the eval line cannot loop. The printed code contains no user input. It ends
 * with `#`, which comments out the `exit 1`, so that runs only if vlock has printed nothing. */
#ifndef VLOCK_CLI_SCRIPT_SCRIPT_H
#define VLOCK_CLI_SCRIPT_SCRIPT_H

#include <stdbool.h>

#include "base/outcome.h"

#define SCRIPT_LINE    "eval \"$(vlock script NAME) exit 1\""
#define SCRIPT_USE_RUN "remove the line, and write vlock run NAME -- COMMAND"
#define SCRIPT_NO_DIRECTORY \
    "cannot tell in which directory the script began: put the line above cd, or " SCRIPT_USE_RUN

/* If *argv is the `script --resume` command line that the shell has started with exec, replaces
 * *argv and the environment with those that the script's first call of `vlock script` has saved.
 * Otherwise does nothing. FAILED/71 if they cannot be loaded. */
enum outcome script_resume(char ***argv, struct error *why);

/* Returns true if this process is the `vlock script --resume` that the script's shell has started
 * with exec, in order to run the script again under the lock. */
bool script_is_resumed(void);

/* Prints shell code that exits the script with `status`, or returns an interactive shell to its
 * prompt. Does nothing if vlock has already replaced the shell with exec. The printed code ends
 * with `#`. Call this before printing the error message: if 2>&1 sends the message to eval too, the
 * shell then reads it as a comment. */
void script_print_failure(int status);

/* Call before printing help or the version. If a shell may be about to eval our output, prints code
 * that fails instead, and redirects stdout to stderr for the text. */
void script_redirect_help(bool has_name);

#endif
