/* tokenfile_named_test.c - token files on a file system that cannot give a name to an unnamed file.
 * The test replaces three functions of the C library. */
#include <errno.h>
#include <sys/random.h>

#include "tokenfile_test.h"

static unsigned repeats; /* how often getrandom() gives the same bytes before it gives others */
static int random_error, sync_error;

/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): libc's are reserved */
int linkat(int from_directory, const char *from, int to_directory, const char *to, int flags) {
    (void)from_directory, (void)from, (void)to_directory, (void)to, (void)flags;
    errno = EPERM;
    return -1;
}

ssize_t getrandom(void *bytes, size_t length, unsigned flags) {
    (void)flags;
    memset(bytes, repeats == 0, length);
    repeats -= repeats > 0;
    errno = random_error;
    return random_error ? -1 : (ssize_t)length;
}

int fdatasync(int fd) {
    (void)fd;
    errno = sync_error;
    return sync_error ? -1 : 0;
}
/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */

/* Returns true if an acquire fails with `error`, and leaves only the tempfile of the other one. */
static bool fails_with(struct play *play, int error) {
    return play_prepare(play, "f", "n", "t") == FAILED && play->why.status == EXIT_CANNOT_WRITE &&
           strstr(play->why.text, strerror(error)) && play_count(".f.", false) == 1;
}

int main(void) {
    static struct play play, other;
    struct stat file;

    play_begin(&play);
    repeats = 1000;
    check(play_prepare(&other, "f", "n", "other") == DONE && play_count(".f.vlock-", false) == 1,
          "the tempfile is created under its name");
    check(tokenfile_open(other.tempfile.temporary, &play.found, &play.hold, NULL) == PENDING,
          "nobody reads it while its acquire is running");
    check(fails_with(&play, EEXIST), "if each name is taken, the other tempfile stays");
    repeats = 5;
    check(play_prepare(&play, "f", "n", "t") == DONE && play_publish(&play, 1, 0) == DONE &&
              play_holds(&play, "f", "t") && play_draft_holds(&other, "other"),
          "if one is taken, the next is tried");
    check(stat("f", &file) == 0 && (file.st_mode & 07777) == 0600, "the file has mode 0600");
    random_error = ENOSYS;
    check(fails_with(&play, ENOSYS), "without random bytes, no tempfile is made");
    random_error = 0;
    sync_error = EIO;
    check(fails_with(&play, EIO), "a tempfile that cannot be synced is removed");
    tokenfile_discard(&other.tempfile);
    play_end(&play);
    return check_done();
}
