/* facts_test.c - real processes are of the kinds that docs/limits.md describes. */
#include "base/file.h"
#include "proc/job_test.h"

enum {
    WORKER = 1 << KIND_WORKER,
    REDIRECTED = 1 << KIND_REDIRECTED,
    SERVER = 1 << KIND_SERVER,
    DETACHED = 1 << KIND_DETACHED,
    DAEMON = 1 << KIND_DAEMON,
    LEFT_OUT = 0, /* a daemon that no signal is to end */
    OUR_STREAMS = OUR_INPUT | OUR_STDERR
};

static const struct {
    const char *process;
    unsigned traits;
    enum process_input input;
    unsigned kind;
} processes[] = {
    {"with our input", OUR_INPUT, INPUT_OURS, WORKER},
    {"with our stdout", OUR_STDOUT, INPUT_NULL, WORKER},
    {"with our stderr", OUR_STDERR, INPUT_NULL, WORKER},
    {"whose stdout is our stderr", STDOUT_TO_OUR_STDERR, INPUT_NULL, WORKER},
    {"with a log", 0, INPUT_NULL, REDIRECTED},
    {"that reads a file", FILE_INPUT, INPUT_OTHER, REDIRECTED},
    {"without streams", CLOSED_STREAMS, INPUT_UNKNOWN, REDIRECTED},
    {"whose writer has ended", ENDED_PIPE, INPUT_PIPE, 1 << KIND_FILTER},
    {"whose writer lives", OPEN_PIPE, INPUT_PIPE, 1 << KIND_LOGGER},
    {"under nohup", IGNORES_HUP, INPUT_NULL, 1 << KIND_NOHUP},
    {"under nohup that reads a file", IGNORES_HUP | FILE_INPUT, INPUT_OTHER, 1 << KIND_NOHUP},
    {"that su has left", LEADER_ENDED | OUR_STDERR, INPUT_NULL, DETACHED},
    {"that su has left with a log", LEADER_ENDED, INPUT_NULL, LEFT_OUT},
    {"that su has left without streams", LEADER_ENDED | CLOSED_STREAMS, INPUT_UNKNOWN, LEFT_OUT},
    {"in a session of its own", OWN_SESSION | OUR_STREAMS, INPUT_OURS, LEFT_OUT},
    {"that guards a nested run", OWN_SESSION | NAMED_AS_GUARD, INPUT_NULL, WORKER},
};

static unsigned surveyed_kinds(void) {
    return tree_survey(&tree, 0).kinds.after;
}

static enum process_input input_of(pid_t pid) {
    int dir = tree_proc_open(&tree, pid);
    enum process_input input = tree_read_input(pid, dir);

    close(dir);
    return input;
}

static void test_streams(const char *how) {
    for (size_t i = 0; i < ROWS(processes); i++) {
        new_job();
        check(input_of(start(processes[i].traits)) == processes[i].input &&
                  surveyed_kinds() == processes[i].kind,
              "%s, a process %s is recognized", how, processes[i].process);
    }
}

static void test_nohup_run(void) {
    new_job();
    start(IGNORES_HUP | OUR_STDERR);
    signal(SIGHUP, SIG_IGN);
    check(surveyed_kinds() == WORKER, "if the whole run is under nohup, a worker stays a worker");
    signal(SIGHUP, SIG_DFL);
}

/* As under cron, the run reads /dev/null. */
static void test_null_input(enum process_input inherited, enum process_input reopened,
                            const char *sentence) {
    int saved = dup(STDIN_FILENO);

    new_job();
    open_as(STDIN_FILENO, "/dev/null");
    dup2(STDIN_FILENO, our_streams[STDIN_FILENO]);
    check(input_of(start(OUR_INPUT)) == inherited && input_of(start(0)) == reopened, "%s",
          sentence);
    dup2(saved, STDIN_FILENO);
    dup2(saved, our_streams[STDIN_FILENO]);
    close(saved);
}

