/* exec_state.c - saves the state in a memfd, which is the standard input of the helper process.
 *
 * The file holds a struct shell_process and four string lists. Each list is its length in decimal,
 * followed by its strings, all terminated by NUL. */
#include "cli/script/exec_state.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/file.h"
#include "base/text.h"
#include "base/words.h"
#include "cli/script/script.h"
#include "proc/process.h"

#define FILE_NAME "vlock-script-1" /* the number is the version of the format */

enum { MAX_WAIT_MS = 60000, POLL_MS = 100, STACK_BYTES = 65536 };

static void write_string_list(FILE *to, char *const *words) {
    fprintf(to, "%u%c", words_count(words), '\0');
    for (; *words; words++)
        fwrite(*words, strlen(*words) + 1, 1, to);
}

/* Writes the state to a new memfd, which replaces our standard input. Returns false and sets errno
 * on failure. */
static bool write_state_to_memfd(const struct exec_state *state) {
    int fd = file_create_memfd(FILE_NAME);
    FILE *to = fd < 0 || dup2(fd, STDIN_FILENO) < 0 ? NULL : fdopen(fd, "w");
    bool done;

    if (!to)
        return false;
    fwrite(&state->shell.process, sizeof state->shell.process, 1, to);
    write_string_list(to, state->shell.argv);
    write_string_list(to, state->shell.env);
    write_string_list(to, state->argv);
    write_string_list(to, state->env);
    done = !ferror(to);
    return fclose(to) == 0 && done;
}

static int wait_for_shell_exit(void *arg) {
    const pid_t *shell = arg;

    close(STDOUT_FILENO); /* the shell's $(...) waits until all writers have closed it */
    close(STDERR_FILENO);
    file_close_fds_except(NULL, 0);
    for (int waited_ms = 0; waited_ms < MAX_WAIT_MS && kill(*shell, 0) == 0; waited_ms += POLL_MS)
        poll(NULL, 0, POLL_MS);
    return 0;
}

/* CLONE_PARENT makes the helper a child of the shell, so that the vlock which replaces the shell
 * can reap it. An orphan might stay a zombie, as PID 1 of a container may not reap it. QEMU in user
 * mode refuses this clone(), so fall back to fork(). */
enum outcome exec_state_save(const struct exec_state *state, pid_t *helper, struct error *why) {
    static _Alignas(64) char stack[STACK_BYTES];
    static pid_t shell;
    pid_t pid = -1;

    shell = state->shell.process.pid;
    if (write_state_to_memfd(state)) {
        pid = clone(wait_for_shell_exit, stack + sizeof stack, CLONE_PARENT | SIGCHLD, &shell);
        if (pid < 0 && (pid = fork()) == 0)
            _exit(wait_for_shell_exit(&shell));
    }
    if (pid < 0)
        return error_set(why, FAILED, EXIT_SYSTEM,
                         "cannot save the script's command line: %s: " SCRIPT_USE_RUN,
                         strerror(errno));
    *helper = pid;
    return DONE;
}

/* Parses one list at *cursor: a count, followed by that many strings. Points *list_out at the first
 * string, and advances *cursor past the last. Overwrites the count with NULL, which terminates the
 * previous list. */
static bool parse_string_list(char ***cursor, char ***list_out) {
    unsigned long long count;

    if (!**cursor || !text_parse_number(**cursor, words_count(*cursor + 1), &count))
        return false;
    **cursor = NULL;
    *list_out = *cursor + 1;
    *cursor = *list_out + count;
    return true;
}

static bool read_state(int fd, struct exec_state *state) {
    static char **words; /* never freed: becomes our argv and environment */
    struct shell *shell = &state->shell;
    bool whole = read(fd, &shell->process, sizeof shell->process) == (ssize_t)sizeof shell->process;
    char **at = words = words_read_nul_separated(fd);

    return whole && words && parse_string_list(&at, &shell->argv) &&
           parse_string_list(&at, &shell->env) && parse_string_list(&at, &state->argv) &&
           parse_string_list(&at, &state->env);
}

enum outcome exec_state_load(pid_t helper, struct exec_state *state, struct error *why) {
    char path[PROCESS_PATH_BYTES], name[64] = "";
    int fd;

    if (readlink(process_path(path, helper, "fd/0"), name, sizeof name - 1) < 0 ||
        !strstr(name, "memfd:" FILE_NAME) || (fd = open(path, O_RDONLY | O_CLOEXEC)) < 0 ||
        !read_state(fd, state))
        return error_set(why, FAILED, EXIT_SYSTEM,
                         "the output of 'vlock script' works only once, at once, and for the same "
                         "user: write " SCRIPT_LINE ", or " SCRIPT_USE_RUN);
    if (kill(helper, SIGKILL) == 0)
        waitpid(helper, NULL, 0);
    return DONE;
}
