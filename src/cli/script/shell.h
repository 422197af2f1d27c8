/* shell.h - the shell that evaluates our output, as /proc shows it. */
#ifndef VLOCK_CLI_SCRIPT_SHELL_H
#define VLOCK_CLI_SCRIPT_SHELL_H

#include <limits.h>
#include <stdbool.h>
#include <sys/types.h>

#include "base/outcome.h"

enum { SHELL_FILES = 1024 }; /* a web server may pass on all of its logs */

/* Has no pointer, so that it can be copied to another process. */
struct shell_process {
    pid_t pid, parent;
    bool is_settled; /* it is not setting up a pipe */
    /* Its arguments and variables in /proc are not its own. It is a subshell, or a copy of bash or
     * ksh that runs a script without a #! line. */
    bool is_fork;
    unsigned file_count;
    struct {
        dev_t device;
        ino_t inode;
    } files[SHELL_FILES]; /* the regular files that it has open: its script is among them */
    char program[PATH_MAX];
};

struct shell {
    struct shell_process process;
    char **argv, **env; /* what it was started with */
    bool is_indirect;   /* a program such as timeout(1) or tee(1) stands between it and us */
};

/* Finds the shell whose $(...) we run in, also behind a wrapper such as timeout(1). FAILED/64:
 * there is none; /71: /proc does not show it. The lists last until the next call. */
enum outcome shell_find(struct shell *shell, struct error *why);

/* Returns true if we run in $(...), with no other program in between. */
bool shell_captures_us(void);

/* Returns true if the shell reads commands from a terminal, a pipe or the like. */
bool shell_reads_input(const struct shell *shell);

/* Returns true if the shell had the file open that `path` names. */
bool shell_has_file_open(const struct shell *shell, const char *path);

#endif
