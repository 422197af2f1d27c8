/* file_test.c - lines come whole or cut, wherever the reads of the file end. */
#include "base/file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "check.h"

enum { LONGEST = 5000, SEEN_BYTES = 2 * LONGEST };

static bool collect(void *seen, const char *line) {
    stpcpy(stpcpy(strchr(seen, '\0'), line), "|");
    return strcmp(line, "stop") != 0;
}

/* Returns true if a file with `text` gives the lines `wanted`, each followed by a bar. */
static bool gives(const char *text, const char *wanted) {
    char path[FILE_FD_PATH_BYTES], seen[SEEN_BYTES] = "";
    int fd = memfd_create("lines", MFD_CLOEXEC);
    bool was_read;

    file_fd_path(path, fd);
    was_read =
        file_write_at(fd, text, strlen(text), 0) && file_read_lines(AT_FDCWD, path, collect, seen);
    close(fd);
    return was_read && strcmp(seen, wanted) == 0;
}

int main(void) {
    char text[SEEN_BYTES], wanted[SEEN_BYTES];
    int wrong = 0;

    check(gives("", ""), "an empty file has no line");
    check(gives("a\n\nb\n", "a||b|"), "a line may be empty");
    check(gives("a\nb", "a|b|"), "the last line needs no end");
    check(gives("a\nstop\nb\nc", "a|stop|"), "nothing comes after the line that was enough");
    for (int length = 0; length <= LONGEST; length++) {
        snprintf(text, sizeof text, "%*s\nnext\n", length, "");
        snprintf(wanted, sizeof wanted, "%*s|next|",
                 length < FILE_LINE_BYTES ? length : FILE_LINE_BYTES - 1, "");
        wrong += !gives(text, wanted);
    }
    check(!wrong, "the rest of a long line is no line, and the next one is whole");
    check(!file_read_lines(AT_FDCWD, "/", collect, text) && errno == EISDIR, "errno says why not");
    return check_done();
}
