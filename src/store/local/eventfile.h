/* eventfile.h - the file that stores the events of a lock for `vlock history` (store/events.h).
 *
 * Its name is `.events-` followed by the name of the lock file, and the lock file's flock protects
 * it. It contains text, possibly followed by NUL bytes:
 *
 *     CHECKSUM SEEN DROPPED    in hex, 16 digits each; the checksum is of the rest of the text
 *     a line for each of the last EVENTS_KEPT events, the newest first
 *     the last failure before them
 *     the gaps                 in hex: how many events are missing above each of the old failures
 *     the failures before that, the newest first
 *
 * The last two parts are optional, and a writer that does not know them drops them. DROPPED is the
 * first gap for such a writer. The text must stay within EVENTFILE_BYTES for it.
 *
 * A single write replaces the text, and nothing is synced. A torn or damaged file is read as empty,
 * and the next event starts it again. */
#ifndef VLOCK_STORE_LOCAL_EVENTFILE_H
#define VLOCK_STORE_LOCAL_EVENTFILE_H

#include "store/events.h"
#include "store/local/directory.h"

#define EVENTFILE_PREFIX ".events-"

enum {
    EVENT_LINE_BYTES = TOKEN_MAX_BYTES + EVENT_USER_BYTES + 128,
    EVENTFILE_BYTES = (EVENTS_KEPT + 2) * EVENT_LINE_BYTES
};

struct eventfile {
    int fd; /* -1: there is no usable file */
    bool damaged;
    /* number of grants that have an event, were unused, or were counted as unseen */
    uint64_t seen;
    uint64_t gaps[FAILURES_KEPT]; /* events missing above lines[EVENTS_KEPT], and so on */
    unsigned count;
    const char *lines[EVENTS_KEPT + FAILURES_KEPT]; /* each ends with a newline */
    char text[EVENTFILE_BYTES];                     /* as it was read */
};

/* Opens and parses the event file that belongs to the lock file `name`. `access` is O_RDONLY or
 * O_RDWR. With O_CREAT a missing file is created, unless disk space is low. The caller closes
 * out->fd. */
void eventfile_open(const struct directory *dir, const char *name, int access,
                    struct eventfile *out);

/* Parses one of the lines. Returns false if it is malformed. */
bool eventfile_parse_line(const char *line, struct event *out);

/* Makes `line` the newest event, and drops what is no longer kept. Does not write the file. */
void eventfile_prepend(struct eventfile *file, const char *line);

/* Writes file->lines to the file. Where room is short, leaves out the outputs of runs, the oldest
 * first. If it fails even without any, as on a full disk, restores the old text. */
void eventfile_write(const struct eventfile *file);

/* Unlinks the event file, or truncates it if we may not unlink it (it is another user's). */
void eventfile_remove(const struct directory *dir, const char *name);

/* Returns the event file's modification time (wall clock), or 0 if it does not exist. */
int64_t eventfile_mtime_ms(const struct directory *dir, const char *name);

#endif
