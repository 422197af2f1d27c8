/* relay_signals_test.c - which real processes get the signals that vlock receives, and when the
 * cancel of a command has come. */
#include "proc/job_test.h"
#include "supervise/relay.h"

#define EXITS(status) ((status) << 8) /* as from waitpid(); a signal's number stands for itself */

/* A signal's number may be combined with one of these. */
enum { SIGNO = 0xff, TO_GROUP = 0x100, UNREAD = 0x200 };
enum { QUIT = 1 << SIGQUIT, WINCH = 1 << SIGWINCH, CONT = 1 << SIGCONT };

static struct run_options options;
static struct child command;
static struct relay relay;

static void begin(unsigned traits) {
    new_job();
    tree.job.signal_ticks = (uint64_t)tree_now_ticks();
    tree.job.interrupted = (struct kind_set){ALL_BUT_DAEMONS, ALL_BUT_DAEMONS};
    options = (struct run_options){.signo = SIGTERM};
    command = (struct child){.pid = start(traits)};
    relay = (struct relay){.tree = &tree, .guard = &guard, .options = &options, .child = &command};
}

static int receive(int how) {
    if (how & UNREAD) {
        shared.reading.ssi_signo = (uint32_t)(how & SIGNO);
        shared.got |= 1U << (how & SIGNO);
    } else if (how) {
        main_process_gets((struct signal_record){.signo = how & SIGNO, .terminal = how & TO_GROUP});
    }
    return relay_forward_signals(&relay);
}

/* The signals come after one and two seconds. */
static void receive_both(const int signals[2]) {
    for (int i = 0; i < 2; i++) {
        set_time(1000 * (i + 1));
        receive(signals[i]);
    }
}

static void end_command(int status) {
    end_process(command.pid);
    command.ended = true;
    command.status = status;
    relay_find_fatal_signal(&relay);
}

static void test_running_command(void) {
    static const struct {
        const char *sentence;
        unsigned traits;
        int signal, command_gets, child_gets;
    } rows[] = {
        {"a signal to vlock goes to the command alone", OWN_GROUP, SIGINT, INT, 0},
        {"one to the group is not sent again", 0, SIGTERM | TO_GROUP, 0, 0},
        {"a group of its own gets it as a whole", OWN_GROUP, SIGTERM | TO_GROUP, TERM, TERM},
        {"a shell's tool gets INT", NAMED_AS_SHELL, SIGINT, INT, INT},
        {"it gets QUIT", NAMED_AS_SHELL, SIGQUIT, QUIT, QUIT},
        {"it gets WINCH", NAMED_AS_SHELL, SIGWINCH, WINCH, WINCH},
        {"it gets no TERM while the shell lives", NAMED_AS_SHELL, SIGTERM, TERM, 0},
        {"it does not get Ctrl-C again", NAMED_AS_SHELL, SIGINT | TO_GROUP, 0, 0},
    };

    for (size_t i = 0; i < ROWS(rows); i++) {
        pid_t child;

        begin(rows[i].traits);
        child = start_below(command.pid, 0);
        check(receive(rows[i].signal) == 0 && signals_of(command.pid) == rows[i].command_gets &&
                  signals_of(child) == rows[i].child_gets,
              "%s", rows[i].sentence);
    }
    begin(0);
    command.stopped = SIGSTOP;
    receive(SIGTERM);
    check(signals_of(command.pid) == (TERM | CONT), "a stopped command is also continued");
}

static void test_awaited_sessions(void) {
    begin(0);
    start_below(command.pid, OWN_SESSION);
    receive(SIGUSR1);
    check(!tree.job.awaited_count, "USR1 records no awaited session");
    receive(SIGTERM);
    check(tree.job.awaited_count == 1 && tree.job.knows_all_awaited, "TERM records all of them");
    start_below(command.pid, OWN_SESSION);
    receive(SIGTERM);
    check(tree.job.awaited_count == 1, "a second TERM does not add those of the cleanup");
    receive(SIGINT | TO_GROUP);
    check(!tree.job.knows_all_awaited, "a signal to the group may have ended some already");
}