/* Installs a seccomp filter as a container has it. musl comes without the kernel's headers. */
static bool refuse_kcmp(void) {
    enum { LOAD = 0x20, JUMP_IF_EQUAL = 0x15, RETURN = 0x06, MODE_FILTER = 2 };
    enum { FAIL = 0x50000, ALLOW = 0x7fff0000 };
    struct instruction {
        uint16_t code;
        uint8_t if_true, if_false;
        uint32_t value;
    } code[] = {{.code = LOAD},
                {.code = JUMP_IF_EQUAL, .if_false = 1, .value = SYS_kcmp},
                {.code = RETURN, .value = FAIL | EPERM},
                {.code = RETURN, .value = ALLOW}};
    struct {
        unsigned short count;
        struct instruction *code;
    } filter = {ROWS(code), code};

    return prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) == 0 &&
           prctl(PR_SET_SECCOMP, (long)MODE_FILTER, &filter) == 0;
}

static void test_unreadable_as_user(void) {
    bool is_root = geteuid() == 0;

    new_job();
    start(UNREADABLE);
    start(UNREADABLE | LEADER_ENDED);
    if (is_root && seteuid(65534) < 0) {
        check_skip("a user's unreadable processes", "needs the right to change the user");
        return;
    }
    check((surveyed_kinds() | DAEMON) == (WORKER | DAEMON),
          "for a user, an unreadable process is a worker, but in another session a daemon");
    require(!is_root || seteuid(0) == 0);
    prctl(PR_SET_DUMPABLE, 1);
}

static void test_unreadable_as_root(void) {
    static const char sentence[] = "for root in a container, whatever su has left is detached";
    uint32_t header[2] = {0x20080522, 0}, saved[6] = {0}, reduced[6]; /* see capget(2) */
    char path[32];

    if (geteuid() != 0 || syscall(SYS_capget, header, saved) < 0) {
        check_skip(sentence, "needs root");
        return;
    }
    new_job();
    snprintf(path, sizeof path, "/proc/%d/stat", (int)start(UNREADABLE | LEADER_ENDED));
    memcpy(reduced, saved, sizeof saved);
    reduced[0] = 0; /* the effective capabilities */
    require(syscall(SYS_capset, header, reduced) == 0);
    if (file_read_small_at(AT_FDCWD, path, (char[1024]){0}, 1024) > 0)
        check(surveyed_kinds() == DETACHED, "%s", sentence);
    else
        check_skip(sentence, "/proc hides processes");
    require(syscall(SYS_capset, header, saved) == 0);
}

static void test_sockets(void) {
    static const struct {
        const char *sentence;
        sa_family_t family;
        unsigned traits, child_traits, kind;
    } rows[] = {
        {"a process with a unix socket is a server", AF_UNIX, UNIX_SERVER, 0, SERVER},
        {"so is one with a port", AF_INET, TCP_SERVER, 0, SERVER},
        {"so is one with a port of IPv6", AF_INET6, TCP6_SERVER, 0, SERVER},
        {"so is one with many connections", AF_UNIX, UNIX_SERVER | MANY_SOCKETS, 0, SERVER},
        {"so is the parent of a server", AF_UNIX, 0, UNIX_SERVER, SERVER},
        {"the parent of a daemon is not", AF_UNIX, 0, UNIX_SERVER | OWN_SESSION, REDIRECTED},
        {"nor is a client", AF_INET, MANY_SOCKETS, 0, REDIRECTED},
        {"nor is a process with only the run's own socket", AF_UNIX, 0, 0, REDIRECTED},
    };
    pid_t wrapper;

    for (size_t i = 0; i < ROWS(rows); i++) {
        int leaked = listen_on(rows[i].family);

        if (leaked < 0) {
            check_skip(rows[i].sentence, "needs a loopback address");
            continue;
        }
        new_job();
        wrapper = start(0);
        start_below(wrapper, rows[i].child_traits);
        ask(wrapper, CHANGE_TRAITS, rows[i].traits);
        check(surveyed_kinds() == rows[i].kind, "%s", rows[i].sentence);
        close(leaked);
    }
    new_job();
    wrapper = start(0);
    for (int i = 0; i < 40; i++)
        start_below(wrapper, i ? OUR_STDERR : UNIX_SERVER);
    check(surveyed_kinds() == SERVER, "a server's wrapper may have many further children");
}

