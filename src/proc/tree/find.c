/* find.c - opens /proc, checks that it belongs to our pid namespace, and chooses how to list
 * children. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/file.h"
#include "base/text.h"
#include "proc/tree/internal.h"

#define PROC_MAGIC 0x9fa0 /* PROC_SUPER_MAGIC of linux/magic.h, which musl does not have */

/* Our pids from /proc/self/status, as the pid namespace of that /proc numbers them. */
struct self {
    long pid, parent;
    long ns_pid; /* the last pid on the NSpid line, which is the one in our own namespace */
    /* The number of pids on the NSpid line: one for each pid namespace, from the namespace of this
     * /proc down to our own. */
    unsigned levels;
};

/* Line callback for /proc/self/status: fills a struct self, and stops after NSpid. */
static bool parse_own_pids(void *arg, const char *line) {
    struct self *self = arg;
    char *rest;

    if (text_begins(line, "Tgid:"))
        self->pid = strtol(line + 5, NULL, 10);
    else if (text_begins(line, "PPid:"))
        self->parent = strtol(line + 5, NULL, 10);
    else if (text_begins(line, "NSpid:"))
        for (const char *at = line + 6;; at = rest) {
            long number = strtol(at, &rest, 10);
            if (rest == at)
                break;
            self->ns_pid = number;
            self->levels++;
        }
    return !self->levels;
}

/* Returns true if this /proc belongs to our own pid namespace. The /proc of an enclosing namespace
 * also has a /proc/self for us, and our pid there may equal getpid() by accident. So NSpid decides,
 * which lists our pid in each namespace. Kernels before 4.1 have no NSpid: there, both the pid and
 * the parent's pid must match. */
static bool is_own_pid_namespace(const struct self *self) {
    if (self->levels)
        return self->levels == 1 && self->ns_pid == getpid();
    return self->pid == getpid() && self->parent == getppid();
}

/* Returns true if we are in the initial pid namespace, so that any /proc which shows us is the
 * right one. This check comes first, as it takes half the time of reading NSpid. The inode number
 * is a constant: PROC_PID_INIT_INO in the kernel. */
static bool is_initial_pid_namespace(int proc) {
    static const char outermost[] = "pid:[4026531836]";
    char name[64];
    ssize_t length = readlinkat(proc, "self/ns/pid", name, sizeof name);

    return length == sizeof outermost - 1 && memcmp(name, outermost, sizeof outermost - 1) == 0;
}

/* Returns a message that says why `dir` is not a usable /proc, or NULL if it is usable. If `dir` is
 * -1, errno says why it could not be opened. */
static const char *procfs_problem(int dir) {
    static const char missing[] =
        "no proc file system is mounted there: mount it with 'mount -t proc proc /proc'";
    static const char foreign[] =
        "it belongs to another pid namespace: mount the one of this namespace (unshare: "
        "--mount-proc)";
    struct statfs found;
    struct self self = {0};

    if (dir < 0)
        return errno == ENOENT || errno == ENOTDIR ? missing : strerror(errno);
    if (fstatfs(dir, &found) < 0)
        return strerror(errno);
    if (found.f_type != PROC_MAGIC)
        return missing;
    if (is_initial_pid_namespace(dir))
        return NULL;
    if (!file_read_lines(dir, "self/status", parse_own_pids, &self))
        return errno == ENOENT ? foreign : strerror(errno);
    return is_own_pid_namespace(&self) ? NULL : foreign;
}

enum outcome tree_open_procfs(int *proc, struct error *why) {
    int dir = openat(AT_FDCWD, "/proc", O_PATH | O_DIRECTORY | O_CLOEXEC);
    const char *fault = procfs_problem(dir);

    if (!fault) {
        *proc = dir;
        return DONE;
    }
    if (dir >= 0)
        close(dir);
    return error_set(why, FAILED, EXIT_SYSTEM,
                     "cannot find the processes that the command starts in /proc: %s", fault);
}

/* Avoids faccessat(): glibc implements it with faccessat2, which older containers refuse with
 * EPERM. */
static bool procfs_path_exists(const struct tree *tree, const char *path) {
    struct stat found;

    return fstatat(tree->proc, path, &found, 0) == 0;
}

/* Checks that the descriptor tree->proc still refers to /proc: its number may have been reused for
 * another file. */
static bool is_procfs_open(const struct tree *tree) {
    return tree->proc >= 0 && procfs_path_exists(tree, "thread-self");
}

void tree_choose_method(struct tree *tree) {
    if (!is_procfs_open(tree)) {
        tree->proc = -1;
        tree_open_procfs(&tree->proc, NULL);
    }
    if (tree->proc < 0 || tree->method != TREE_UNTRIED)
        return;
    if (procfs_path_exists(tree, "thread-self/children"))
        tree->method = TREE_BY_CHILDREN;
    else if (errno == ENOENT)
        tree->method = TREE_BY_SCAN;
}

void tree_open_children_file(struct tree *tree) {
    if (tree->children_fd >= 0)
        return;
    if (tree->proc < 0)
        tree_choose_method(tree);
    tree->children_fd = openat(tree->proc, "thread-self/children", O_RDONLY | O_CLOEXEC);
    if (tree->children_fd < 0 && errno == EMFILE && tree->proc >= 0) {
        close(tree->proc); /* free a descriptor: the children file alone is enough */
        tree->proc = -1;
        tree->children_fd = openat(AT_FDCWD, "/proc/thread-self/children", O_RDONLY | O_CLOEXEC);
    }
}
