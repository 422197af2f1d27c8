/* tree_groups_test.c - which descendants count as having missed a signal to the process group. */
#include "proc/tree_test.h"

static struct tree tree;

/* Starts sleep(1), and returns its pid when it runs that program. */
static pid_t start_sleep(bool has_own_group) {
    int ends[2];
    char byte;
    pid_t pid;

    check_started(pipe2(ends, O_CLOEXEC) == 0);
    pid = fork();
    if (pid == 0) {
        if (!has_own_group || setpgid(0, 0) == 0)
            execlp("sleep", "sleep", "900", (char *)NULL);
        _exit(1);
    }
    close(ends[1]);
    check_started(read(ends[0], &byte, 1) == 0);
    close(ends[0]);
    return pid;
}

static void plain_command(void) {
    stage->pid[1] = start_sleep(false);
    stage_ready(0);
    stage_sleep();
}

static void command_with_worker(void) {
    stage->pid[1] = start_sleep(true);
    stage_ready(0);
    stage_sleep();
}

static void nested_vlock(void) {
    check_started(setpgid(0, 0) == 0);
    stage_ready(0);
    stage_sleep();
}

static void command_with_nested_vlock(void) {
    stage_start(nested_vlock);
    stage_sleep();
}

static void new_session_with_worker(void) {
    check_started(setsid() > 0);
    command_with_worker();
}

static void command_with_new_session(void) {
    stage->pid[2] = getpid();
    stage_start(new_session_with_worker);
    stage_sleep();
}

static void end_child(pid_t pid) {
    check_started(kill(pid, SIGKILL) == 0 && waitpid(pid, NULL, 0) == pid);
}

static void start(void (*command)(void)) {
    check_started(stage_start(command) > 0 && stage_wait(&stage->ready, 1));
}

static bool any_outside_own_group(void) {
    return tree_any_outside_groups(&tree, getsid(0), getpgrp(), getpgrp());
}

static void kill_all(void) {
    check(tree_kill(&tree, stage_soon()) && stage_empty(), "no process is left");
}

static void test_groups(void) {
    start(plain_command);
    check(!any_outside_own_group(), "a command and its child in the same group do not count");
    kill_all();

    start(command_with_nested_vlock);
    check(!any_outside_own_group(), "a nested vlock in a group of its own does not count");
    kill_all();

    start(command_with_worker);
    check(any_outside_own_group(), "a worker in a group of its own counts");
    check(!tree_any_outside_groups(&tree, getsid(0), getpgrp(), stage->pid[1]),
          "it does not count if its group is the second one");
    end_child(stage->pid[0]);
    check(any_outside_own_group(), "it still counts as an orphan in our session");
    kill_all();

    start(command_with_new_session);
    check(any_outside_own_group(), "a worker in another session counts while its parent lives");
    end_child(stage->pid[2]);
    check(any_outside_own_group(), "the child of an orphan in another session counts");
    end_child(stage->pid[0]);
    check(tree_any_alive(&tree) && !any_outside_own_group(),
          "an orphan in another session does not count");
    kill_all();
}

int main(void) {
    prctl(PR_SET_CHILD_SUBREAPER, 1);
    stage_set();
    tree_init(&tree, -1);
    test_groups();
    tree.method = TREE_BY_SCAN;
    test_groups();
    return check_done();
}
