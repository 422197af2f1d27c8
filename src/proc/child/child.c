/* child.c - starts, signals and reaps the command. */
#include "proc/child/internal.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/text.h"

enum { NO_CORE = 1 };

/* Forbids core files. With a soft limit of 1 the kernel neither writes a core nor starts the
 * program that core_pattern names; a limit of 0 would still start that program (do_coredump() in
 * the kernel's fs/coredump.c). PR_SET_DUMPABLE cannot be used, as the vlocks of a user must be able
 * to read each other's /proc/PID/exe. */
static void disable_core_dumps(struct rlimit *found) {
    struct rlimit none = {.rlim_cur = NO_CORE};
    bool can = getrlimit(RLIMIT_CORE, found) == 0 && found->rlim_max >= NO_CORE;

    none.rlim_max = found->rlim_max;
    if (!can || setrlimit(RLIMIT_CORE, &none) != 0)
        found->rlim_cur = NO_CORE; /* there is nothing to restore */
}

static void restore_core_limit(const struct rlimit *found) {
    if (found->rlim_cur != NO_CORE)
        setrlimit(RLIMIT_CORE, found);
}

void child_free_startup_state(struct startup_state *startup) {
    title_free(&startup->title);
}

/* Opens a placeholder as `fd`, the lowest free descriptor. Otherwise a lock file could become
 * stdout or stderr, and the next message would be written into the lock file. */
static void reserve_fd(int fd) {
    if (open("/dev/null", O_RDWR | O_CLOEXEC) != fd && open("/", O_PATH | O_CLOEXEC) != fd)
        _exit(EXIT_SYSTEM); /* stderr may be closed, so print no message */
}

void child_save_startup_state(struct startup_state *startup, char **argv) {
    struct sigaction ignore = {.sa_handler = SIG_IGN}, normal = {.sa_handler = SIG_DFL};

    *startup = (struct startup_state){.began_ms = clock_now_ms(), .began_wall_ms = clock_wall_ms()};
    disable_core_dumps(&startup->core);
    if (title_init(&startup->title, argv))
        title_hide_passwords(&startup->title);
    for (int fd = 0; fd < 3; fd++)
        if (fcntl(fd, F_GETFD) < 0 && errno == EBADF) {
            startup->closed[fd] = true;
            reserve_fd(fd);
        }
    sigaction(SIGPIPE, &ignore, &startup->pipe);
    sigaction(SIGXFSZ, &ignore, &startup->xfsz);
    sigaction(SIGCHLD, &normal, &startup->chld);
}

/* Undoes child_save_startup_state() in this process, and sets the signal mask `mask`. */
static void restore_startup_state(const struct startup_state *startup, const sigset_t *mask) {
    sigaction(SIGPIPE, &startup->pipe, NULL);
    sigaction(SIGXFSZ, &startup->xfsz, NULL);
    sigaction(SIGCHLD, &startup->chld, NULL);
    sigprocmask(SIG_SETMASK, mask, NULL);
    /* Do this last, so that a pending fatal signal cannot dump a core of vlock. */
    restore_core_limit(&startup->core);
}

