/* list.c - lists the locks that have a file in the directory.
 *
 * The key of a lock is decoded from its file name (lockfile_init()). If the name is a hash, because
 * the key is long, the key is read from the record. The caller uses REQ_PEEK to learn whether a
 * lock is held or its file is damaged. A lock whose file was deleted is still listed if it has a
 * once file. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "store/local/internal.h"

/* The result of reading the key from a file whose name is a hash. */
enum key_state {
    KEY_FOUND,
    NO_LOCK,    /* garbage collection has deleted or emptied the file (gc.c) */
    UNREADABLE, /* the file cannot be opened, usually because it is another user's */
    DAMAGED     /* or another version of vlock wrote it */
};

/* Reads the key from the record in the file `name`. Retries a few times, because without the flock
 * a concurrent write can make the file seem damaged. */
static enum key_state read_key(const struct directory *dir, const char *name,
                               char key[KEY_MAX_BYTES + 1]) {
    enum { TRIES = 10 };
    int fd = openat(dir->fd, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    enum record_state state = RECORD_DAMAGED;
    struct record record;
    bool is_punched;

    if (fd < 0)
        return errno == ENOENT ? NO_LOCK : UNREADABLE;
    for (int i = 0; state == RECORD_DAMAGED && i < TRIES; i++)
        state = record_read(fd, &record);
    is_punched = state == RECORD_DAMAGED && record_is_punched(fd, name);
    close(fd);
    if (is_punched)
        return NO_LOCK;
    return state == RECORD_GOOD && text_copy(key, KEY_MAX_BYTES + 1, record.key, strlen(record.key))
               ? KEY_FOUND
               : DAMAGED;
}

/* Determines the key of the lock file `name`. Returns false if it cannot, and reports an unreadable
 * or damaged file in `listing`. A name that cannot be decoded is ignored, because vlock creates no
 * such names. */
static bool find_key(const struct directory *dir, const char *name, struct listing *listing,
                     char key[KEY_MAX_BYTES + 1]) {
    if (*name != '=')
        return text_percent_decode(key, KEY_MAX_BYTES + 1, name, strlen(name));
    switch (read_key(dir, name, key)) {
    case KEY_FOUND:
        return true;
    case NO_LOCK:
        return false;
    case UNREADABLE:
        listing->unreadable++;
        return false;
    case DAMAGED:
        text_copy(listing->damaged, sizeof listing->damaged, name, strlen(name));
        return false;
    }
    return false;
}

/* Reports the key of the once file `name`, unless that lock also has a lock file. */
static void list_once_file(const struct directory *dir, const char *name, struct listing *listing) {
    char key[KEY_MAX_BYTES + 1];
    struct once_file once_file;
    struct lockfile file;

    if (!once_file_read_by_name(dir, name, key, &once_file) || !once_file.used_ms || !*key ||
        !text_begins(key, listing->begins))
        return;
    lockfile_init(&file, key);
    if (fstatat(dir->fd, file.name, &(struct stat){0}, 0) != 0)
        listing->found(listing->arg, key);
}

enum outcome local_list_locks(const struct local_store *store, struct listing *listing,
                              struct error *why) {
    int fd = openat(store->dir.fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *list = fd < 0 ? NULL : fdopendir(fd);
    const struct dirent *entry;

    if (!list) {
        error_set(why, FAILED, EXIT_SYSTEM, "cannot read the directory '%s': %s", store->dir.path,
                  strerror(errno));
        if (fd >= 0)
            close(fd);
        return FAILED;
    }
    listing->next = listing->keys = listing->unreadable = 0;
    *listing->damaged = '\0';
    while ((entry = readdir(list))) {
        const char *name = entry->d_name;
        char key[KEY_MAX_BYTES + 1];

        if (text_begins(name, ONCE_FILE_PREFIX))
            list_once_file(&store->dir, name, listing);
        if (*name == '.' || (entry->d_type != DT_REG && entry->d_type != DT_UNKNOWN))
            continue; /* not a lock file */
        listing->keys++;
        if (find_key(&store->dir, name, listing, key) && text_begins(key, listing->begins))
            listing->found(listing->arg, key);
    }
    closedir(list);
    return DONE;
}
