/* pipe_helper_test.c - when a helper keeps pipes open, which ones, and that no process notices it.
 */
#include <sys/stat.h>

#include "proc/job_test.h"
#include "proc/tree/pipes.h"

enum { NO_GROUP = -1 };

static struct signal_targets targets;

static bool choose_signals(const void *signals, const struct signal_target *target, uint32_t *out) {
    (void)target;
    *out = *(const uint32_t *)signals;
    return true;
}

/* Returns true if a helper was started. */
static bool signal_orphans(int signo) {
    uint32_t signals = 1U << signo;

    tree_end_pipe_helpers(&tree, CLOCK_NEVER);
    tree.job.interrupted = (struct kind_set){ALL_BUT_DAEMONS, ALL_BUT_DAEMONS};
    tree_record_signal(&targets, signo, NO_GROUP);
    tree_signal_orphans(&tree, &targets, choose_signals, &signals);
    return tree_keeps_pipes_open(&tree);
}

/* Returns how many pipes and FIFOs a helper would open. */
static unsigned count_opened_pipes(void) {
    struct known_files known;
    struct pipe_ends ends;

    tree_list_all(&tree);
    pipes_list_own(&tree, &known);
    pipes_open(&tree, &known, &ends);
    tree_list_clear(&tree);
    for (unsigned i = 0; i < ends.count; i++) {
        close(ends.writers[i].fd);
        if (ends.readers[i] >= 0)
            close(ends.readers[i]);
    }
    return ends.count;
}

static void test_whole_tree(void) {
    pid_t parent, child;

    new_job();
    parent = start(OPEN_PIPE);
    child = start_below(parent, 0);
    check(tree_signal(&tree, SIGTERM, CLOCK_NEVER) == 2 && tree_keeps_pipes_open(&tree),
          "the helper is no process of the job");
    check(signals_of(parent) == TERM && signals_of(child) == TERM,
          "each process gets its signal, and neither SIGCONT nor SIGCHLD");
    check(tree_survey(&tree, 0).is_incomplete, "no kind is final while the pipes are kept open");
    end_process(parent);
    end_process(child);
    check(!tree_any_alive(&tree) && !tree_survey(&tree, 0).is_incomplete,
          "the end of the job does not wait for the helper");
    tree_end_pipe_helpers(&tree, CLOCK_NEVER);
    check(waitpid(-1, NULL, WNOHANG | __WALL) < 0, "no zombie is left");
}

static void test_no_helper(void) {
    pid_t pid;

    new_job();
    pid = start(0);
    tree_signal(&tree, SIGINT, CLOCK_NEVER);
    check(signals_of(pid) == INT && !tree.pipe_helpers.count, "a single process needs no helper");
    start(0);
    tree_signal(&tree, SIGTERM, clock_now_ms());
    check(signals_of(pid) == TERM && !tree.pipe_helpers.count,
          "without time for a helper, the signal comes at once");
}

static void test_orphans(void) {
    static const int ending[] = {SIGTERM, SIGINT, SIGHUP, SIGQUIT};

    new_job();
    start(OPEN_PIPE);
    start(0);
    check(!signal_orphans(SIGUSR1), "orphans get no helper for a signal that asks for no end");
    for (size_t i = 0; i < ROWS(ending); i++) {
        check(signal_orphans(ending[i]), "they do for their first signal %d", ending[i]);
        check(!signal_orphans(ending[i]), "but not for their second");
    }
}

static void test_end_of_helpers(void) {
    siginfo_t info;
    pid_t earlier;

    new_job();
    start(OPEN_PIPE);
    start(0);
    require(signal_orphans(SIGTERM));
    earlier = tree.pipe_helpers.pids[0];
    tree_signal(&tree, SIGTERM, CLOCK_NEVER);
    require(waitid(P_PID, (id_t)earlier, &info, WEXITED | WNOWAIT | __WALL) == 0);
    check(tree_keeps_pipes_open(&tree) && !tree_is_pipe_helper(&tree, earlier),
          "the helper of a stop replaces that of a cancel");
    set_time(2000); /* the helper's clock still stands */
    check(!tree_keeps_pipes_open(&tree), "nothing waits for a helper that does not end");
    set_time(0);
}

static void test_which_pipes(void) {
    new_job();
    start(OUR_INPUT | OUR_STDERR);
    check(count_opened_pipes() == 0, "the pipes of the run itself are not opened");
    start(ENDED_PIPE);
    check(count_opened_pipes() == 0, "nor is a pipe that has lost its writer");
    start_below(start(OPEN_PIPE), 0);
    check(count_opened_pipes() == 1, "a pipe that two processes have is opened once");
}

static void test_which_fifos(void) {
    char directory[] = "/tmp/vlock-fifo-XXXXXX";
    int reader, writer;
    pid_t reading;

    new_job();
    require(mkdtemp(directory) && chdir(directory) == 0 && mkfifo("fifo", 0600) == 0);
    reader = open("fifo", O_RDONLY | O_NONBLOCK);
    reading = start(0);
    check(count_opened_pipes() == 0, "a FIFO that the job only reads is not opened");
    writer = open("fifo", O_WRONLY);
    close(reader);
    start(0);
    close(writer);
    check(count_opened_pipes() == 1, "one that it writes to is");
    end_process(reading);
    check(count_opened_pipes() == 0, "but not without a reader");
    require(unlink("fifo") == 0 && chdir("/") == 0 && rmdir(directory) == 0);
}

int main(void) {
    begin_job_tests();
    test_whole_tree();
    test_no_helper();
    test_orphans();
    test_end_of_helpers();
    test_which_pipes();
    test_which_fifos();
    return end_job_tests();
}
