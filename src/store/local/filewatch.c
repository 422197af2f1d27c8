/* filewatch.c - one inotify descriptor for the files of many locks. */
#include "store/local/filewatch.h"

#include <string.h>
#include <sys/inotify.h>
#include <unistd.h>

#include "base/file.h"

enum {
    EVENTS_BYTES = 4096,
    NAMES = IN_MOVE_SELF | IN_DELETE_SELF,
    CHANGES = NAMES | IN_MODIFY | IN_CLOSE_NOWRITE | IN_ATTRIB
};

/* Adds an inotify watch on the open file `fd`. For a file that is already watched, the kernel
 * returns the existing watch descriptor. */
static int add_watch(const struct filewatch *watch, int fd, uint32_t mask) {
    char path[FILE_FD_PATH_BYTES];

    file_fd_path(path, fd);
    return inotify_add_watch(watch->fd, path, mask);
}

/* Watches the directory for a rename or deletion. This fails without read permission, which we
 * ignore, because the files in it can still be watched. */
static void watch_directory(struct filewatch *watch, const struct directory *dir) {
    if (watch->device == dir->device && watch->inode == dir->inode)
        return;
    if (watch->directory)
        inotify_rm_watch(watch->fd, watch->directory);
    watch->directory = add_watch(watch, dir->fd, NAMES);
    if (watch->directory < 0)
        watch->directory = 0;
    watch->device = dir->device;
    watch->inode = dir->inode;
}

bool filewatch_add(struct filewatch *watch, struct watched_file *watched, struct lockfile *file,
                   const struct directory *dir) {
    int fd = lockfile_fd_for_reading(file, dir), number;

    if (watched->watch && watched->device == file->device && watched->inode == file->inode)
        return true;
    filewatch_remove(watch, watched);
    if (watch->fd < 0)
        watch->fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    if (watch->fd < 0)
        return false;
    number = add_watch(watch, fd, CHANGES);
    if (number < 0)
        return false;
    *watched = (struct watched_file){.entry.hash = (uint64_t)number,
                                     .watch = number,
                                     .device = file->device,
                                     .inode = file->inode};
    table_add(&watch->files, &watched->entry);
    watch_directory(watch, dir);
    return true;
}

/* Removes the inotify watch when its last user is gone. A stale watch descriptor is harmless,
 * because the kernel does not reuse the number for a long time. */
void filewatch_remove(struct filewatch *watch, struct watched_file *watched) {
    if (!watched->watch)
        return;
    table_remove(&watch->files, &watched->entry);
    if (!table_first(&watch->files, watched->entry.hash))
        inotify_rm_watch(watch->fd, watched->watch);
    watched->watch = 0;
}

static enum filewatch_event event_from_mask(uint32_t mask) {
    if (mask & IN_MODIFY)
        return FILEWATCH_WRITTEN;
    return mask & IN_CLOSE_NOWRITE ? FILEWATCH_CLOSED : FILEWATCH_MOVED;
}

/* Passes one inotify event to `handler`, once for each lock that watches the file. An event on the
 * directory, or a queue overflow (wd < 0), is reported for all files. IN_IGNORED means that the
 * kernel has removed the watch. */
static void dispatch_event(struct filewatch *watch, const struct inotify_event *event,
                           filewatch_handler *handler, void *arg) {
    struct table_entry *entry, *next;

    if (event->wd < 0 || event->wd == watch->directory) {
        if (event->mask & IN_IGNORED) {
            watch->directory = 0;
            watch->inode = 0;
        }
        handler(arg, NULL, FILEWATCH_MOVED);
        return;
    }
    for (entry = table_first(&watch->files, (uint64_t)event->wd); entry; entry = next) {
        struct watched_file *watched = (struct watched_file *)entry;

        next = table_next(entry);
        if (event->mask & IN_IGNORED) {
            table_remove(&watch->files, entry);
            watched->watch = 0;
        }
        handler(arg, watched, event_from_mask(event->mask));
    }
}

void filewatch_read_events(struct filewatch *watch, filewatch_handler *handler, void *arg) {
    char bytes[EVENTS_BYTES];
    ssize_t length = watch->fd < 0 ? 0 : read(watch->fd, bytes, sizeof bytes);

    for (ssize_t at = 0; at + (ssize_t)sizeof(struct inotify_event) <= length;) {
        struct inotify_event event;

        memcpy(&event, bytes + at, sizeof event);
        dispatch_event(watch, &event, handler, arg);
        at += (ssize_t)(sizeof event + event.len);
    }
}

void filewatch_close(struct filewatch *watch) {
    if (watch->fd >= 0)
        close(watch->fd);
    table_free(&watch->files);
    *watch = (struct filewatch){.fd = -1};
}