static bool selects(unsigned before, unsigned after) {
    return tree.selected.before == before && tree.selected.after == after;
}

static void test_awaited_sessions(void) {
    pid_t command, su, inner_su;

    new_job();
    command = start(0);
    su = start_below(command, OWN_SESSION);
    inner_su = start_below(start_below(su, 0), OWN_SESSION);
    start_below(start(OWN_SESSION), OWN_SESSION);
    tree.selected = (struct kind_set){WORKER, 0};
    for (int round = 0; round < 2; round++) {
        tree_record_awaited_sessions(&tree);
        check(tree.job.awaited_count == 2 && tree.awaited_sessions[0] == su &&
                  tree.awaited_sessions[1] == inner_su && selects(WORKER, 0),
              "the sessions below the command are recorded once, but none below a daemon");
    }
    tree.job.awaited_count = TREE_MAX_SESSIONS - 1;
    for (int i = 0; i < 2; i++)
        start_below(command, OWN_SESSION);
    tree_record_awaited_sessions(&tree);
    check(tree.job.awaited_count == TREE_MAX_SESSIONS, "too many sessions only fill the list");
}

static void test_sessions_after_signal(void) {
    static const struct {
        const char *sentence;
        unsigned traits;
        bool is_awaited, knows_all_awaited, is_late;
        struct kind_set kinds;
    } rows[] = {
        {"an awaited tool is a worker", OUR_STREAMS, true, true, false, {WORKER, 0}},
        {"with a log, it is detached", OUR_INPUT, true, true, false, {DETACHED, 0}},
        {"a tool that may be awaited is a worker", OUR_STREAMS, false, false, false, {WORKER, 0}},
        {"with a log, it is a daemon", OUR_INPUT, false, false, false, {DAEMON, 0}},
        {"one that was not awaited is a daemon", OUR_STREAMS, false, true, false, {DAEMON, 0}},
        {"a rollback's daemon is left out", OUR_STREAMS, false, false, true, {0, 0}},
    };

    for (size_t i = 0; i < ROWS(rows); i++) {
        struct kind_set kinds;
        pid_t pid;

        new_job();
        pid = start(OWN_SESSION | rows[i].traits);
        tree.awaited_sessions[tree.job.awaited_count++] = rows[i].is_awaited ? pid : getpid();
        tree.job.knows_all_awaited = rows[i].knows_all_awaited;
        tree.job.signal_ticks = rows[i].is_late ? 1 : (uint64_t)tree_now_ticks();
        tree.job.interrupted = (struct kind_set){ALL_KINDS, ALL_KINDS};
        kinds = tree_survey(&tree, 0).kinds;
        check(kinds.before == rows[i].kinds.before && kinds.after == rows[i].kinds.after,
              "in another session after a signal: %s", rows[i].sentence);
    }
}

static void test_selection(void) {
    enum age { NO_SIGNAL, EARLY, LATE };
    static const struct {
        const char *sentence;
        enum age age;
        struct kind_set selected;
        bool late_children;
        unsigned count;
    } rows[] = {
        {"without a signal, the second set applies", NO_SIGNAL, {0, WORKER}, false, 1},
        {"the first set is for older processes", EARLY, {WORKER | DAEMON, 0}, false, 3},
        {"the second set is not", EARLY, {0, ALL_KINDS}, false, 0},
        {"it is for a rollback", LATE, {ALL_KINDS, WORKER}, false, 1},
        {"a selected parent may include its late child", LATE, {0, WORKER}, true, 2},
        {"but not an older child", EARLY, {WORKER, 0}, true, 1},
        {"and no child without a signal", NO_SIGNAL, {0, WORKER}, true, 1},
        {"a server is told from a redirected process", NO_SIGNAL, {0, REDIRECTED}, false, 0},
        {"and can be selected alone", NO_SIGNAL, {0, SERVER}, false, 1},
    };

    new_job();
    start_below(start(OUR_STDERR), OWN_SESSION);
    start(OWN_SESSION);
    for (size_t i = 0; i < ROWS(rows); i++) {
        if (rows[i].selected.after == REDIRECTED)
            start(UNIX_SERVER);
        tree.job.signal_ticks = rows[i].age == EARLY ? UINT64_MAX : rows[i].age == LATE;
        tree.selected = rows[i].selected;
        tree.selects_late_children = rows[i].late_children;
        check(tree_signal(&tree, 0, CLOCK_NEVER) == rows[i].count, "%s", rows[i].sentence);
    }
}

