/* freeze_test.c - which processes are frozen around a signal, and that each is continued. */
#include "proc/job_test.h"

/* A process reports SIGCONT if it has been frozen, and reports nothing while it is stopped. */
enum { CONT = 1 << SIGCONT, CHLD = 1 << SIGCHLD, NO_GROUP = -1 };

static struct signal_targets targets;

static int own_signals_of(pid_t pid) {
    return signals_of(pid) & ~CHLD;
}

static bool choose_signals(const void *signals, const struct signal_target *target, uint32_t *out) {
    (void)target;
    *out = *(const uint32_t *)signals;
    return true;
}

static void signal_orphans(int signo) {
    uint32_t signals = 1U << signo;

    tree.job.interrupted = (struct kind_set){ALL_BUT_DAEMONS, ALL_BUT_DAEMONS};
    tree_record_signal(&targets, signo, NO_GROUP);
    tree_signal_orphans(&tree, &targets, choose_signals, &signals);
}

static void test_whole_tree(void) {
    pid_t parent, child, deaf, below_deaf;

    new_job();
    parent = start(0);
    child = start_below(parent, 0);
    deaf = start_below(parent, IGNORES_INT);
    below_deaf = start_below(deaf, 0);
    tree_signal(&tree, SIGINT, CLOCK_NEVER);
    check(own_signals_of(parent) == (INT | CONT) && signals_of(child) == (INT | CONT),
          "a parent and its child are frozen and continued");
    check(signals_of(deaf) == INT, "a process that ignores the signal sees nothing of the freeze");
    check(signals_of(below_deaf) == INT, "its child is not frozen either");
}

static void test_alone(void) {
    pid_t pid;

    new_job();
    pid = start(0);
    tree_signal(&tree, SIGINT, CLOCK_NEVER);
    check(signals_of(pid) == INT, "a single process is not frozen");
    start(IGNORES_INT);
    start(OWN_SESSION);
    tree.selected = (struct kind_set){ALL_BUT_DAEMONS, ALL_BUT_DAEMONS};
    tree_signal(&tree, SIGINT, CLOCK_NEVER);
    check(signals_of(pid) == INT, "nor is it beside processes that the signal cannot end");
}

static void test_no_time(void) {
    pid_t parent, child;

    new_job();
    parent = start(0);
    child = start_below(parent, 0);
    tree_signal(&tree, SIGTERM, clock_now_ms());
    check(signals_of(parent) & TERM && signals_of(child) == TERM,
          "without time to wait for its parent, a child gets the signal unfrozen");
}

static void test_orphans(void) {
    pid_t writer, reader;

    new_job();
    writer = start(0);
    reader = start(0);
    signal_orphans(SIGHUP);
    check(signals_of(writer) == HUP && signals_of(reader) == HUP,
          "orphans are not frozen for a signal that may ask for a reload");
    signal_orphans(SIGTERM);
    check(signals_of(writer) == (TERM | CONT) && signals_of(reader) == (TERM | CONT),
          "they are for their first TERM");
    signal_orphans(SIGTERM);
    check(signals_of(writer) == TERM && signals_of(reader) == TERM, "but not for their second");
}

static void test_time_limit(void) {
    int64_t now_ms = clock_now_ms();

    check(tree_freeze_ends_ms(CLOCK_NEVER) == now_ms + 50, "a freeze ends after 50 ms");
    check(tree_freeze_ends_ms(now_ms + 40) == now_ms + 10, "or after a quarter of the time left");
}

int main(void) {
    begin_job_tests();
    test_whole_tree();
    test_alone();
    test_no_time();
    test_orphans();
    test_time_limit();
    return end_job_tests();
}
