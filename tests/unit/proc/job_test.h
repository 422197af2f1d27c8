/* job_test.h - real processes with the traits by which vlock classifies those of a job.
 *
 * The test takes the place of the guard, and its parent that of the main process. The clock stands
 * still, at first long after the start of any process. Each function returns only when the process
 * has done what it was asked, so no result depends on timing. */
#ifndef VLOCK_JOB_TEST_H
#define VLOCK_JOB_TEST_H

#include <errno.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "base/procfile.h"
#include "check.h"
#include "proc/guard/internal.h"
#include "proc/tree/internal.h"
#include "still_clock.h"

#define ROWS(table) (sizeof(table) / sizeof *(table))

enum { HUP = 1 << SIGHUP, INT = 1 << SIGINT, TERM = 1 << SIGTERM, USR1 = 1 << SIGUSR1 };

/* Without a trait, a process reads /dev/null, and has none of our streams. */
enum trait {
    OUR_INPUT = 1 << 0,
    ENDED_PIPE = 1 << 1,
    OPEN_PIPE = 1 << 2,
    FILE_INPUT = 1 << 3,
    OUR_STDOUT = 1 << 4,
    OUR_STDERR = 1 << 5,
    STDOUT_TO_OUR_STDERR = 1 << 6,
    CLOSED_STREAMS = 1 << 7,
    IGNORES_HUP = 1 << 8,
    IGNORES_INT = 1 << 9,
    OWN_GROUP = 1 << 10,
    OWN_SESSION = 1 << 11,
    UNIX_SERVER = 1 << 12,
    TCP_SERVER = 1 << 13,
    TCP6_SERVER = 1 << 14,
    MANY_SOCKETS = 1 << 15, /* that do not listen */
    NAMED_AS_GUARD = 1 << 16,
    NAMED_AS_SHELL = 1 << 17, /* sh -c TEXT */
    UNREADABLE = 1 << 18,     /* like a process of another user */
    LEADER_ENDED = 1 << 19    /* for start(): it is left in another session, as by su(1) */
};

enum request { REPORT_SIGNALS, START_CHILD, CHANGE_TRAITS };

static struct tree tree;
static struct shared shared;
static struct guard guard;
static int answers[2], our_streams[3], descriptors_at_start;
static int64_t origin_ms;

static inline void require(bool holds) {
    if (!holds)
        abort();
}

/* Returns a socket that listens on a free address of this machine, or -1. */
static inline int listen_on(sa_family_t family) {
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } address = {.v6 = {.sin6_family = family}};
    int fd = socket(family, SOCK_STREAM, 0);

    if (family == AF_INET)
        address.v4.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    if (family == AF_INET6)
        address.v6.sin6_addr = in6addr_loopback;
    if (bind(fd, &address.any, family == AF_UNIX ? sizeof family : sizeof address) == 0 &&
        listen(fd, 1) == 0)
        return fd;
    close(fd);
    return -1;
}

static inline void open_as(int fd, const char *path) {
    int opened = open(path, O_RDWR);

    require(dup2(opened, fd) == fd);
    close(opened);
}

static inline void set_streams(unsigned traits) {
    int ends[2];

    open_as(STDIN_FILENO, traits & FILE_INPUT ? "/dev/zero" : "/dev/null");
    open_as(STDOUT_FILENO, "/dev/zero");
    open_as(STDERR_FILENO, "/dev/zero");
    if (traits & (ENDED_PIPE | OPEN_PIPE)) {
        require(pipe(ends) == 0 && dup2(ends[0], STDIN_FILENO) == STDIN_FILENO);
        if (traits & ENDED_PIPE)
            close(ends[1]);
    }
    if (traits & OUR_INPUT)
        dup2(our_streams[STDIN_FILENO], STDIN_FILENO);
    if (traits & (OUR_STDOUT | STDOUT_TO_OUR_STDERR))
        dup2(our_streams[traits & OUR_STDOUT ? STDOUT_FILENO : STDERR_FILENO], STDOUT_FILENO);
    if (traits & OUR_STDERR)
        dup2(our_streams[STDERR_FILENO], STDERR_FILENO);
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO && traits & CLOSED_STREAMS; fd++)
        close(fd);
}

static inline void set_traits(unsigned traits) {
    static const char shell[] = "sh\0-c\0:";

    set_streams(traits);
    signal(SIGHUP, traits & IGNORES_HUP ? SIG_IGN : SIG_DFL);
    signal(SIGINT, traits & IGNORES_INT ? SIG_IGN : SIG_DFL);
    if (traits & OWN_GROUP)
        setpgid(0, 0);
    if (traits & OWN_SESSION)
        setsid();
    if (traits & (UNIX_SERVER | TCP_SERVER | TCP6_SERVER))
        listen_on(traits & UNIX_SERVER ? AF_UNIX : traits & TCP_SERVER ? AF_INET : AF_INET6);
    for (int i = 0; i < 100 && traits & MANY_SOCKETS; i++)
        socket(AF_UNIX, SOCK_STREAM, 0);
    if (traits & NAMED_AS_SHELL)
        memcpy(program_invocation_name, shell, sizeof shell);
    prctl(PR_SET_NAME, traits & NAMED_AS_GUARD ? GUARD_NAME : "work");
    prctl(PR_SET_DUMPABLE, traits & UNREADABLE ? 0 : 1);
}

