/* pipes.c - finds the pipes, FIFOs and socket pairs of the listed processes, and opens them. */
#include "proc/tree/pipes.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/text.h"
#include "proc/tree/internal.h"

#ifndef SYS_pidfd_getfd /* before Linux 5.6 */
#define SYS_pidfd_getfd (SYS_pidfd_open + 4)
#endif
#ifndef AT_STATX_DONT_SYNC /* before Linux 4.11, where no FIFO is opened */
#define AT_STATX_DONT_SYNC 0x4000
#endif

static void add_known(struct known_files *known, const struct stat *file) {
    known->all[known->count].device = file->st_dev;
    known->all[known->count++].inode = file->st_ino;
}

static bool is_known(const struct known_files *known, const struct stat *file) {
    for (unsigned i = 0; i < known->count; i++)
        if (known->all[i].inode == file->st_ino && known->all[i].device == file->st_dev)
            return true;
    return false;
}

static bool link_begins(int dir, const char *name, const char *prefix) {
    char link[sizeof "socket:"] = "";

    return readlinkat(dir, name, link, sizeof link - 1) > 0 && text_begins(link, prefix);
}

/* A tree_each_entry for our own /proc/PID/fd. */
static bool add_if_unnamed(void *arg, int fds, const char *name) {
    struct known_files *known = arg;
    struct stat file;

    if ((link_begins(fds, name, "pipe:") || link_begins(fds, name, "socket:")) &&
        fstatat(fds, name, &file, 0) == 0)
        add_known(known, &file);
    return known->count < PIPES_MAX_OWN;
}

void pipes_list_own(const struct tree *tree, struct known_files *known) {
    known->count = 0;
    tree_proc_each_entry(tree->proc, "self/fd", add_if_unnamed, known);
}

/* Returns the /proc/PID of a living member, or -1. */
static int open_member(const struct tree *tree, unsigned index) {
    const struct tree_member *member = &tree->members[index];

    return member->state == TREE_MEMBER ? tree_proc_open(tree, member->pid) : -1;
}

/* ---- pipes and FIFOs ---- */

struct pipe_search {
    struct pipe_ends *ends;
    struct known_files *known;
    struct stat owner; /* of the /proc/PID that is being searched, if we are root; or zeros */
};

/* In a container, root may signal another user's process, but sees its descriptors only as that
 * user. The pipe itself may belong to a third user, so root opens it as root. */
static void act_as_owner(const struct pipe_search *search, bool as_owner) {
    if (!search->owner.st_uid)
        return;
    setfsgid(as_owner ? search->owner.st_gid : getegid());
    setfsuid(as_owner ? search->owner.st_uid : 0);
}

/* As the first writer of a FIFO, we would end a stranger's open(2), or fake an end of input. The
 * mode of the link shows whether the process has the file open for writing. A job may be stopped
 * because a file system hangs, so this does not ask the file's server. */
static bool is_written_fifo(int fds, const char *name) {
    struct stat link, file;

    return link_begins(fds, name, "/") && fstatat(fds, name, &link, AT_SYMLINK_NOFOLLOW) == 0 &&
           link.st_mode & S_IWUSR && fstatat(fds, name, &file, AT_STATX_DONT_SYNC) == 0 &&
           S_ISFIFO(file.st_mode);
}

/* Returns false for a FIFO without a reader, and for a pipe without a writer. That pipe has ended
 * already, and a new writer would change the kind of its reader (kind.h). */
static bool add_ends(struct pipe_ends *ends, int handle, bool is_fifo) {
    char path[sizeof "/proc/self/fd/" + TEXT_DECIMAL_BYTES];
    struct pollfd reader = {.fd = -1};
    int writer = -1;

    text_format_decimal(stpcpy(path, "/proc/self/fd/"), (uint64_t)handle);
    if (!is_fifo)
        reader.fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (poll(&reader, 1, 0) == 0) /* no POLLHUP */
        writer = open(path, O_WRONLY | O_NONBLOCK | O_CLOEXEC);
    if (writer < 0) {
        if (reader.fd >= 0)
            close(reader.fd);
        return false;
    }
    ends->readers[ends->count] = reader.fd;
    ends->writers[ends->count++] = (struct pollfd){.fd = writer};
    return true;
}

/* A tree_each_entry for /proc/PID/fd. The process may replace a descriptor at any time. So the file
 * is first pinned with O_PATH, which opens no device, and checked again. */
