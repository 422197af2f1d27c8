/* tail.c - reads back the end of stderr. A thread does that, because nothing else bounds the time
 * that a regular file may take. */
#include "proc/tail.h"

#include <fcntl.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <unistd.h>

/* Static, because the thread may never end. */
static struct {
    pthread_t thread;
    int64_t from, end; /* the part of the file that was read */
    int done;          /* an eventfd, which the thread writes when it has filled in the rest */
    ssize_t length;
    char text[TAIL_BYTES + 1];
} tail;

int64_t tail_mark(void) {
    struct stat file;

    return fstat(STDERR_FILENO, &file) == 0 && S_ISREG(file.st_mode) ? file.st_size : -1;
}

/* Debian's cron passes a readable descriptor of a file that only root may open, whereas >>LOG
 * passes a write-only one. /proc finds that log even if it has been renamed or removed. */
static ssize_t read_stderr(size_t bytes, int64_t at) {
    ssize_t length = pread(STDERR_FILENO, tail.text, bytes, at);
    int fd = length < 0 ? open("/proc/self/fd/2", O_RDONLY | O_NONBLOCK | O_CLOEXEC) : -1;

    if (fd < 0)
        return length;
    length = pread(fd, tail.text, bytes, at);
    close(fd);
    return length;
}

static void *read_in_thread(void *unused) {
    tail.end = tail_mark();
    tail.from = tail.end > TAIL_BYTES ? tail.end - TAIL_BYTES : 0;
    tail.length = tail.end < 0 ? -1 : read_stderr((size_t)(tail.end - tail.from), tail.from);
    eventfd_write(tail.done, 1);
    return unused;
}

int tail_begin_reading(void) {
    tail.done = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (tail.done < 0 || pthread_create(&tail.thread, NULL, read_in_thread, NULL) != 0)
        return -1;
    return tail.done;
}

char *tail_text(int64_t mark, char **added) {
    char *end = tail.text;

    pthread_join(tail.thread, NULL);
    close(tail.done);
    *added = tail.text;
    for (ssize_t i = 0; i < tail.length; i++) {
        if (tail.text[i])
            *end++ = tail.text[i];
        if (tail.from + i < mark && mark <= tail.end) /* else a rotation has emptied the log */
            *added = end;
    }
    *end = '\0';
    return tail.length < 0 ? NULL : tail.text;
}
