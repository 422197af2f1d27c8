/* child.h - starts the command, signals it, and tells how it ended.
 *
 * The command must start as if there were no vlock. It gets back the signal mask, the ignored
 * signals, the closed descriptors and the limit of core files that vlock was started with.
 * child_save_startup_state() saves them and sets what vlock itself needs, so it must come first in
 * main(). */
#ifndef VLOCK_PROC_CHILD_CHILD_H
#define VLOCK_PROC_CHILD_CHILD_H

#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/resource.h>
#include <sys/types.h>

#include "base/loop.h"
#include "base/outcome.h"
#include "proc/title.h"

/* The arguments, environment and working directory to pass to execve(), for a command that must not
 * inherit those of vlock. */
struct child_exact {
    char *const *argv, *const *env;
    const char *directory; /* NULL: keep vlock's working directory */
    char *pid;             /* a buffer inside `env`, into which the child writes its PID */
};

typedef enum outcome child_describe(struct child_exact *exec_params, struct error *why);

/* The process state that vlock was started with, saved so that the command can inherit it. */
struct startup_state {
    struct sigaction pipe, chld, xfsz;
    /* which of stdin, stdout and stderr were closed */
    bool closed[3];
    /* the size limit for core files (RLIMIT_CORE) */
    struct rlimit core;
    /* The command line in its original order. (The option parser reorders argv.) */
    struct title title;
    int64_t began_ms, began_wall_ms; /* start time by CLOCK_BOOTTIME and by wall clock */
    /* Optional callback that supplies the command's arguments, environment and directory. If it is
     * set, child_start() uses only argv[0], as the path of the program. */
    child_describe *describe;
};

struct child {
    pid_t pid; /* 0 if no command was started */
    bool ended;
    int stopped; /* the signal that stopped the command; 0 if it is not stopped */
    int status;  /* the status from waitpid(), valid once `ended` is set */
};

/* Saves the state that this process was started with in `startup`, and then changes it:
 *
 *   - Closed standard descriptors become /dev/null, so that no socket becomes stdout. The command
 *     gets them closed.
 *   - SIGPIPE and SIGXFSZ are ignored: a lost reader and a full file become errors to handle.
 *   - SIGCHLD arrives even if our parent ignored it.
 *   - The kernel writes no core file of this process or of those that it forks: the password and
 *     the token would be in it.
 *
 * `argv` then points to copies of its words (title.h). If out of memory, startup->title.argv is
 * NULL. */
void child_save_startup_state(struct startup_state *startup, char **argv);

/* Frees the copies of the words in argv. */
void child_free_startup_state(struct startup_state *startup);

/* Starts `argv`, looked up in PATH, with the signal mask `mask`. With `dies_with_parent`, the
 * kernel kills the command (but not its children) when this process dies. Fails with exit status
 * 127 if there is no such command, 126 if it cannot be executed, and 71 if no process can be
 * created. */
enum outcome child_start(struct child *child, char *const argv[],
                         const struct startup_state *startup, const sigset_t *mask,
                         bool dies_with_parent, struct error *why);

/* Checks in advance that there is a program `name` which this user may execute. Returns DONE, or
 * the error that child_start() would return. */
enum outcome child_check_executable(const char *name, struct error *why);

/* Starts `command` with sh -c, as a child of our parent, not of this process. Returns its pid; -1
 * with errno if that failed. */
pid_t child_start_sibling(const char *command, const struct startup_state *startup,
                          const sigset_t *mask);

/* Updates `child` if the command has exited, stopped or continued; does not block. Also reaps every
 * other dead child, including orphans that this process inherits as a subreaper. Returns true if
 * this process still has any child, and false if none is left. Whether the command has ended is in
 * child->ended, not in the result. */
bool child_reap_and_check_if_any_left(struct child *child);

/* Sends a signal to the command unless it has ended. This is safe from pid reuse: the pid stays
 * reserved until child_reap_and_check_if_any_left() has reaped the command. */
void child_signal(const struct child *child, int signo);

/* Sends a signal to the command's process group if the command is its leader, otherwise to the
 * command alone. Does nothing if the command has ended. */
void child_signal_group(const struct child *child, int signo);

/* Returns the exit status that a shell would report: the command's own, or 128+N for signal N. */
int child_exit_status(const struct child *child);

/* Dies of `signo` without a core file, so that our parent sees what it would see of the command.
 * make, xargs, shells and systemd all distinguish death by a signal from the status 128+N. In PID
 * 1, this function returns. */
void child_reraise(int signo);

/* If `status` says that SIGINT ended a wait, dies of SIGINT, so that the script around vlock
 * stops, too. Returns `status` otherwise, and for PID 1, which cannot die of it. */
int child_reraise_sigint(int status, const struct startup_state *startup, const struct loop *loop);

/* Returns the signal that ended the command, or 0. */
int child_end_signal(const struct child *child);

#endif
