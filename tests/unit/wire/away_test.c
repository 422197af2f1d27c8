/* away_test.c - what is told of the connection to a server that goes away and comes back. */
#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/loop.h"
#include "check.h"
#include "conf/address/address.h"
#include "conf/connect.h"
#include "lock/lock_poll.h"
#include "store/store.h"

static struct address address;
static struct loop loop;
static struct error why;
static char path[100], event[256];
static unsigned events, gone, back;
static pid_t server;

static void on_event(void *arg, const char *line) {
    (void)arg;
    snprintf(event, sizeof event, "%s", line);
    events++;
}

static void on_away(void *arg, int64_t since_ms) {
    static int64_t first_ms;

    (void)arg;
    check(!since_ms || (since_ms <= clock_now_ms() && (!first_ms || since_ms == first_ms)),
          "it is told since when");
    gone += since_ms && !first_ms;
    back += !since_ms;
    first_ms = since_ms;
}

static struct connect_options access_ = {.connect_timeout_ms = 60000,
                                         .reply_timeout_ms = 60000,
                                         .event = on_event,
                                         .on_outage = on_away};

/* A server that has never heard of HELLO, and where every lock is free. */
static void answer(int fd) {
    static const char *const replies[][2] = {{"HELLO", "-ERR unknown command\r\n"},
                                             {"ROLE", "*1\r\n$6\r\nmaster\r\n"},
                                             {"EVALSHA",
                                              "*5\r\n:1\r\n$1\r\n0\r\n:-2\r\n$0\r\n\r\n:0\r\n"}};
    char bytes[8192];
    ssize_t got;

    while ((got = read(fd, bytes, sizeof bytes - 1)) > 0) {
        bytes[got] = '\0';
        /* A server that was stopped finds several requests in one read. */
        for (const char *at = bytes; *at; at++)
            for (size_t i = 0; i < 3; i++)
                if (strncmp(at, replies[i][0], strlen(replies[i][0])) == 0 &&
                    write(fd, replies[i][1], strlen(replies[i][1])) < 0)
                    return;
    }
}

static void start(void) {
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

    unlink(path);
    snprintf(to.sun_path, sizeof to.sun_path, "%s", path);
    if (bind(fd, (struct sockaddr *)&to, sizeof to) != 0 || listen(fd, 5) != 0)
        exit(1);
    server = fork();
    if (server == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        for (;;) {
            int client = accept(fd, NULL, NULL);
            answer(client);
            close(client);
        }
    }
    close(fd);
}

static void stop(void) {
    kill(server, SIGKILL);
    while (waitpid(server, NULL, 0) < 0 && errno == EINTR)
        ;
}

/* Asks whether the lock is free, for `ms` at most if that is patient. */
static enum outcome ask(struct store_lock *lock, bool patient, int64_t ms) {
    struct request request = {.kind = REQ_PEEK, .retry.patient = patient};
    struct answer answer;

    return lock_request_sync(lock, &loop, &request, clock_now_ms() + ms, &answer, &why);
}

/* Asks in vain until the server is said to be away. A short time may be over before the first
 * attempt has failed. Returns false if there was an answer. */
static bool ask_until_away(struct store_lock *lock) {
    unsigned before = gone;

    for (int64_t ms = 200; gone == before && ms < 60000; ms *= 4)
        if (ask(lock, true, ms) == DONE)
            return false;
    return true;
}

static void test_comes_back(struct store_lock *lock) {
    check(ask(lock, false, 60000) == DONE && events == 1 && strstr(event, "connected to unix:") &&
              strstr(event, " in ") && strstr(event, " ms"),
          "a connection is told of: %s", event);
    check(ask(lock, false, 60000) == DONE && events == 1, "once, however often it is used");
    check(gone == 0 && back == 0, "a server that answers is not away");
    stop();
    start();
    check(ask(lock, true, 60000) == DONE && events == 2 &&
              strncmp(event, "reconnected to ", strlen("reconnected to ")) == 0,
          "the next one is told of as such: %s", event);
    check(gone == 0, "a server that is back at once was not away");
    stop();
    check(ask(lock, false, 60000) == FAILED && gone == 0,
          "one that is not asked again is not away either: that is an error");
    check(ask_until_away(lock) && gone == 1 && back == 0, "one that refuses connections is away");
    check(ask(lock, true, 100) != DONE && gone == 1, "also if it is asked another time");
    start();
    check(ask(lock, true, 60000) == DONE && back == 1 && events == 3, "it is back when it answers");
    check(ask(lock, true, 60000) == DONE && back == 1, "and that is told once");
}

static void test_overdue(struct store_lock *lock) {
    kill(server, SIGSTOP);
    waitpid(server, NULL, WUNTRACED);
    access_.reply_timeout_ms = 50;
    check(ask_until_away(lock) && gone == 2 && back == 1,
          "a server that does not answer in time is away");
    kill(server, SIGCONT);
    access_.reply_timeout_ms = 60000;
    check(ask(lock, true, 60000) == DONE && gone == 2 && back == 2, "until it does");
}

int main(void) {
    struct store *store = NULL;
    struct store_lock *lock;
    char url[120];

    snprintf(path, sizeof path, "%s/vlock-away.%d", check_tmpdir(), (int)getpid());
    snprintf(url, sizeof url, "unix://%s", path);
    signal(SIGPIPE, SIG_IGN);
    loop_init(&loop);
    start();
    if (!check(address_parse(url, &address, &why) == DONE &&
                   store_open(&address, &access_, &store, &why) == DONE,
               "the store is opened"))
        return check_done();
    lock = store_lock_new(store, "k", NULL);
    test_comes_back(lock);
    test_overdue(lock);
    store_close(store);
    stop();
    unlink(path);
    return check_done();
}
