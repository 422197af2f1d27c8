/* eventfile.c - reading, writing and removing the events of a lock. */
#include "store/local/eventfile.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/text.h"

enum {
    SEEN_AT = 17,
    LINES_AT = 3 * SEEN_AT,
    MAX_LINES = EVENTS_KEPT + FAILURES_KEPT,
    GAPS_LINE = EVENTS_KEPT + 1,
    GAPS_BYTES = FAILURES_KEPT * SEEN_AT
};

static const char *format_file_name(const char *name, char path[NAME_MAX + 1]) {
    snprintf(path, NAME_MAX + 1, EVENTFILE_PREFIX "%s", name);
    return path;
}

static void parse_gaps(struct eventfile *file, const char *line) {
    for (unsigned i = 0; i < FAILURES_KEPT; i++) {
        file->gaps[i] = strtoull(line, NULL, 16);
        line += strcspn(line, " \n");
        line += *line == ' ';
    }
}

static bool parse_text(struct eventfile *file) {
    size_t length = strlen(file->text);
    char *at;

    if (length < LINES_AT || file->text[length - 1] != '\n' ||
        strtoull(file->text, &at, 16) != text_hash(file->text + SEEN_AT, length - SEEN_AT))
        return false;
    file->seen = strtoull(at, &at, 16);
    file->gaps[0] = strtoull(at, NULL, 16);
    at = file->text + LINES_AT;
    for (unsigned i = 0; *at && file->count < MAX_LINES; i++, at = strchr(at, '\n') + 1) {
        if (i == GAPS_LINE)
            parse_gaps(file, at);
        else
            file->lines[file->count++] = at;
    }
    return true;
}

/* Returns true if `path` refers to `fd` and the file has no other hard link. Another user could
 * have linked an unrelated file under this name (lockfile.h), which we must not truncate. */
static bool has_single_link(const struct directory *dir, const char *path, int fd) {
    struct stat named, opened;

    return fstatat(dir->fd, path, &named, AT_SYMLINK_NOFOLLOW) == 0 && named.st_nlink == 1 &&
           fstat(fd, &opened) == 0 && named.st_ino == opened.st_ino;
}

void eventfile_open(const struct directory *dir, const char *name, int access,
                    struct eventfile *out) {
    const int flags = (access & O_ACCMODE) | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;
    char path[NAME_MAX + 1];
    int fd = openat(dir->fd, format_file_name(name, path), flags);
    ssize_t length = fd < 0 ? -1 : pread(fd, out->text, sizeof out->text - 1, 0);

    out->text[length < 0 ? 0 : length] = '\0';
    out->seen = out->count = 0;
    memset(out->gaps, 0, sizeof out->gaps);
    out->damaged = fd < 0 ? errno != ENOENT : length != 0 && !parse_text(out);
    if (out->damaged)
        *out->text = '\0';
    if (fd >= 0 && !*out->text && !(has_single_link(dir, path, fd) && ftruncate(fd, 0) == 0)) {
        close(fd);
        fd = -1;
    } else if (fd < 0 && access & O_CREAT && !directory_is_low_on_space(dir)) {
        fd = openat(dir->fd, path, flags | O_CREAT | O_EXCL, 0600);
        if (fd >= 0)
            directory_apply_permissions(dir, fd);
    }
    out->fd = fd;
}

bool eventfile_parse_line(const char *line, struct event *out) {
    char text[EVENT_LINE_BYTES];

    return text_copy(text, sizeof text, line, strcspn(line, "\n")) && event_parse(text, out);
}

/* Returns true if the next event pushes a failure out of the last EVENTS_KEPT. */
static bool is_failure_next_to_age(const struct eventfile *file) {
    struct event event;

    return file->count >= EVENTS_KEPT &&
           eventfile_parse_line(file->lines[EVENTS_KEPT - 1], &event) && event_is_failure(&event);
}

void eventfile_prepend(struct eventfile *file, const char *line) {
    unsigned moved = file->count;

    if (is_failure_next_to_age(file)) {
        moved = file->count < MAX_LINES ? file->count++ : MAX_LINES - 1;
        memmove(file->gaps + 1, file->gaps, sizeof file->gaps - sizeof *file->gaps);
        file->gaps[0] = 0;
    } else if (file->count >= EVENTS_KEPT) {
        moved = EVENTS_KEPT - 1;
        file->gaps[0]++;
    } else {
        file->count++;
    }
    memmove(file->lines + 1, file->lines, moved * sizeof *file->lines);
    file->lines[0] = line;
}