static void test_survey(void) {
    struct rlimit limit, none = {.rlim_cur = 0};
    struct tree_survey survey;
    char names[64], expected[64];
    pid_t pid;

    new_job();
    start_below(start(IGNORES_HUP | IGNORES_INT), IGNORES_INT | OUR_STDERR);
    pid = start(OWN_GROUP);
    tree.selected = (struct kind_set){DAEMON, 0};
    survey = tree_survey(&tree, getpgrp());
    check(survey.kinds.after == (1 << KIND_NOHUP | REDIRECTED) && !survey.is_incomplete,
          "a survey has the kinds of all orphans, but not those of their children");
    check((survey.ignored & (HUP | INT | TERM)) == INT, "it has what the whole group ignores");
    snprintf(expected, sizeof expected, "work (pid %d)", (int)pid);
    tree_format_names_of(&tree, REDIRECTED, names, sizeof names);
    check(strcmp(names, expected) == 0, "the processes of one kind can be named: %s", names);
    check(selects(DAEMON, 0), "neither changes the selection");

    require(getrlimit(RLIMIT_NOFILE, &limit) == 0);
    none.rlim_max = limit.rlim_max;
    require(setrlimit(RLIMIT_NOFILE, &none) == 0);
    survey = tree_survey(&tree, 0);
    tree_format_names(&tree, names, sizeof names);
    require(setrlimit(RLIMIT_NOFILE, &limit) == 0);
    check(survey.is_incomplete && strcmp(names, "processes that cannot be listed") == 0,
          "without a free descriptor, a survey is incomplete: %s", names);
}

static void test_new_tree(void) {
    char names[64] = "", expected[64];

    memset(&tree.job, 1, sizeof tree.job);
    tree.selected = (struct kind_set){0, 0};
    tree.selects_late_children = true;
    tree.exempt_name = "work";
    tree_init(&tree, tree.proc);
    check(selects(ALL_KINDS, ALL_KINDS) && !tree.selects_late_children && !tree.exempt_name &&
              !tree.job.signal_ticks && !tree.job.awaited_count,
          "a new tree selects all processes, and knows of no signal");
    snprintf(expected, sizeof expected, "work (pid %d)", (int)start(OWN_SESSION));
    tree_format_killable_names(&tree, names, sizeof names);
    check(strcmp(names, expected) == 0, "a process that we may kill is named: %s", names);
}

int main(void) {
    begin_job_tests();
    test_new_tree();
    test_survey();
    test_streams("by default");
    test_nohup_run();
    if (tree.method == TREE_BY_CHILDREN)
        test_sockets();
    else
        check_skip("servers and their wrappers are found", "needs CONFIG_PROC_CHILDREN");
    test_awaited_sessions();
    test_sessions_after_signal();
    test_selection();
    test_unreadable_as_user();
    test_unreadable_as_root();
    if (syscall(SYS_kcmp, getpid(), getpid(), 0, 0L, 0L) == 0)
        test_null_input(INPUT_OURS, INPUT_NULL, "kcmp tells our /dev/null from another");
    if (refuse_kcmp()) {
        test_streams("without kcmp");
        test_null_input(INPUT_UNKNOWN, INPUT_UNKNOWN, "without kcmp, /dev/null may be ours");
    } else {
        check_skip("streams are compared without kcmp", "needs seccomp");
    }
    return end_job_tests();
}
