/* private_test.c - the names and places of a user's private directories. Each case runs in a child
 * with namespaces of its own, which needs root. */
#include "store/local/local.h"

#include <sched.h>
#include <sys/mount.h>

#include "base/file.h"
#include "store/local/directory.h"

enum { RIGHT, WRONG, NO_NAMESPACE };

static void report(pid_t child, const char *sentence) {
    int status = local_reap(child);

    if (status == NO_NAMESPACE)
        check_skip(sentence, "this needs root, and namespaces");
    else
        check(status == RIGHT, "%s", sentence);
}

struct name_case {
    const char *sentence;
    const char *map; /* of the user namespace */
    uid_t uid;       /* inside it */
    uid_t owner;     /* of the parent directory, outside it */
    const char *name;
};

/* Stops until the parent has mapped our users. Works in the current directory, because another user
 * may be unable to reach it by its path. */
static int open_in_user_namespace(const struct name_case *row) {
    const char *const parents[] = {".", NULL};
    struct directory dir;
    struct error why;

    if (unshare(CLONE_NEWUSER) != 0 || raise(SIGSTOP) != 0 || setgid(0) != 0 ||
        setuid(row->uid) != 0)
        return NO_NAMESPACE;
    return directory_open_own(parents, &dir, &why) == DONE && strcmp(dir.path, row->name) == 0
               ? RIGHT
               : WRONG;
}

static void write_map(pid_t child, const char *file, const char *map) {
    char path[64];
    int fd;

    snprintf(path, sizeof path, "/proc/%d/%s", (int)child, file);
    fd = open(path, O_WRONLY | O_CLOEXEC);
    if (write(fd, map, strlen(map)) < 0)
        perror(path); /* the child cannot change its user then, and is skipped */
    close(fd);
}

static void test_name(const struct name_case *row) {
    char parent[256];
    siginfo_t info;
    pid_t child;

    local_make(parent);
    child = fork();
    if (child == 0)
        _exit(chdir(parent) != 0 || chmod(".", 01777) != 0 || chown(".", row->owner, 0) != 0
                  ? NO_NAMESPACE
                  : open_in_user_namespace(row));
    if (waitid(P_PID, (id_t)child, &info, WEXITED | WSTOPPED | WNOWAIT) == 0 &&
        info.si_code == CLD_STOPPED) {
        write_map(child, "uid_map", row->map);
        write_map(child, "gid_map", "0 0 1");
        kill(child, SIGCONT);
    }
    report(child, row->sentence);
    local_remove(parent);
}

/* In the strings, a letter stands for each parent: /run/lock, /dev/shm and /tmp. */
struct place_case {
    const char *sentence, *read_only, *existing, *opened;
};

static int open_on_empty_host(const struct place_case *row) {
    static const char *const paths[] = {"/run/lock/vlock-0", "/dev/shm/vlock-0", "/tmp/vlock-0"};
    static const char *const parents[] = {"/run/lock", "/dev/shm", "/tmp"};
    static const char letters[] = "rst";
    int fds[STORE_PRIVATE_DIRECTORIES] = {0}, *fd = fds;

    if (geteuid() != 0 || unshare(CLONE_NEWNS) != 0 ||
        mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0)
        return NO_NAMESPACE;
    for (int i = 0; i < 3; i++)
        if (mount("none", parents[i], "tmpfs", strchr(row->read_only, letters[i]) ? MS_RDONLY : 0,
                  NULL) != 0 ||
            (strchr(row->existing, letters[i]) && mkdir(paths[i], 0700) != 0))
            return NO_NAMESPACE;
    store_open_private_directories(fds);
    for (int i = 0; i < 3; i++)
        if (strchr(row->opened, letters[i]) ? !file_is_at(AT_FDCWD, paths[i], *fd++)
                                            : access(paths[i], F_OK) == 0)
            return WRONG;
    while (fd < fds + STORE_PRIVATE_DIRECTORIES)
        if (*fd++ != -1)
            return WRONG;
    return RIGHT;
}

int main(void) {
    static const struct name_case names[] = {
        {"a user who pretends to be root keeps the user's name", "0 1000 1", 0, 0, "./vlock-1000"},
        {"a container's root that owns the parent keeps root's", "0 1000 1", 0, 1000, "./vlock-0"},
        {"so does a root that has other users beside it", "0 1000 2", 0, 0, "./vlock-0"},
        {"also if they are mapped first", "7 1007 1\n0 1000 1", 0, 0, "./vlock-0"},
        {"any other user has the name of its ID inside", "0 1000 9", 7, 0, "./vlock-7"},
    };
    static const struct place_case places[] = {
        {"with /run/lock, no other directory is made", "", "", "r"},
        {"but one in /tmp is opened if it exists", "", "t", "rt"},
        {"and so is one in /dev/shm", "", "s", "rs"},
        {"without /run/lock, both of the others are made", "r", "", "st"},
        {"without any parent, nothing is opened", "rst", "", ""},
    };

    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        test_name(&names[i]);
    for (size_t i = 0; i < sizeof places / sizeof *places; i++) {
        pid_t child = fork();

        if (child == 0)
            _exit(open_on_empty_host(&places[i]));
        report(child, places[i].sentence);
    }
    return check_done();
}