static size_t format_gaps(const struct eventfile *file, char *to) {
    char *end = to;

    for (unsigned i = EVENTS_KEPT; i < file->count; i++)
        end += sprintf(end, "%" PRIx64 " ", file->gaps[i - EVENTS_KEPT]);
    end[-1] = '\n';
    return (size_t)(end - to);
}

/* Returns the length of `line` without its word output=TEXT and its newline. */
static size_t length_without_output(const char *line) {
    size_t length = strcspn(line, "\n");
    const char *word = memrchr(line, ' ', length);

    return text_begins(word, " " EVENT_OUTPUT) ? (size_t)(word - line) : length;
}

/* Returns how many of the newest lines keep their output. The outputs leave room for a full
 * history of the longest line, because a writer that does not know them drops events instead. The
 * newest output may use that room. */
static unsigned count_lines_that_keep_output(const struct eventfile *file) {
    size_t longest = 0, outputs = 0;

    for (unsigned i = 0; i < file->count; i++) {
        size_t length = length_without_output(file->lines[i]) + 1;

        longest = length > longest ? length : longest;
    }
    for (unsigned i = 0; i < file->count; i++) {
        size_t more = strcspn(file->lines[i], "\n") - length_without_output(file->lines[i]);

        if (outputs &&
            LINES_AT + GAPS_BYTES + MAX_LINES * longest + outputs + more >= EVENTFILE_BYTES)
            return i;
        outputs += more;
    }
    return file->count;
}

/* Writes the file, with the outputs of only the first `outputs` lines. Returns false if the write
 * fails, or if an output would take the room of an event. */
static bool write_lines(const struct eventfile *file, unsigned outputs) {
    size_t before = strlen(file->text), used = LINES_AT;
    /* A writer that keeps one old failure counts on from DROPPED, even after it has replaced that
     * failure. */
    bool has_gap = file->count > EVENTS_KEPT && !is_failure_next_to_age(file);
    char text[EVENTFILE_BYTES];
    unsigned written = 0;

    memset(text, 0, before);
    sprintf(text + SEEN_AT, "%016" PRIx64 " %016" PRIx64 "\n", file->seen,
            has_gap ? file->gaps[0] : 0);
    for (unsigned i = 0; i < file->count; i++) {
        const char *line = file->lines[i];
        size_t length = i < outputs ? strcspn(line, "\n") : length_without_output(line);

        if (length >= EVENT_LINE_BYTES)
            continue;
        if (used + length + 1 >= sizeof text && outputs)
            return false;
        if (used + length + 1 >= sizeof text)
            break;
        memcpy(text + used, line, length);
        used += length;
        text[used++] = '\n';
        if (++written == GAPS_LINE)
            used += format_gaps(file, text + used);
    }
    sprintf(text, "%016" PRIx64, text_hash(text + SEEN_AT, used - SEEN_AT));
    text[SEEN_AT - 1] = ' ';
    if (file_write_at(file->fd, text, used > before ? used : before, 0))
        return true;
    (void)file_write_at(file->fd, file->text, before, 0);
    (void)!ftruncate(file->fd, (off_t)before);
    return false;
}

void eventfile_write(const struct eventfile *file) {
    if (!write_lines(file, count_lines_that_keep_output(file)))
        write_lines(file, 0);
}

void eventfile_remove(const struct directory *dir, const char *name) {
    char path[NAME_MAX + 1];
    struct eventfile file;

    if (unlinkat(dir->fd, format_file_name(name, path), 0) == 0 || errno == ENOENT)
        return;
    eventfile_open(dir, name, O_RDWR, &file);
    if (file.fd < 0)
        return;
    (void)!ftruncate(file.fd, 0);
    close(file.fd);
}

int64_t eventfile_mtime_ms(const struct directory *dir, const char *name) {
    char path[NAME_MAX + 1];
    struct stat status;

    if (fstatat(dir->fd, format_file_name(name, path), &status, AT_SYMLINK_NOFOLLOW) != 0)
        return 0;
    return clock_earlier(status.st_mtime, clock_wall_ms() / 1000) * 1000;
}