/* The life of a process. It blocks all signals, so that it can report even those that it ignores.
 * The alarm ends it if the test has crashed. */
_Noreturn static inline void serve_requests(unsigned traits) {
    sigset_t blocked, requests;
    siginfo_t info;
    int answer = getpid(), signo;

    sigfillset(&blocked);
    sigdelset(&blocked, SIGALRM);
    sigprocmask(SIG_SETMASK, &blocked, NULL);
    sigemptyset(&requests);
    for (int request = REPORT_SIGNALS; request <= CHANGE_TRAITS; request++)
        sigaddset(&requests, SIGRTMIN + request);
    set_traits(traits);
    for (;;) {
        alarm(900);
        require(write(answers[1], &answer, sizeof answer) == sizeof answer);
        do
            signo = sigwaitinfo(&requests, &info);
        while (signo < 0 || (signo == SIGRTMIN + START_CHILD && fork() != 0));
        if (signo == SIGRTMIN + REPORT_SIGNALS) {
            for (answer = 0; (signo = sigtimedwait(&blocked, NULL, &(struct timespec){0})) > 0;)
                answer |= 1 << signo;
        } else {
            set_traits((unsigned)info.si_value.sival_int);
            answer = getpid();
        }
    }
}

static inline int read_answer(void) {
    int answer = 0;

    require(read(answers[0], &answer, sizeof answer) == sizeof answer);
    return answer;
}

static inline int ask(pid_t pid, enum request request, unsigned traits) {
    require(sigqueue(pid, SIGRTMIN + (int)request, (union sigval){.sival_int = (int)traits}) == 0);
    return read_answer();
}

/* Returns the signals that the process has got since the last call, with bit N for signal N. */
static inline int signals_of(pid_t pid) {
    return ask(pid, REPORT_SIGNALS, 0);
}

static inline pid_t start_below(pid_t parent, unsigned traits) {
    return ask(parent, START_CHILD, traits);
}

/* Ends a child of ours. Its children become ours. */
static inline void end_process(pid_t pid) {
    require(kill(pid, SIGKILL) == 0 && waitpid(pid, NULL, 0) == pid);
}

static inline pid_t start(unsigned traits) {
    pid_t pid = fork(), leader = pid;

    if (pid == 0)
        serve_requests(traits & LEADER_ENDED ? OWN_SESSION : traits);
    read_answer();
    if (traits & LEADER_ENDED) {
        pid = start_below(leader, traits);
        end_process(leader);
    }
    return pid;
}

/* Sets the clock to `ms` after the origin. */
static inline void set_time(int64_t ms) {
    clock_stopped_at.tv_sec = (time_t)((origin_ms + ms) / 1000);
    clock_stopped_at.tv_nsec = (long)((origin_ms + ms) % 1000 * 1000000);
}

/* Records a signal as the main process does. One to the group is not sent to anybody. */
static inline void main_process_gets(struct signal_record record) {
    shared.got |= 1U << record.signo;
    shared.unrelayed |= 1U << record.signo;
    if (guard_is_termination_signal(record.signo))
        shared.state.asked_to_end |= 1 << record.signo;
    guard_enqueue_signal(&shared.main_signals, &record);
    guard_record_signal(&guard, &(struct signalfd_siginfo){.ssi_signo = GUARD_WAKE});
}

/* Kills all processes, and forgets their signals. */
static inline void new_job(void) {
    static struct signal_evidence evidence;

    tree.selected = (struct kind_set){ALL_KINDS, ALL_KINDS};
    tree.selects_late_children = false;
    tree.job = (struct tree_job){.session = getsid(0)};
    require(tree_kill(&tree, CLOCK_NEVER));
    memset(&shared, 0, sizeof shared);
    memset(&evidence, 0, sizeof evidence);
    guard = (struct guard){.shared = &shared, .main_pid = getppid(), .evidence = &evidence};
    set_time(0);
}

static inline int count_descriptors(void) {
    int count = 0;

    for (int fd = 0; fd < 1024; fd++)
        count += fcntl(fd, F_GETFD) >= 0;
    return count;
}

/* Call it first. Returns in a child, whose stdin and stderr are pipes. */
static inline void begin_job_tests(void) {
    static const int used[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGCHLD};
    int ends[2], status = -1, proc = -1;
    pid_t pid;

    for (size_t i = 0; i < ROWS(used); i++)
        signal(used[i], SIG_DFL);
    if ((pid = fork()) != 0)
        _exit(waitpid(pid, &status, 0) != pid || status != 0);
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        if (fd != STDOUT_FILENO)
            require(pipe(ends) == 0 && dup2(ends[fd == STDERR_FILENO], fd) == fd);
        our_streams[fd] = dup(fd);
    }
    require(pipe(answers) == 0 && tree_open_procfs(&proc, NULL) == DONE);
    tree_init(&tree, proc);
    require(tree_become_subreaper(&tree));
    stop_the_clock();
    origin_ms = (clock_now_ms() / 1000 + 86400) * 1000;
    new_job();
    tree_list_all(&tree); /* opens what stays open */
    descriptors_at_start = count_descriptors();
}

static inline int end_job_tests(void) {
    new_job();
    check(count_descriptors() == descriptors_at_start, "no descriptor is left open");
    return check_done();
}

#endif