static bool open_if_pipe(void *arg, int fds, const char *name) {
    struct pipe_search *search = arg;
    bool is_pipe = link_begins(fds, name, "pipe:");
    int handle = is_pipe || is_written_fifo(fds, name) ? openat(fds, name, O_PATH | O_CLOEXEC) : -1;
    struct stat file;

    if (handle < 0)
        return true;
    if (fstat(handle, &file) == 0 && S_ISFIFO(file.st_mode) && !is_known(search->known, &file)) {
        act_as_owner(search, false);
        if (add_ends(search->ends, handle, !is_pipe))
            add_known(search->known, &file);
        act_as_owner(search, true);
    }
    close(handle);
    return search->ends->count < PIPES_MAX;
}

void pipes_open(const struct tree *tree, struct known_files *known, struct pipe_ends *ends) {
    struct pipe_search search = {.ends = ends, .known = known};

    ends->count = 0;
    for (unsigned i = 0; i < tree->count && ends->count < PIPES_MAX; i++) {
        int dir = open_member(tree, i);

        if (dir < 0)
            continue;
        if (geteuid() != 0 || fstat(dir, &search.owner) != 0)
            search.owner.st_uid = 0;
        act_as_owner(&search, true);
        tree_proc_each_entry(dir, "fd", open_if_pipe, &search);
        act_as_owner(&search, false);
        close(dir);
    }
}

/* ---- socket pairs ---- */

struct pair_search {
    int *copies;
    unsigned count;
    struct known_files *known;
    int64_t deadline_ms;
    int pidfd; /* of the process that is being searched */
};

/* Returns true if a listed process has a socket as its stdin, and not from us. Other jobs use
 * their socket pairs for messages, and a copy would swallow a message to a peer that has died. */
static bool is_any_socket_read(const struct tree *tree, int64_t deadline_ms) {
    bool is_read = false;

    for (unsigned i = 0; i < tree->count && !is_read && clock_now_ms() < deadline_ms; i++) {
        int dir = open_member(tree, i);

        if (dir < 0)
            continue;
        is_read = link_begins(dir, "fd/0", "socket:") &&
                  tree_read_input(tree->members[i].pid, dir) != INPUT_OURS;
        close(dir);
    }
    return is_read;
}

/* Neither end of a socketpair(2) has a name. */
static bool is_socket_pair(int fd) {
    struct sockaddr own = {0}, peer;
    socklen_t own_bytes = sizeof own, peer_bytes = sizeof peer;

    return getsockname(fd, &own, &own_bytes) == 0 && getpeername(fd, &peer, &peer_bytes) == 0 &&
           own.sa_family == AF_UNIX && own_bytes == sizeof(sa_family_t) && peer_bytes == own_bytes;
}

static bool may_copy_more(const struct pair_search *search) {
    return search->count < PIPES_MAX_SOCKETS && clock_now_ms() < search->deadline_ms;
}

/* A tree_each_entry for /proc/PID/fd. Leaves out stdin: a copy of the reader's end would swallow
 * the output of a writer that lives on. */
static bool copy_if_socket_pair(void *arg, int fds, const char *name) {
    struct pair_search *search = arg;
    long number = strtol(name, NULL, 10);
    bool is_wanted = number != STDIN_FILENO && link_begins(fds, name, "socket:");
    int copy = is_wanted ? (int)syscall(SYS_pidfd_getfd, search->pidfd, number, 0) : -1;
    struct stat file;

    if (copy >= 0 && is_socket_pair(copy) && fstat(copy, &file) == 0 &&
        !is_known(search->known, &file)) {
        add_known(search->known, &file);
        search->copies[search->count++] = copy;
    } else if (copy >= 0) {
        close(copy);
    }
    return may_copy_more(search);
}

/* A seccomp filter may kill the process that calls pidfd_getfd(2). */
unsigned pipes_copy_sockets(const struct tree *tree, struct known_files *known, int64_t deadline_ms,
                            int copies[PIPES_MAX_SOCKETS]) {
    struct pair_search search = {.copies = copies, .known = known, .deadline_ms = deadline_ms};

    if (!is_any_socket_read(tree, deadline_ms) || prctl(PR_GET_SECCOMP) > 0)
        return 0;
    for (unsigned i = 0; i < tree->count && may_copy_more(&search); i++) {
        int dir = open_member(tree, i);

        if (dir < 0)
            continue;
        /* If the pid has been reused by now, `dir` lists no descriptor. */
        search.pidfd = (int)syscall(SYS_pidfd_open, tree->members[i].pid, 0);
        if (search.pidfd >= 0) {
            tree_proc_each_entry(dir, "fd", copy_if_socket_pair, &search);
            close(search.pidfd);
        }
        close(dir);
    }
    return search.count;
}
