/* program.c - checks whether a process runs our own executable. Its name alone does not prove
 * that. */
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "install_name.h"
#include "proc/tree/internal.h"

/* Adds the device and inode of a file to those of our own program. */
static void add_own_executable(struct tree *tree, int dir, const char *path) {
    struct stat found;

    if (tree->program_count < TREE_PROGRAMS && fstatat(dir, path, &found, 0) == 0)
        tree->programs[tree->program_count++] =
            (struct tree_program){.device = found.st_dev, .inode = found.st_ino};
}

/* Records the executable that we run, and the one that is now installed in its directory, which may
 * be newer. */
static void find_own_executables(struct tree *tree) {
    char path[4096 + sizeof VLOCK_PROGRAM];
    ssize_t length = readlinkat(tree->proc, "self/exe", path, 4096);
    char *slash;

    tree->program_count = 0;
    add_own_executable(tree, tree->proc, "self/exe");
    path[length > 0 ? length : 0] = '\0';
    slash = strrchr(path, '/');
    if (slash) {
        memcpy(slash + 1, VLOCK_PROGRAM, sizeof VLOCK_PROGRAM);
        add_own_executable(tree, AT_FDCWD, path);
    }
}

bool tree_program_is_ours(struct tree *tree, int dir) {
    struct stat found;

    if (dir < 0 || fstatat(dir, "exe", &found, 0) < 0)
        return false; /* another user's process, or one that is ending */
    if (!tree->program_count)
        find_own_executables(tree);
    for (unsigned i = 0; i < tree->program_count; i++)
        if (tree->programs[i].device == found.st_dev && tree->programs[i].inode == found.st_ino)
            return true;
    return false;
}
