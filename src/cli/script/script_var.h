/* script_var.h - VLOCK_SCRIPT, the variable that tells a restarted script which locks it holds.
 *
 *     VLOCK_SCRIPT=LIMIT:TAKE:DIRECTORY:LOCK:LOCK...:/PARENT/PID
 *
 * DIRECTORY and each LOCK are hashes. The variable is valid only for the shell with that PID and
 * parent. The eval line unsets it, so that programs which the shell executes later do not inherit
 * it. A second eval line can still read it from /proc/PID/environ, and so can the first if the
 * script has cleared its environment.
 *
 * vlock may be upgraded while a script waits for its lock, so later versions must understand this
 * format. */
#ifndef VLOCK_CLI_SCRIPT_SCRIPT_VAR_H
#define VLOCK_CLI_SCRIPT_SCRIPT_VAR_H

#include <stdbool.h>

#include "base/outcome.h"
#include "cli/script/shell.h"
#include "conf/options/options.h"

#define SCRIPT_VAR_NAME "VLOCK_SCRIPT"

enum { SCRIPT_VAR_BYTES = 24 * (RUN_LOCKS_MAX + 6) };

/* Writes "VLOCK_SCRIPT=..." for a child of this process into `entry`. The child's PID is left out,
 * with room to append it. With `pins_directory`, the value includes a hash of our current
 * directory, and script_var_check() later fails if the restarted script is in another directory. */
enum outcome script_var_format(char entry[SCRIPT_VAR_BYTES], const struct options *options,
                               bool pins_directory, struct error *why);

/* Returns the value of the variable VLOCK_SCRIPT if vlock has set it for this very shell, which
 * means that the script has already been restarted under its lock. Otherwise returns NULL. The
 * value must be in the shell's initial environment, and name the shell's PID and parent. */
const char *script_var_get_if_shell_was_restarted(const struct shell *shell);

/* Checks that the value of VLOCK_SCRIPT covers all locks that `options` request, and that the
 * script is in the pinned directory, if any. FAILED/64 if not. */
enum outcome script_var_check(const char *script_var, const struct options *options,
                              struct error *why);

#endif
