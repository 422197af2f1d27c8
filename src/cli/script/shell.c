/* shell.c - finds the shell at the other end of our standard output, and reads its command line. */
#include "cli/script/shell.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/procfile.h"
#include "base/text.h"
#include "base/words.h"
#include "cli/script/script.h"
#include "proc/kernel.h"
#include "proc/process.h"

enum {
    FORKED_WITHOUT_EXEC = 0x40, /* PF_FORKNOEXEC, the flag that ps shows as F=1 */
    STAT_BYTES = 1024,
    AUXV_BYTES = 1024,
    SETTLE_MS = 1000,
    PIPELINE_MS = 100
};

/* Whether a process has our stdout open, and whether it reads or writes it. */
enum stdout_use { USE_UNKNOWN, USE_NONE, USE_WRITES, USE_READS };

/* Returns true if `fd` is the read end of a pipe, judging by the permission bits of its link in
 * /proc/PID/fd. Some sandboxes set all bits: then any descriptor above stderr counts. */
static bool is_pipe_read_end(int proc_fd_dir, const char *fd_as_text, long fd) {
    struct stat link;

    return fstatat(proc_fd_dir, fd_as_text, &link, AT_SYMLINK_NOFOLLOW) == 0 &&
           link.st_mode & S_IRUSR && (!(link.st_mode & S_IWUSR) || fd > STDERR_FILENO);
}

/* Returns true if the process has forked without an exec. gVisor does not report the process flags,
 * so compare auxiliary vectors: each exec randomizes the addresses in the vector, so only a plain
 * fork has the same vector as its parent. */
static bool has_same_auxv_as_parent(const struct shell_process *process) {
    char own[AUXV_BYTES], parents[AUXV_BYTES];
    ssize_t length = process_read(process->pid, "auxv", own, sizeof own);

    return length > 0 && process_read(process->parent, "auxv", parents, sizeof parents) == length &&
           memcmp(own, parents, (size_t)length) == 0;
}

/* Fills in *process from /proc, except for `program`, and returns how process `pid` uses the file
 * `output`. Descriptors are matched by inode, which both ends of a pipe share. */
static enum stdout_use inspect_process(pid_t pid, const struct stat *output,
                                       struct shell_process *process) {
    struct file_list list = {.directory = -1};
    bool reads = false, writes = false, is_listed;
    char text[STAT_BYTES];
    const char *name;
    struct stat file;

    if (process_read(pid, "stat", text, sizeof text) < 0 ||
        !procfile_stat_field(text, STAT_FLAGS) || (list.directory = process_open(pid, "fd")) < 0)
        return USE_UNKNOWN;
    memset(process, 0, sizeof *process);
    process->pid = pid;
    process->is_settled = *procfile_stat_field(text, STAT_STATE) == 'S';
    process->parent = (pid_t)strtol(procfile_stat_field(text, STAT_PARENT), NULL, 10);
    process->is_fork =
        strtoul(procfile_stat_field(text, STAT_FLAGS), NULL, 10) & FORKED_WITHOUT_EXEC ||
        (kernel_is_gvisor() && has_same_auxv_as_parent(process));
    while ((name = file_list_next(&list)) != NULL) {
        long fd = strtol(name, NULL, 10);

        if (*name == '.' || fstatat(list.directory, name, &file, 0) != 0)
            continue;
        if (file.st_dev == output->st_dev && file.st_ino == output->st_ino) {
            if (S_ISFIFO(file.st_mode) && is_pipe_read_end(list.directory, name, fd))
                reads = true;
            else if (fd == STDOUT_FILENO)
                writes = true;
            else if (fd > STDERR_FILENO)
                process->is_settled = false;
        } else if (fd > STDERR_FILENO && S_ISREG(file.st_mode) &&
                   process->file_count < SHELL_MAX_OPEN_FILES) {
            process->files[process->file_count].device = file.st_dev;
            process->files[process->file_count++].inode = file.st_ino;
        }
    }
    is_listed = errno == 0;
    close(list.directory);
    if (!is_listed)
        return USE_UNKNOWN;
    if (reads &&
        !(writes && process->is_fork && process->is_settled)) /* mksh's forks keep both ends */
        return USE_READS;
    return writes ? USE_WRITES : USE_NONE;
}

/* Calls inspect_process(), and repeats that for up to SETTLE_MS while the process seems to read
 * `output` but has not settled. A shell also holds the read end briefly while it sets up a
 * pipeline. Only a real reader sleeps with the read end open and the write end closed. */