/* Returns true if the first line of the file holds a NUL: the file is not a script. */
static bool is_binary(const char *file) {
    char bytes[128];
    int fd = open(file, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    ssize_t got = fd < 0 ? 0 : read(fd, bytes, sizeof bytes);
    const char *nul = got > 0 ? memchr(bytes, '\0', (size_t)got) : NULL;

    if (fd >= 0)
        close(fd);
    return nul && !memchr(bytes, '\n', (size_t)(nul - bytes));
}

/* Executes the file at `path`; returns only if that failed. If the file is executable but in no
 * format that the kernel knows, runs it as a shell script: execvp(3) of some C libraries does so,
 * and users of flock(1) expect it. Like shells, refuses a program for another processor, which sh
 * would read as a script. `shell` has room for "sh" and the path before the arguments. */
static void exec_file(const char *path, char *const argv[], char **shell) {
    execve(path, argv, environ);
    if (errno != ENOEXEC)
        return;
    if (is_binary(path)) {
        errno = ENOEXEC;
        return;
    }
    memcpy(&shell[1], &path, sizeof path); /* execve(2) does not write to it */
    execve("/bin/sh", shell, environ);
}

/* Finds the program as a shell does, and executes it. Returns the errno of the failure. */
static int search_and_execute(char *const argv[], char **shell) {
    const char *path = child_search_path(), *name = argv[0];
    char file[CHILD_FILE_BYTES];
    int error = ENOENT;

    if (!*name)
        return ENOENT;
    if (strchr(name, '/')) {
        exec_file(name, argv, shell);
        return errno;
    }
    while (path) {
        if (!child_next_path_candidate(&path, name, file))
            continue;
        exec_file(file, argv, shell);
        if (errno == EACCES)
            error = EACCES; /* a later directory may have an executable of this name */
        else if (errno != ENOENT && errno != ENOTDIR)
            return errno;
    }
    return error;
}

/* Executes `program` with the arguments, environment and directory in `exec_params`. Returns only
 * on failure, with the errno. */
static int exec_with_given_args_and_env(const char *program,
                                        const struct child_exact *exec_params) {
    text_format_decimal(exec_params->pid, (uint64_t)getpid());
    if (!exec_params->directory || chdir(exec_params->directory) == 0)
        execve(program, exec_params->argv, exec_params->env);
    return errno;
}

/* Returns 0 if execve() may accept the file; else its errno. */
static int exec_access_error(const char *file) {
    struct stat found;

    if (access(file, X_OK) != 0)
        return errno;
    return stat(file, &found) == 0 && !S_ISREG(found.st_mode) ? EACCES : 0;
}

/* Returns the errno with which search_and_execute() would certainly fail; 0 if it may succeed. */
static int predict_exec_error(const char *name) {
    const char *path = child_search_path();
    char file[CHILD_FILE_BYTES];
    int error = ENOENT;

    if (!*name || strchr(name, '/'))
        return exec_access_error(name);
    while (path) {
        int refusal =
            child_next_path_candidate(&path, name, file) ? exec_access_error(file) : ENOENT;

        if (!refusal)
            return 0;
        if (refusal == EACCES)
            error = EACCES;
    }
    return error;
}

enum outcome child_check_executable(const char *name, struct error *why) {
    int error = predict_exec_error(name);

    return error ? child_explain_exec_error(name, error, why) : DONE;
}

/* Allocates the argv for running a script with sh: "sh", an empty slot for the script's path, and
 * then argv[1] onwards. Returns NULL if out of memory. */
static char **shell_arguments(char *const argv[]) {
    static char sh[] = "sh";
    size_t count = 0;
    char **made;

    while (argv[count])
        count++;
    made = calloc(count + 2, sizeof *made);
    if (made) {
        made[0] = sh;
        memcpy(made + 2, argv + 1, count * sizeof *made);
    }
    return made;
}

/* Makes the kernel send SIGKILL to the calling process when its parent dies. Exits if the parent
 * has died already. */
static void die_with_parent(pid_t parent) {
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent)
        _exit(EXIT_SIGNAL_BASE + SIGKILL);
}

/* Starts the command with vfork(): the child shares our memory, and we sleep, until it executes the
 * command. fork() would copy the page tables for nothing, which costs 30 to 80 % of the time of a
 * lock hand-off. Between vfork() and execve() the child only makes system calls and allocates
 * nothing. No signal handler can run there, as vlock has none.
 *
 * QEMU in user mode turns vfork() into fork(). The child then cannot report its errno through
 * memory, so this process checks for the usual causes of failure itself. */
static enum outcome vfork_and_exec(struct child *child, char *const argv[],
                                   const struct child_exact *exec_params,
                                   const struct startup_state *startup, const sigset_t *mask,
                                   bool dies_with_parent, struct error *why) {
    char **shell = shell_arguments(argv);
    volatile int error = 0;
    volatile bool shares_memory = false;
    pid_t parent = getpid(), pid = shell ? vfork() : -1;
    int fork_error = errno;

    if (pid == 0) {
        shares_memory = true;
        if (dies_with_parent)
            die_with_parent(parent);
        restore_startup_state(startup, mask);
        error = exec_params->argv ? exec_with_given_args_and_env(argv[0], exec_params)
                                  : search_and_execute(argv, shell);
        _exit(error == ENOENT ? EXIT_NOT_FOUND : EXIT_CANNOT_EXECUTE);
    }
    free(shell);
    if (pid < 0)
        return error_set(why, FAILED, EXIT_SYSTEM, "cannot start a process: %s",
                         strerror(fork_error));
    if (!shares_memory && (error = predict_exec_error(argv[0])) != 0)
        kill(pid, SIGKILL); /* in case the file has appeared and execve() succeeded */
    if (error) {
        while (waitpid(pid, NULL, 0) < 0 && errno == EINTR)
            ;
        if (exec_params->directory && access(exec_params->directory, X_OK) != 0)
            return error_set(why, FAILED, EXIT_CANNOT_EXECUTE, "cannot start in '%s': %s",
                             exec_params->directory, strerror(errno));
        return child_explain_exec_error(argv[0], error, why);
    }
    *child = (struct child){.pid = pid};
    return DONE;
}

