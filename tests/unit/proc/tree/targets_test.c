/* targets_test.c - which orphans get a signal from us, and that each gets it once. */
#include "proc/job_test.h"

enum { NO_GROUP = -1 };

static struct signal_targets targets;
static struct signal_target last_target;

static bool choose_signals(const void *signals, const struct signal_target *target, uint32_t *out) {
    last_target = *target;
    *out = *(const uint32_t *)signals;
    return target->input != INPUT_OTHER;
}

/* Returns true if an orphan is awaited. One with FILE_INPUT is not. */
static bool signal_orphans(uint32_t signals) {
    return tree_signal_orphans(&tree, &targets, choose_signals, &signals);
}

static void begin(void) {
    new_job();
    memset(&targets, 0, sizeof targets);
    tree.job.interrupted = (struct kind_set){ALL_BUT_DAEMONS, ALL_BUT_DAEMONS};
}

static void set_time_after_start_of(pid_t pid, int64_t ms) {
    int dir = tree_proc_open(&tree, pid);
    struct proc_stat info;

    require(tree_proc_read_stat(dir, &info));
    close(dir);
    set_time((int64_t)info.starttime * STAT_TICK_MS + ms - origin_ms);
}

static void test_orphans(void) {
    pid_t orphan, child, daemon, unwanted;

    begin();
    orphan = start(OUR_INPUT | IGNORES_HUP);
    child = start_below(orphan, 0);
    daemon = start(OWN_SESSION);
    unwanted = start(FILE_INPUT);
    tree_record_signal(&targets, SIGTERM, NO_GROUP);
    check(signal_orphans(TERM) && signals_of(orphan) == TERM, "an orphan gets the signal");
    check(!signals_of(child) && !signals_of(daemon) && !signals_of(unwanted),
          "its child does not, nor a daemon, nor an orphan that the caller does not want");
    check(tree.selected.before == ALL_KINDS && tree.selected.after == ALL_KINDS,
          "the selection stays");
    check(signal_orphans(TERM) && !signals_of(orphan), "the orphan gets it only once");
    tree_record_signal(&targets, SIGTERM, NO_GROUP);
    check(signal_orphans(TERM) && signals_of(orphan) == TERM, "but it gets a second signal");
    end_process(orphan);
    check(signal_orphans(TERM) && signals_of(child) == TERM, "after its end, its child gets it");
    end_process(child);
    check(!signal_orphans(TERM), "then nothing is awaited");
}

static void test_groups(void) {
    pid_t inside, outside;

    begin();
    inside = start(0);
    outside = start(OWN_GROUP);
    tree_record_signal(&targets, SIGTERM, getpgrp());
    check(signal_orphans(TERM) && !signals_of(inside) && signals_of(outside) == TERM,
          "a signal to a process group is sent only to the processes outside it");
    tree_record_signal(&targets, SIGTERM, TREE_ALL_GROUPS);
    check(signal_orphans(TERM) && !signals_of(inside) && !signals_of(outside),
          "one to all groups is sent to nobody");
}

static void test_late_orphans(void) {
    pid_t late, cleaner;

    begin();
    late = start(0);
    set_time_after_start_of(late, 0);
    tree_record_signal(&targets, SIGTERM, NO_GROUP);
    set_time(0);
    check(!signal_orphans(TERM) && !signals_of(late), "what a trap has started gets no signal");
    tree_record_signal(&targets, SIGTERM, NO_GROUP);
    check(signal_orphans(TERM) && signals_of(late) == TERM, "it gets the next one");

    begin();
    cleaner = start(0);
    set_time_after_start_of(cleaner, STAT_TICK_MS);
    tree_record_signal(&targets, SIGHUP, TREE_ALL_GROUPS);
    tree_record_signal(&targets, SIGTERM, NO_GROUP);
    usleep(STAT_TICK_MS * 1000); /* so that the next process has a later start time */
    late = start_below(cleaner, 0);
    set_time(0);
    signal_orphans(TERM);
    end_process(cleaner);
    check(signal_orphans(HUP) && signals_of(late) == HUP,
          "a process from before our own signal gets the one that its group had before its start");
}

static void test_young_orphans(void) {
    static const struct {
        const char *sentence;
        uint64_t signal_ticks;
        int age_ms, signals;
    } rows[] = {
        {"a rollback's new process has time to detach", 1, 100, 0},
        {"an older one gets the signal", 1, 1000, TERM},
        {"so does a new process from before the rollback", UINT64_MAX, 100, TERM},
    };

    for (size_t i = 0; i < ROWS(rows); i++) {
        pid_t pid;

        begin();
        pid = start(0);
        set_time_after_start_of(pid, rows[i].age_ms);
        tree.job.signal_ticks = rows[i].signal_ticks;
        tree_record_signal(&targets, SIGTERM, NO_GROUP);
        check(signal_orphans(TERM) && signals_of(pid) == rows[i].signals, "%s", rows[i].sentence);
    }
}

static void test_recorded_targets(void) {
    pid_t parent, child;

    begin();
    parent = start(0);
    child = start_below(parent, OUR_INPUT | IGNORES_INT);
    tree.selected = (struct kind_set){0, 0};
    tree_record_targets(&tree, &targets);
    check(!tree.selected.before && !tree.selected.after, "recording targets keeps the selection");
    end_process(parent);
    ask(child, CHANGE_TRAITS, IGNORES_HUP);
    tree_record_targets(&tree, &targets);
    check(targets.count == 1, "each living process is recorded once");
    check(signal_orphans(0) && last_target.pid == child && last_target.input == INPUT_OURS &&
              (last_target.ignored & (HUP | INT)) == INT,
          "a target is judged by what it was before the signal");
}

static void test_shell_children(void) {
    pid_t shell, tool, daemon, other;

    begin();
    shell = start(0);
    tool = start_below(shell, 0);
    daemon = start_below(shell, OWN_SESSION);
    other = start_below(tool, 0);
    ask(shell, CHANGE_TRAITS, NAMED_AS_SHELL);
    tree_record_signal(&targets, SIGINT, NO_GROUP);
    tree_signal_shell_children(&tree, &targets, shell, SIGINT);
    check(signals_of(tool) == INT && !signals_of(shell) && !signals_of(daemon) &&
              !signals_of(other),
          "a shell's tool gets the signal, but neither the tool's child nor a daemon");
}

int main(void) {
    begin_job_tests();
    test_orphans();
    test_groups();
    test_late_orphans();
    test_young_orphans();
    test_recorded_targets();
    test_shell_children();
    return end_job_tests();
}
