/* lookup_test.c - a lookup in a child process, and in a thread. The test replaces getaddrinfo() and
 * the clock, so it asks no name server. */
#include "wire/lookup.h"

#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>

#include "check.h"

enum { MOST_ADDRESSES = 200 };

/* This memory is shared with the process that makes the lookup. */
static struct {
    _Atomic int now_s;
    _Atomic bool is_silent;
    int error, count;       /* the answer */
    pid_t asker;            /* who has called getaddrinfo() */
    int asker_death_signal; /* what it gets when its parent dies */
    bool asker_has_file;
} * resolver;

static const char *mode;
static int open_file;

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's are reserved */
int clock_gettime(clockid_t id, struct timespec *now) {
    (void)id;
    *now = (struct timespec){.tv_sec = resolver ? resolver->now_s : 0};
    return 0;
}

/* The addresses differ in their port, which counts from 1. */
/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
                struct addrinfo **found) {
    static struct addrinfo list[MOST_ADDRESSES];
    static struct sockaddr_in6 addresses[MOST_ADDRESSES];

    (void)host, (void)port, (void)hints;
    while (resolver->is_silent)
        usleep(1000);
    resolver->asker = getpid();
    resolver->asker_has_file = fcntl(open_file, F_GETFD) >= 0;
    prctl(PR_GET_PDEATHSIG, &resolver->asker_death_signal);
    for (int i = 0; i < resolver->count; i++) {
        addresses[i].sin6_port = (in_port_t)(i + 1);
        list[i] = (struct addrinfo){.ai_family = AF_INET6,
                                    .ai_addrlen = sizeof *addresses,
                                    .ai_addr = (struct sockaddr *)&addresses[i],
                                    .ai_next = i + 1 < resolver->count ? &list[i + 1] : NULL};
    }
    *found = list;
    errno = EPROTO;
    return resolver->error;
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
void freeaddrinfo(struct addrinfo *found) {
    (void)found;
}

static struct lookup *start(int error, int count) {
    struct lookup *lookup;

    resolver->is_silent = true;
    resolver->error = error;
    resolver->count = count;
    lookup = lookup_start("db.test", "6379");
    check_started(lookup != NULL);
    return lookup;
}

static struct lookup *finish(struct lookup *lookup) {
    resolver->is_silent = false;
    while (!lookup_is_done(lookup))
        poll(&(struct pollfd){.fd = lookup_fd(lookup), .events = POLLIN}, 1, -1);
    return lookup;
}

static bool resumes(struct lookup *lookup) {
    return lookup_resume(lookup, "db.test", "6379");
}

static bool has_no_child(void) {
    return waitpid(-1, NULL, WNOHANG) < 0 && errno == ECHILD;
}

/* Takes the result, and returns how many addresses it has in the resolver's order. */
static int take_addresses(struct lookup *lookup) {
    struct addrinfo *at = NULL;
    struct error why;
    int count = 0;

    if (lookup_take_result(lookup, "URL", &at, &why) != DONE)
        return -1;
    for (; at; at = at->ai_next)
        if (at->ai_family != AF_INET6 || at->ai_addrlen != sizeof(struct sockaddr_in6) ||
            ((struct sockaddr_in6 *)(void *)at->ai_addr)->sin6_port != ++count)
            return -1;
    return count;
}

static void test_answers(void) {
    static const int counts[][2] = {{1, 1}, {3, 3}, {MOST_ADDRESSES, 128}};
    static const struct {
        int error;
        const char *text;
    } failures[] = {{EAI_NONAME, "there is no host 'db.test'"},
                    {EAI_AGAIN, "the name server does not answer"},
                    {EAI_SYSTEM, "cannot look up 'db.test': Protocol error"}};

    for (size_t i = 0; i < sizeof counts / sizeof *counts; i++) {
        struct lookup *lookup = finish(start(0, counts[i][0]));

        check(take_addresses(lookup) == counts[i][1] && !resumes(lookup),
              "%s: of %d addresses, the first %d can be used, once", mode, counts[i][0],
              counts[i][1]);
        lookup_end(lookup);
    }
    for (size_t i = 0; i < sizeof failures / sizeof *failures; i++) {
        struct lookup *lookup = finish(start(failures[i].error, 0));
        struct addrinfo *found;
        struct error why;

        check(!resumes(lookup) && lookup_take_result(lookup, "URL", &found, &why) == FAILED &&
                  why.status == EXIT_UNREACHABLE && strstr(why.text, failures[i].text),
              "%s: a failure is not taken over, and says \"%s\"", mode, failures[i].text);
        lookup_end(lookup);
    }
}

static void test_times(void) {
    struct lookup *lookup = start(0, 1);

    resolver->now_s += 29;
    check(!lookup_is_done(lookup) && lookup_duration_ms(lookup) == 29000 && resumes(lookup),
          "%s: a lookup that has run for 29 s is taken over", mode);
    resolver->now_s += 1;
    check(!resumes(lookup), "%s: after 30 s it is not", mode);
    finish(lookup);
    resolver->now_s += 4;
    check(lookup_duration_ms(lookup) == 30000 && resumes(lookup),
          "%s: an answer that is 4 s old is taken over", mode);
    resolver->now_s += 1;
    check(!resumes(lookup), "%s: after 5 s it is not", mode);
    lookup_end(lookup);
}

static bool succeeds(pid_t child) {
    int status;

    return waitpid(child, &status, 0) == child && status == 0;
}

static void test_child(void) {
    struct lookup *lookup = start(0, 2);
    struct addrinfo *found = NULL;
    struct error why;
    pid_t keeper = fork();

    if (keeper == 0) {
        lookup_end(lookup);
        _exit(0);
    }
    check(succeeds(keeper) && take_addresses(finish(lookup)) == 2,
          "a keeper that ends an inherited lookup leaves that of its parent running");
    check(resolver->asker != getpid() && !resolver->asker_has_file &&
              resolver->asker_death_signal == SIGKILL,
          "the child keeps none of our files, and dies with us");
    check(has_no_child(), "it is reaped with its answer");
    resolver->now_s += 3600;
    keeper = fork();
    if (keeper == 0)
        _exit(resumes(lookup) && take_addresses(lookup) == 2 && !resumes(lookup) ? 0 : 1);
    check(succeeds(keeper), "a keeper uses its parent's answer once, however old that is");
    lookup_take_result(lookup, "URL", &found, &why);
    lookup_end(lookup);
    check(msync((char *)found - (uintptr_t)found % (uintptr_t)getpagesize(), 1, MS_ASYNC) != 0,
          "the end of a lookup unmaps its addresses");
    lookup_end(start(0, 1));
    check(has_no_child(), "the end of an unanswered lookup ends its child");
}

static void test_without_descriptors(void) {
    struct rlimit limit;
    struct lookup *lookup;
    int reason;

    getrlimit(RLIMIT_NOFILE, &limit);
    setrlimit(RLIMIT_NOFILE, &(struct rlimit){.rlim_cur = 0, .rlim_max = limit.rlim_max});
    lookup = lookup_start("db.test", "6379");
    reason = errno;
    setrlimit(RLIMIT_NOFILE, &limit);
    check(!lookup && reason == EMFILE, "without a free descriptor, no lookup starts");
}

/* Runs in a fork of the process that avoids threads. It forks nothing once it has a thread. */
static int test_threads(void) {
    pid_t other = fork();

    if (other == 0)
        _exit(0);
    mode = "thread";
    test_answers();
    test_times();
    check(resolver->asker == getpid(), "a keeper looks names up in threads again");
    check(succeeds(other), "and that reaps none of its children");
    return check_done();
}

int main(void) {
    void *shared =
        mmap(NULL, sizeof *resolver, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pid_t keeper;

    open_file = open("/dev/null", O_RDONLY | O_CLOEXEC);
    if (shared == MAP_FAILED || open_file < 0)
        return 2;
    resolver = shared;
    resolver->now_s = 1000;
    mode = "child";
    lookup_avoid_threads();
    test_answers();
    test_times();
    test_child();
    test_without_descriptors();
    keeper = fork();
    if (keeper == 0) /* it goes on counting the checks, and prints the plan */
        return test_threads();
    return succeeds(keeper) ? 0 : 1;
}
