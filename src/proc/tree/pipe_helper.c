/* pipe_helper.c - the process that keeps the job's pipes open while the job is being signalled.
 *
 * A signal goes to one process after another. In `dump | load`, the writer could die first, and the
 * reader would see the end of its input and commit it. Or the reader could die first, and SIGPIPE
 * would end the writer's trap. SIGSTOP would prevent both, but programs notice it: it makes system
 * calls fail, hands the signal to any thread, and can bring SIGHUP to the whole group.
 *
 * The pipes are opened by a child, because that can hang (pipes.h). The two share a socket pair,
 * the link. The helper shuts its end down once it has the pipes, and we close ours once the signal
 * is out. The helper's exit sends no SIGCHLD, so only a wait with __WALL sees it. */
#include <signal.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/exits.h"
#include "base/file.h"
#include "proc/tree/internal.h"
#include "proc/tree/pipes.h"

enum {
    WAIT_MS = 50,     /* longest wait for a helper to open the pipes, or to die */
    WRITERS_MS = 200, /* covers a reader that is signalled only when its script has died */
    READERS_MS = 10,  /* enough for a trap's first line; what is written meanwhile may be lost */
    OPEN_S = 1,       /* a helper that takes longer to open the pipes dies */
    CHECK_MS = 1
};

/* What a helper inherits. */
struct helper_setup {
    struct known_files known;
    unsigned socket_count;
    int fds[PIPES_MAX_SOCKETS + 2]; /* the copies of sockets, then room for the link and /proc */
    int64_t keep_ms;                /* how long the writing ends stay open after the signal */
};

/* ---- in the helper ---- */

/* Closes an end that has lost its last reader: an open FIFO would keep its unread data for the next
 * one. Also closes a socket at which data arrives, or it would swallow the output of a writer that
 * lives on. No data can arrive after POLLRDHUP, as at the writing end under ksh93. */
static void close_if_needless(struct pollfd *end) {
    if (end->revents == (POLLIN | POLLRDHUP)) {
        end->events = 0;
    } else if (end->revents) {
        close(end->fd);
        end->fd = -1;
    }
}

/* Waits until `until_ms`, or until the other end of `link` is closed. Without a link, returns early
 * once all `count` ends are closed. */
static void keep_open(struct pollfd *ends, unsigned count, int link, int64_t until_ms) {
    int64_t left_ms;

    ends[count] = (struct pollfd){.fd = link, .events = POLLIN};
    while (!ends[count].revents && (left_ms = until_ms - clock_now_ms()) > 0) {
        bool is_any_open = link >= 0;

        for (unsigned i = 0; i < count; i++)
            is_any_open |= ends[i].fd >= 0;
        if (!is_any_open || poll(ends, count + 1, (int)clock_earlier(left_ms, WRITERS_MS)) < 0)
            return;
        for (unsigned i = 0; i < count; i++)
            close_if_needless(&ends[i]);
    }
}

_Noreturn static void helper_main(const struct tree *tree, int link, struct helper_setup *setup) {
    struct pipe_ends ends;
    int64_t sent_ms;

    alarm(OPEN_S);
    setup->fds[setup->socket_count] = link;
    setup->fds[setup->socket_count + 1] = tree->proc;
    file_close_fds_except(setup->fds, setup->socket_count + 2);
    pipes_open(tree, &setup->known, &ends);
    alarm(0);
    shutdown(link, SHUT_WR);
    keep_open(ends.writers, ends.count, link, CLOCK_NEVER);
    sent_ms = clock_now_ms();
    keep_open(ends.writers, ends.count, -1, sent_ms + clock_earlier(setup->keep_ms, READERS_MS));
    for (unsigned i = 0; i < ends.count; i++)
        if (ends.readers[i] >= 0)
            close(ends.readers[i]);
    for (unsigned i = 0; i < setup->socket_count; i++)
        ends.writers[ends.count++] = (struct pollfd){setup->fds[i], POLLIN | POLLRDHUP, 0};
    keep_open(ends.writers, ends.count, -1, sent_ms + setup->keep_ms);
    file_close_fds_except(NULL, 0); /* an exit would first flush stdout, whose server may hang */
    _exit(EXIT_DONE);
}