static enum stdout_use inspect_process_until_stable(pid_t pid, const struct stat *output,
                                                    struct shell_process *process) {
    enum stdout_use use = inspect_process(pid, output, process);

    for (int ms = 0; use == USE_READS && !process->is_settled && ms < SETTLE_MS; ms++) {
        if (ms == 0)
            sched_yield();
        else
            poll(NULL, 0, 1);
        use = inspect_process(pid, output, process);
    }
    return use;
}

/* Returns true if `output` may belong to a $(...), which is a pipe or, in ksh93, an unlinked
 * file. */
static bool may_be_command_substitution(const struct stat *output) {
    return !S_ISCHR(output->st_mode) && !(S_ISREG(output->st_mode) && output->st_nlink);
}

/* Walks up the ancestors that write to our stdout until it finds the one that reads it, and stores
 * that process in shell->process. If no ancestor reads it, stores the last writer, and returns
 * USE_WRITES. */
static enum stdout_use inspect_stdout_consumer(struct shell *shell) {
    struct shell_process *process = &shell->process, parent;
    char path[PROCESS_PATH_BYTES];
    struct stat output;
    enum stdout_use use;

    if (fstat(STDOUT_FILENO, &output) != 0 || !may_be_command_substitution(&output))
        return USE_NONE;
    use = inspect_process_until_stable(getppid(), &output, process);
    shell->is_indirect = use == USE_NONE; /* the parent may be a filter: follow its stdout */
    if (shell->is_indirect && stat(process_path(path, process->pid, "fd/1"), &output) == 0 &&
        may_be_command_substitution(&output))
        use = USE_WRITES;
    for (; use == USE_WRITES; *process = parent) {
        use = inspect_process_until_stable(process->parent, &output, &parent);
        if (use == USE_NONE || use == USE_UNKNOWN)
            return USE_WRITES;
        shell->is_indirect = shell->is_indirect || !process->is_fork;
    }
    return use;
}

static enum outcome error_shell_not_visible(struct error *why) {
    return error_set(why, FAILED, EXIT_SYSTEM,
                     "cannot see the script's shell in /proc: %s: " SCRIPT_USE_RUN,
                     strerror(errno));
}

enum outcome shell_find(struct shell *shell, struct error *why) {
    static char **argv, **env;
    struct shell_process *process = &shell->process;
    enum stdout_use use = inspect_stdout_consumer(shell);

    if (use == USE_UNKNOWN || (use != USE_NONE && !process_program(process->pid, process->program)))
        return error_shell_not_visible(why);
    /* ksh93 does not fork for $(...): it redirects its own output. */
    if (use == USE_NONE ||
        (use == USE_WRITES && !text_begins(text_basename(process->program), "ksh")))
        return error_set(why, FAILED, EXIT_USAGE,
                         "no shell evaluates this command, so nothing is locked: in a script, "
                         "write " SCRIPT_LINE);
    /* This test also refuses a shell that runs under a CPU emulator such as qemu-user, because
     * /proc then shows the emulator as the program. */
    if (!process_is_shell(process->program, true))
        return error_set(
            why, FAILED, EXIT_USAGE,
            "'%s' is no shell that can start again, so nothing is locked: " SCRIPT_USE_RUN,
            process->program);
    free(argv);
    free(env);
    shell->argv = argv = words_read_nul_separated(process_open(process->pid, "cmdline"));
    shell->env = env = words_read_nul_separated(process_open(process->pid, "environ"));
    if (!argv || !*argv || !env)
        return error_shell_not_visible(why);
    /* An empty first environment string means that ksh93 has overwritten its arguments and
     * environment in /proc. Set is_fork, so that the restart does not rely on them. */
    if (*env && !**env)
        process->is_fork = true;
    return DONE;
}

/* Looks for the shell twice, PIPELINE_MS apart. zsh sleeps briefly while it sets up a pipeline, and
 * during that time it would be mistaken for the reader of our output. */
bool shell_captures_stdout(void) {
    struct shell shell = {0};

    if (shell_find(&shell, NULL) != DONE || shell.is_indirect)
        return false;
    poll(NULL, 0, PIPELINE_MS);
    return shell_find(&shell, NULL) == DONE && !shell.is_indirect;
}

bool shell_reads_stdin(const struct shell *shell) {
    bool is_text;

    return !shell->process.is_fork &&
           !process_shell_operand(shell->argv, shell->process.program, &is_text);
}

bool shell_has_file_open(const struct shell *shell, const char *path) {
    const struct shell_process *process = &shell->process;
    struct stat file;

    if (stat(path, &file) != 0)
        return false;
    for (unsigned i = 0; i < process->file_count; i++)
        if (process->files[i].device == file.st_dev && process->files[i].inode == file.st_ino)
            return true;
    return false;
}