static void test_ended_command(void) {
    begin(0);
    start_below(start_below(command.pid, 0), OWN_SESSION);
    end_command(EXITS(0));
    check(receive(SIGTERM) == SIGTERM, "after the command's end, TERM is left to the caller");
    check(!tree.job.awaited_count, "no session is awaited then");
    check(receive(SIGUSR1) == 0, "USR1 is dropped");
    begin(0);
    main_process_gets((struct signal_record){.signo = SIGHUP});
    end_command(EXITS(0));
    guard_clear_reload_signals(&guard);
    check(relay_forward_signals(&relay) == 0, "so is a HUP that the command took for a reload");
}

/* The command ends after three seconds. */
static const struct {
    const char *sentence;
    int signals[2], status, fatal_signo, cancel_ms;
} ends[] = {
    {"a crash follows the start of all processes", {0}, SIGSEGV, 0, 3000 + STAT_TICK_MS},
    {"a cancel begins with its signal", {SIGTERM}, SIGTERM, SIGTERM, 1000},
    {"or 250 ms before one to the group", {SIGTERM | TO_GROUP}, SIGTERM, SIGTERM, 750},
    {"even if that is still pending", {SIGTERM | UNREAD}, SIGTERM, SIGTERM, 2750},
    {"a shell reports the signal as 128+N", {SIGTERM}, EXITS(143), SIGTERM, 1000},
    {"zsh reports HUP as 1", {SIGHUP}, EXITS(1), SIGHUP, 1000},
    {"a trap may exit with 0", {SIGHUP}, EXITS(0), 0, 1000},
    {"a trap may raise TERM", {SIGHUP}, SIGTERM, 0, 1000},
    {"a trap may raise INT", {SIGHUP}, SIGINT, 0, 1000},
    {"HUP before a crash was a reload", {SIGHUP}, SIGSEGV, 0, 3000 + STAT_TICK_MS},
    {"TERM before a crash was a cancel", {SIGTERM, SIGHUP}, SIGSEGV, 0, 1000},
    {"so was INT", {SIGINT}, SIGSEGV, 0, 1000},
    {"USR1 is no cancel", {SIGTERM, SIGUSR1}, EXITS(0), 0, 1000},
    {"unless it kills the command", {SIGUSR1 | TO_GROUP}, SIGUSR1, SIGUSR1, 1000},
    {"the last signal counts", {SIGHUP, SIGQUIT}, SIGHUP, SIGHUP, 2000},
    {"whatever its number is", {SIGTERM, SIGINT}, EXITS(0), 0, 2000},
};

static void test_ends(void) {
    struct run_facts end = {.status = 0};

    for (size_t i = 0; i < ROWS(ends); i++) {
        begin(0);
        receive_both(ends[i].signals);
        set_time(3000);
        end_command(ends[i].status);
        relay_read_signals(&relay, &end);
        check(relay.fatal_signo == ends[i].fatal_signo &&
                  relay.has_targets == (ends[i].fatal_signo != 0) &&
                  relay_cancel_came_ms(&relay, &end) == origin_ms + ends[i].cancel_ms,
              "%s", ends[i].sentence);
    }
}

static void test_time_since_reload(void) {
    static const int signals[][2] = {{SIGHUP, SIGQUIT}, {SIGQUIT, SIGHUP}};
    struct run_facts end = {.status = 0};

    for (size_t i = 0; i < ROWS(signals); i++) {
        begin(0);
        receive_both(signals[i]);
        set_time(2300);
        relay_read_signals(&relay, &end);
        check(end.received == (HUP | QUIT) && end.since_hup_or_quit_ms == 300,
              "the time counts from the later of HUP and QUIT");
        guard_clear_reload_signals(&guard);
        relay_read_signals(&relay, &end);
        check(!end.received && end.since_hup_or_quit_ms > HANG_UP_MS, "reloads do not count");
    }
}