/* Like fork(), but the child's exit sends no signal, and the child takes only SIGALRM. */
static pid_t fork_helper(void) {
    sigset_t blocked, before;
    pid_t pid;

    sigfillset(&blocked);
    sigprocmask(SIG_SETMASK, &blocked, &before);
    pid = (pid_t)syscall(SYS_clone, 0L, 0L, 0L, 0L, 0L);
    if (pid == 0) {
        signal(SIGALRM, SIG_DFL);
        sigdelset(&blocked, SIGALRM);
    }
    sigprocmask(SIG_SETMASK, pid == 0 ? &blocked : &before, NULL);
    return pid;
}

/* ---- in its parent ---- */

static void reap_helpers(struct tree_pipe_helpers *helpers) {
    for (unsigned i = helpers->count; i-- > 0;)
        if (waitpid(helpers->pids[i], NULL, WNOHANG | __WALL) != 0)
            helpers->pids[i] = helpers->pids[--helpers->count];
}

static bool has_several_processes(const struct tree *tree) {
    unsigned living = 0;

    for (unsigned i = 0; i < tree->count; i++)
        living += tree_member_is_living(&tree->members[i]);
    return living > 1;
}

/* This ends no earlier helper, which may have the socket or FIFO of a dead writer. */
struct pipe_helper tree_start_pipe_helper(struct tree *tree, int64_t deadline_ms) {
    struct tree_pipe_helpers *helpers = &tree->pipe_helpers;
    int64_t now_ms = clock_now_ms(), quarter_ms = (deadline_ms - now_ms) / 4, left_ms;
    struct pipe_helper helper = {.link = -1,
                                 .ready_by_ms = now_ms + clock_earlier(WAIT_MS, quarter_ms)};
    struct helper_setup setup = {.keep_ms = clock_earlier(WRITERS_MS, quarter_ms)};
    int link[2];

    reap_helpers(helpers);
    if (!has_several_processes(tree) || quarter_ms <= 0 ||
        helpers->count == TREE_MAX_PIPE_HELPERS ||
        socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, link) != 0)
        return helper;
    pipes_list_own(tree, &setup.known);
    setup.socket_count = /* half of the time is left for the pipes */
        pipes_copy_sockets(tree, &setup.known, (now_ms + helper.ready_by_ms) / 2, setup.fds);
    helper.pid = fork_helper();
    if (helper.pid == 0)
        helper_main(tree, link[1], &setup);
    if (helper.pid > 0)
        helpers->pids[helpers->count++] = helper.pid;
    close(link[1]);
    while (setup.socket_count)
        close(setup.fds[--setup.socket_count]);
    helper.link = link[0];
    left_ms = helper.ready_by_ms - clock_now_ms();
    poll(&(struct pollfd){.fd = helper.link, .events = POLLIN}, 1, left_ms > 0 ? (int)left_ms : 0);
    return helper;
}

void tree_dismiss_pipe_helper(struct tree *tree, struct pipe_helper helper) {
    if (helper.link < 0)
        return;
    close(helper.link);
    tree->pipe_helpers.stuck_at_ms = clock_now_ms() + WRITERS_MS + (int64_t)OPEN_S * 1000;
}

void tree_kill_pipe_helpers_except(const struct tree *tree, pid_t spared) {
    for (unsigned i = 0; i < tree->pipe_helpers.count; i++)
        if (tree->pipe_helpers.pids[i] != spared)
            kill(tree->pipe_helpers.pids[i], SIGKILL);
}

bool tree_is_pipe_helper(const struct tree *tree, pid_t pid) {
    for (unsigned i = 0; i < tree->pipe_helpers.count; i++)
        if (tree->pipe_helpers.pids[i] == pid)
            return true;
    return false;
}

bool tree_keeps_pipes_open(struct tree *tree) {
    reap_helpers(&tree->pipe_helpers);
    return tree->pipe_helpers.count && clock_now_ms() < tree->pipe_helpers.stuck_at_ms;
}

void tree_end_pipe_helpers(struct tree *tree, int64_t deadline_ms) {
    if (!tree->pipe_helpers.count)
        return;
    deadline_ms = clock_earlier(deadline_ms, clock_now_ms() + WAIT_MS);
    tree_kill_pipe_helpers_except(tree, 0);
    while (tree_keeps_pipes_open(tree) && clock_now_ms() < deadline_ms)
        poll(NULL, 0, CHECK_MS);
}
