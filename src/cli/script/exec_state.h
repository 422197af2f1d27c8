/* exec_state.h - passes state from the vlock in the eval line to the vlock that replaces the shell.
 *
 * The exec erases the shell's arguments and environment from /proc, so they must be saved first.
 * The printed shell code cannot carry them: options and variables may hold passwords, which `set
 * -x` and ps would show. A temporary file would need a writable directory, and could be left
 * behind. So a helper process keeps a memfd open until the second vlock has read it through /proc.
 * If nobody reads it, the helper exits when the shell does, or after a minute. */
#ifndef VLOCK_CLI_SCRIPT_EXEC_STATE_H
#define VLOCK_CLI_SCRIPT_EXEC_STATE_H

#include <sys/types.h>

#include "base/outcome.h"
#include "cli/script/shell.h"

struct exec_state {
    struct shell shell;
    /* The arguments and environment of the `vlock script` that the script has called. */
    char **argv, **env;
};

/* Saves *state, the arguments and environments of the shell and of this vlock, in a memfd. Starts a
 * helper process that keeps the memfd open until exec_state_load() reads it after the shell's exec,
 * and sets *helper to its PID. FAILED/71 if a system call fails. */
enum outcome exec_state_save(const struct exec_state *state, pid_t *helper, struct error *why);

/* Reads the state that exec_state_save() has left with the process `helper`, and kills that
 * process. Call it only once. FAILED/71 if the process is not such a helper. */
enum outcome exec_state_load(pid_t helper, struct exec_state *state, struct error *why);

#endif