static void test_orphans(void) {
    static const struct {
        const char *sentence;
        int signals[2], died_of;
        unsigned traits;
        int gets;
        bool is_awaited;
    } rows[] = {
        {"gets the fatal signal", {SIGTERM}, SIGTERM, 0, TERM, true},
        {"gets INT as well", {SIGINT}, SIGINT, 0, INT, true},
        {"does not get its group's signal again", {SIGTERM | TO_GROUP}, SIGTERM, 0, 0, true},
        {"gets it in another group", {SIGTERM | TO_GROUP}, SIGTERM, OWN_GROUP, TERM, true},
        {"gets no signal from before the fatal one", {SIGUSR1, SIGTERM}, SIGTERM, 0, TERM, true},
        {"gets one from after it", {SIGTERM, SIGUSR1}, SIGTERM, 0, TERM | USR1, true},
        {"gets an earlier TERM", {SIGTERM, SIGHUP}, SIGHUP, 0, TERM | HUP, true},
        {"gets nothing before a pending signal", {SIGUSR1, SIGTERM | UNREAD}, SIGTERM, 0, 0, true},
        {"is not awaited after HUP to vlock alone", {SIGHUP}, SIGHUP, 0, 0, false},
        {"is awaited after HUP to the group", {SIGHUP | TO_GROUP}, SIGHUP, 0, 0, true},
        {"is awaited after a pending HUP", {SIGHUP | UNREAD}, SIGHUP, 0, 0, true},
        {"that ignores Ctrl-C is not awaited", {SIGTERM, SIGINT}, SIGINT, IGNORES_INT, 0, false},
    };

    for (size_t i = 0; i < ROWS(rows); i++) {
        pid_t orphan;

        begin(0);
        orphan = start_below(command.pid, rows[i].traits);
        receive_both(rows[i].signals);
        end_command(rows[i].died_of);
        relay_begin_targets(&relay);
        check(signals_of(orphan) == rows[i].gets &&
                  relay_poll_targets(&relay) == rows[i].is_awaited &&
                  relay.has_targets == rows[i].is_awaited && !signals_of(orphan),
              "an orphan %s", rows[i].sentence);
    }
}

static pid_t leave_orphan(int how) {
    pid_t orphan;

    begin(0);
    orphan = start_below(command.pid, 0);
    receive(how);
    end_command(how & SIGNO);
    relay_begin_targets(&relay);
    signals_of(orphan);
    return orphan;
}

static void test_wait_for_orphans(void) {
    pid_t orphan = leave_orphan(SIGTERM), child;

    check(receive(SIGHUP) == 0 && signals_of(orphan) == HUP, "an orphan gets further signals");
    set_time(3600000);
    check(relay_poll_targets(&relay), "it may clean up for hours");
    relay_drop_targets(&relay);
    check(receive(SIGINT) == SIGINT && !signals_of(orphan), "once dropped, it gets no signal");

    orphan = leave_orphan(SIGINT);
    child = start_below(orphan, 0);
    end_process(orphan);
    check(relay_poll_targets(&relay) && signals_of(child) == INT,
          "a process that loses its parent later gets the fatal signal then");

    leave_orphan(SIGTERM);
    tree.job.signal_ticks = 1;
    set_time(30000);
    check(relay_poll_targets(&relay), "what a trap may have started is awaited for 30 s");
    set_time(30001);
    check(!relay_poll_targets(&relay), "but no longer");
    leave_orphan(SIGTERM | UNREAD);
    tree.job.signal_ticks = 1;
    check(relay_poll_targets(&relay), "that time does not run while the signal is pending");
}

static void test_release(void) {
    static const struct {
        const char *sentence;
        int signo, further_signal;
        unsigned traits;
        bool is_awaited;
    } rows[] = {
        {"a process that ignores the signal only afterwards", SIGHUP, 0, 0, true},
        {"no helper that ignores it", SIGHUP, 0, IGNORES_HUP, false},
        {"no such helper after a further TERM", SIGHUP, SIGTERM, IGNORES_HUP, false},
        {"a helper that gets a real-time signal", 40, 0, IGNORES_HUP, true},
    };

    for (size_t i = 0; i < ROWS(rows); i++) {
        pid_t orphan;

        begin(0);
        options.signo = rows[i].signo;
        orphan = start_below(command.pid, rows[i].traits);
        relay_record_ignored_signals(&relay);
        ask(orphan, CHANGE_TRAITS, IGNORES_HUP);
        relay_begin_release(&relay);
        check(relay.has_targets && relay.is_for_release &&
                  relay_cancel_came_ms(&relay, &(struct run_facts){.status = 0}) == origin_ms,
              "a release counts as a cancel");
        receive(rows[i].further_signal);
        end_process(command.pid);
        command.ended = true;
        relay_begin_targets(&relay);
        check(relay_poll_targets(&relay) == rows[i].is_awaited && !signals_of(orphan),
              "it sends nothing again, and waits for %s", rows[i].sentence);
    }
}

int main(void) {
    begin_job_tests();
    test_running_command();
    test_awaited_sessions();
    test_ended_command();
    test_ends();
    test_time_since_reload();
    test_orphans();
    test_wait_for_orphans();
    test_release();
    return end_job_tests();
}