enum outcome child_start(struct child *child, char *const argv[],
                         const struct startup_state *startup, const sigset_t *mask,
                         bool dies_with_parent, struct error *why) {
    struct child_exact exec_params = {0};

    if (startup->describe && startup->describe(&exec_params, why) != DONE)
        return FAILED;
    return vfork_and_exec(child, argv, &exec_params, startup, mask, dies_with_parent, why);
}

/* The arguments and the stack for the process that child_start_sibling() creates with clone(). */
struct sibling {
    const char *command;
    const struct startup_state *startup;
    const sigset_t *mask;
    char stack[16384] __attribute__((aligned(64)));
};

static int exec_shell_command(void *arg) {
    const struct sibling *sibling = arg;
    const char *argv[] = {"sh", "-c", sibling->command, NULL};
    char *words[4];

    memcpy(words, argv, sizeof words); /* execve(2) does not write to them */
    restore_startup_state(sibling->startup, sibling->mask);
    execve("/bin/sh", words, environ);
    _exit(EXIT_NOT_FOUND);
}

/* Works like vfork(), but makes the new process a child of our parent. */
pid_t child_start_sibling(const char *command, const struct startup_state *startup,
                          const sigset_t *mask) {
    struct sibling *sibling = calloc(1, sizeof *sibling);
    pid_t pid = -1;

    if (sibling) {
        sibling->command = command;
        sibling->startup = startup;
        sibling->mask = mask;
        pid = clone(exec_shell_command, sibling->stack + sizeof sibling->stack,
                    CLONE_VM | CLONE_VFORK | CLONE_PARENT | SIGCHLD, sibling);
    }
    free(sibling);
    return pid;
}

bool child_reap_and_check_if_any_left(struct child *child) {
    pid_t pid;
    int status;

    while ((pid = waitpid(-1, &status, WNOHANG | WUNTRACED | WCONTINUED)) > 0)
        if (pid == child->pid && !child->ended) {
            child->stopped = WIFSTOPPED(status) ? WSTOPSIG(status) : 0;
            child->ended = WIFEXITED(status) || WIFSIGNALED(status);
            child->status = status;
        }
    return pid == 0;
}

void child_signal(const struct child *child, int signo) {
    if (child->pid && !child->ended)
        kill(child->pid, signo);
}

void child_signal_group(const struct child *child, int signo) {
    if (child->pid && !child->ended)
        kill(getpgid(child->pid) == child->pid ? -child->pid : child->pid, signo);
}

void child_reraise(int signo) {
    struct sigaction normal = {.sa_handler = SIG_DFL};
    sigset_t only;

    prctl(PR_SET_DUMPABLE, 0); /* a hard limit of 0 defeats disable_core_dumps() */
    sigemptyset(&only);
    sigaddset(&only, signo);
    sigaction(signo, &normal, NULL);
    kill(getpid(), signo); /* raise() refuses the signals that the C library reserves */
    sigprocmask(SIG_UNBLOCK, &only, NULL);
}

int child_reraise_sigint(int status, const struct startup_state *startup, const struct loop *loop) {
    struct sigaction normal = {.sa_handler = SIG_DFL};
    sigset_t mask = loop->saved_mask;

    if (status != EXIT_SIGNAL_BASE + SIGINT)
        return status;
    sigaction(SIGINT, &normal, NULL);
    sigdelset(&mask, SIGINT);
    raise(SIGINT); /* pending until the next line unblocks it */
    restore_startup_state(startup, &mask);
    return status;
}

int child_end_signal(const struct child *child) {
    return WIFSIGNALED(child->status) ? WTERMSIG(child->status) : 0;
}

int child_exit_status(const struct child *child) {
    if (WIFSIGNALED(child->status))
        return EXIT_SIGNAL_BASE + WTERMSIG(child->status);
    return WEXITSTATUS(child->status);
}
