/* shell.h - the shell that evaluates our output, as /proc shows it. */
#ifndef VLOCK_CLI_SCRIPT_SHELL_H
#define VLOCK_CLI_SCRIPT_SHELL_H

#include <limits.h>
#include <stdbool.h>
#include <sys/types.h>

#include "base/outcome.h"

/* The maximum number of a shell's open files that are recorded. The limit is high because a shell
 * that a web server starts may inherit all of the server's log files. */
enum { SHELL_MAX_OPEN_FILES = 1024 };

/* Contains no pointers, so that it can be copied to another process. */
struct shell_process {
    pid_t pid, parent;
    /* True if the process is asleep, and has no extra write descriptor (above stderr) for our
     * stdout. Otherwise it may still be setting up a pipeline, and its descriptors may be about to
     * change. */
    bool is_settled;
    /* The process has forked without an exec, so /proc shows its parent's arguments and
     * environment. It is a subshell, or a fork of bash or ksh that runs a script without a #!
     * line. */
    bool is_fork;
    unsigned file_count;
    struct {
        dev_t device;
        ino_t inode;
    } files[SHELL_MAX_OPEN_FILES]; /* the shell's open regular files, including its script */
    char program[PATH_MAX];
};

struct shell {
    struct shell_process process;
    char **argv, **env; /* the shell's initial arguments and environment */
    bool is_indirect;   /* a program such as timeout(1) or tee(1) is between the shell and us */
};

/* Finds the shell whose $(...) we run in, even through a wrapper such as timeout(1). FAILED/64 if
 * there is no such shell; FAILED/71 if it is not visible in /proc. shell->argv and shell->env stay
 * valid until the next call. */
enum outcome shell_find(struct shell *shell, struct error *why);

/* Returns true if we run in $(...), with no other program in between. */
bool shell_captures_stdout(void);

/* Returns true if the shell reads commands from a terminal, a pipe or the like. */
bool shell_reads_stdin(const struct shell *shell);

/* Returns true if the shell had the file open that `path` names. */
bool shell_has_file_open(const struct shell *shell, const char *path);

#endif
