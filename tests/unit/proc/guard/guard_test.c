/* guard_test.c - what the guard knows of the signals that the main process has got. */
#include <sys/mman.h>

#include "proc/job_test.h"

enum { STRANGER = 1 };

static void take_signals(void) {
    enum guard_destination destination;

    while (guard_next_signal(&guard, 0, &destination) != 0)
        continue;
}

static bool is_cancelled(void) {
    guard_forget_own_signals(&guard);
    return guard_received_termination_signal(&guard, false) != 0;
}

/* Starts a command that exits in a moment. While the clock stands, the guard waits for that. */
static pid_t start_short_command(void) {
    pid_t pid = fork();

    if (pid == 0)
        _exit(usleep(5000) < 0);
    return pid;
}

static void use_up_time_for_waits(void) {
    guard.waits_from_ms = clock_now_ms();
    guard.waited_ms = 1000;
}

static void test_own_signals(void) {
    static const struct {
        const char *sentence;
        bool is_own, is_early, exits, is_to_group, cancels;
    } rows[] = {
        {"`kill 0` just before an early exit is no cancel", true, true, true, false, false},
        {"it is one if the command goes on", true, true, false, false, true},
        {"an early signal from another process is one", false, true, true, false, true},
        {"so is the command's later signal to vlock alone", true, false, true, false, true},
        {"its later signal to the group is none", true, false, false, true, false},
        {"that of another process is one", false, false, false, true, true},
    };

    for (size_t i = 0; i < ROWS(rows); i++) {
        new_job();
        guard.command = rows[i].exits ? start_short_command() : start(0);
        if (!rows[i].exits)
            use_up_time_for_waits();
        main_process_gets((struct signal_record){.signo = SIGUSR1, .sender = STRANGER});
        main_process_gets(
            (struct signal_record){.signo = SIGTERM,
                                   .sender = rows[i].is_own ? guard.command : STRANGER,
                                   .terminal = rows[i].is_to_group,
                                   .is_early = rows[i].is_early});
        take_signals();
        check(is_cancelled() == rows[i].cancels, "%s", rows[i].sentence);
    }
    new_job();
    main_process_gets((struct signal_record){.signo = SIGTERM, .sender = STRANGER});
    check(is_cancelled(), "a signal is not forgotten before the guard has seen its sender");
}

static void test_awaited_signal(void) {
    struct shared *mapped =
        mmap(NULL, sizeof *mapped, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    enum guard_destination destination;

    new_job();
    require(mapped != MAP_FAILED);
    guard.shared = mapped;
    if (fork() == 0) {
        usleep(5000);
        guard_enqueue_signal(&mapped->main_signals, &(struct signal_record){.signo = SIGTERM});
        _exit(0);
    }
    guard_await_signals(&guard);
    check(guard_next_signal(&guard, 0, &destination) == SIGTERM,
          "the guard can wait for a signal that the main process has yet to queue");
    use_up_time_for_waits();
    guard_await_signals(&guard);
    check(guard_next_signal(&guard, 0, &destination) == 0, "that wait has a limit");
    munmap(mapped, sizeof *mapped);
}

static void test_killed_main_process(void) {
    new_job();
    check(!guard_is_main_process_killed(&guard), "a living main process is not killed");
    shared.got = 1 << SIGKILL;
    check(guard_is_main_process_killed(&guard), "one that has got KILL is");
    new_job();
    guard.main_pid = getpid();
    check(guard_is_main_process_killed(&guard), "so is one that is no longer our parent");
}

int main(void) {
    begin_job_tests();
    test_own_signals();
    test_awaited_signal();
    test_killed_main_process();
    return end_job_tests();
}
