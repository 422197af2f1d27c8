/* check.h - what a unit test needs: sentences that hold or do not.
 *
 *     check(strcmp(text, "1h30m") == 0, "90 minutes are written 1h30m");
 *     ...
 *     return check_done();
 *
 * prints 'ok N - sentence' or 'not ok N - sentence' for each, and at the end the plan, 1..N.
 * A test that forks does its checks in the parent: the numbers are counted here. Its fork() never
 * returns -1: a failure in any of its processes ends the whole test. */
#ifndef VLOCK_CHECK_H
#define VLOCK_CHECK_H

#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

static int check_count, check_failed;

/* Notes whether the sentence holds, and returns it, so that a caller can tell more. */
__attribute__((format(printf, 2, 3))) static inline bool check(bool holds, const char *sentence,
                                                               ...) {
    va_list args;

    check_count++;
    check_failed += !holds;
    printf("%s %d - ", holds ? "ok" : "not ok", check_count);
    va_start(args, sentence);
    vprintf(sentence, args);
    va_end(args);
    putchar('\n');
    /* A child of a test must not print again what its parent had in the buffer. */
    fflush(stdout);
    return holds;
}

/* Notes that `sentence` could not be looked at here, and why. */
static inline void check_skip(const char *sentence, const char *reason) {
    printf("ok %d - %s # SKIP %s\n", ++check_count, sentence, reason);
    fflush(stdout);
}

/* How often something is tried that goes wrong only now and then: `few` times by default, `many`
 * with run.sh --all. */
static inline unsigned rounds(unsigned few, unsigned many) {
    return getenv("VLOCK_TEST_FULL") ? many : few;
}

/* Where a test makes its files. one.sh chooses a directory in which programs can run. */
static inline const char *check_tmpdir(void) {
    const char *directory = getenv("TMPDIR");

    return directory && *directory ? directory : "/tmp";
}

/* How many processes a test may have: a quarter of the limit, so that the suites beside it can
 * still fork. one.sh passes on the limit of the cgroups (process_limit in lib/machine.sh). */
static inline int check_most_processes(void) {
    const char *given = getenv("TEST_PROCESS_LIMIT");
    rlim_t lowest = given ? strtoul(given, NULL, 10) : 4194304; /* the kernel's maximum */
    struct rlimit limit;

    if (getrlimit(RLIMIT_NPROC, &limit) == 0 && limit.rlim_cur < lowest)
        lowest = limit.rlim_cur;
    return (int)(lowest / 4);
}

/* Returns true if the test may start `count` processes. Otherwise it skips `sentence`. */
static inline bool check_has_processes(int count, const char *sentence) {
    if (count <= check_most_processes())
        return true;
    check_skip(sentence, "the limit of processes is too low (ulimit -u, or pids.max)");
    return false;
}

/* A byte in this pipe sends SIGIO to the test's first process. Unlike kill(), that also works for a
 * process of another user or PID namespace. */
static int check_abort_pipe[2];

/* Kills a child of ours, and reaps it. Returns false if there is none. */
static inline bool check_kill_child(void) {
    int fd = open("/proc/thread-self/children", O_RDONLY | O_CLOEXEC);
    char list[16] = "";
    pid_t pid = read(fd, list, sizeof list - 1) > 0 ? (pid_t)strtol(list, NULL, 10) : 0;

    close(fd);
    return pid > 0 && kill(pid, SIGKILL) == 0 && waitpid(pid, NULL, 0) == pid;
}

/* Fails the test, and kills its processes: while they live, not even one.sh may be able to fork. */
static inline void check_abort(int signo) {
    static const char line[] = "not ok 0 a process could not be started: see ulimit -u, pids.max\n";

    (void)signo;
    prctl(PR_SET_CHILD_SUBREAPER, 1);
    while (check_kill_child()) {
    }
    _exit(write(STDOUT_FILENO, line, sizeof line - 1) < 0 ? 2 : 1);
}

__attribute__((constructor)) static void check_prepare_abort(void) {
    if (pipe2(check_abort_pipe, O_CLOEXEC | O_NONBLOCK) < 0 ||
        sigaction(SIGIO, &(struct sigaction){.sa_handler = check_abort}, NULL) < 0 ||
        fcntl(check_abort_pipe[0], F_SETOWN, getpid()) < 0 ||
        fcntl(check_abort_pipe[0], F_SETFL, O_ASYNC) < 0)
        abort();
}

/* Ends the whole test unless a process or thread has `started`. The test would wait for it in vain,
 * or pass -1 to kill(), which then signals all processes of the user. */
static inline void check_started(bool started) {
    if (!started)
        _exit(write(check_abort_pipe[1], "", 1) < 0 ? 2 : 1);
}

static inline pid_t check_fork(void) {
    pid_t pid = fork();

    check_started(pid >= 0);
    return pid;
}
#define fork() check_fork()

/* Prints the plan; the exit status of the test. */
static inline int check_done(void) {
    printf("1..%d\n", check_count);
    return check_failed ? 1 : 0;
}

#endif
