/* lockfile_test.c - a holder shows its life on the file that it has open, whatever has got the
 * file's name since. */
#include "store/local/lockfile.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "check.h"
#include "store/local/local.h"

enum { FENCE = 7 };

/* Moves the open file away. Gives its name to a new file of `type`, unless that is 0. */
static void test_replaced(struct directory *dir, mode_t type, const char *what) {
    struct lockfile file;

    lockfile_init(&file, "x");
    if (lockfile_open_and_flock(&file, dir, LOCKFILE_CREATE, 0, NULL) != DONE ||
        renameat(dir->fd, "x", dir->fd, "moved") != 0 ||
        (type && mknodat(dir->fd, "x", type | 0600, 0) != 0))
        exit(2);
    check(!lockfile_is_holder_alive(&file, FENCE) &&
              lockfile_take_liveness_lock(&file, dir, FENCE, FENCE) &&
              lockfile_is_holder_alive(&file, FENCE),
          "life is shown on the open file if its name leads to %s", what);
    lockfile_close(&file);
    unlinkat(dir->fd, "x", 0);
    unlinkat(dir->fd, "moved", 0);
}

int main(void) {
    char path[256];
    struct directory dir;

    local_make(path);
    if (directory_open(path, &dir, NULL) != DONE)
        return 2;
    test_replaced(&dir, 0, "nothing");
    test_replaced(&dir, S_IFREG, "another file");
    test_replaced(&dir, S_IFIFO, "a pipe");
    directory_close(&dir);
    local_remove(path);
    return check_done();
}
