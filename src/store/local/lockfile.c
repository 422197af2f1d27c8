/* lockfile.c - opens, flocks and checks lock files, and manages their liveness locks. */
#include "store/local/lockfile.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/limits.h"
#include "base/text.h"
#include "store/local/atomic_create.h"
#include "store/local/record.h"

enum {
    BY_NAME =
        O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC, /* it may be a link, FIFO or terminal */
    /* A retry is needed if another process deletes or creates the file meanwhile. */
    OPEN_TRIES = 100,
    YIELDS = 16,
    MAX_BACKOFF_MS = 16,
    /* Descriptors below this number are always assumed to be available. */
    FEW_DESCRIPTORS = 16,
    SPARE_DESCRIPTORS = 32
};

void lockfile_init(struct lockfile *file, const char *key) {
    char encoded[LOCKFILE_NAME_BYTES - 2];

    *file = (struct lockfile){.fd = -1, .liveness_fd = -1, .key = key};
    /* If two long keys have the same hash, the second one gets an error; they never share a
     * lock. */
    if (!text_percent_encode(encoded, sizeof encoded, key, "-_."))
        snprintf(file->name, sizeof file->name, "=%016llx",
                 (unsigned long long)text_hash(key, strlen(key)));
    else if (encoded[0] == '.')
        snprintf(file->name, sizeof file->name, "%%2E%s", encoded + 1);
    else
        snprintf(file->name, sizeof file->name, "%s", encoded);
}

/* An atomic_fill_fn callback: writes the record of a free lock. */
static bool write_initial_record(int fd, const void *key) {
    return record_create(fd, key);
}

static enum outcome create_file(struct lockfile *file, const struct directory *dir,
                                struct error *why) {
    int reason = atomic_create_file(dir, file->name, write_initial_record, file->key);

    if (reason == 0 || (reason == ENOENT && directory_is_gone(dir)))
        return DONE; /* in both cases the caller looks the name up again */
    if (reason == ENOSPC || reason == EDQUOT)
        file->obstacle = LOCKFILE_FULL;
    return error_set(why, FAILED,
                     reason == EMFILE || reason == ENFILE || reason == ENOMEM ? EXIT_SYSTEM
                                                                              : EXIT_CANNOT_WRITE,
                     "cannot create a lock in '%s': %s: %s", dir->path, strerror(reason),
                     file->obstacle == LOCKFILE_FULL ? "free some space there"
                     : reason == EINVAL ? "its file system may be a shared one, such as 9p: name a "
                                          "directory on a local disk (-u local:/dir), or a server"
                                        : "name another directory (-u local:/dir), or a server");
}

static enum outcome open_error(const struct lockfile *file, const struct directory *dir, int reason,
                               struct error *why) {
    if (reason == EACCES || reason == EPERM)
        return error_set_cause(
            why, CAUSE_OTHER_OWNER,
            error_set(why, FAILED, EXIT_REFUSED,
                      "cannot open '%s/%s': its owner or mode forbids it: see ls -l, and ask "
                      "the owner",
                      dir->path, file->name));
    if (reason == EROFS)
        return error_set(why, FAILED, EXIT_CANNOT_WRITE,
                         "cannot write to '%s': %s: name another directory (-u local:/dir)",
                         dir->path, strerror(reason));
    if (reason == ELOOP || reason == EISDIR || reason == ENXIO)
        return error_set(why, FAILED, EXIT_SYSTEM,
                         "'%s/%s' is not a regular file, so it cannot be a lock: remove it",
                         dir->path, file->name);
    return error_set(why, FAILED, EXIT_SYSTEM, "cannot open '%s/%s': %s", dir->path, file->name,
                     strerror(reason));
}

void lockfile_close_data_fd(struct lockfile *file) {
    if (file->fd >= 0)
        close(file->fd);
    file->fd = -1;
    file->read_only = false;
}

static bool is_same_inode(const struct lockfile *file, const struct stat *status) {
    return status->st_dev == file->device && status->st_ino == file->inode;
}

/* Checks the type and owner of the file that was just opened, and saves its device and inode. */
static enum outcome check_file(struct lockfile *file, const struct directory *dir,
                               struct error *why) {
    struct stat status;

    if (fstat(file->fd, &status) != 0)
        return error_set(why, FAILED, EXIT_SYSTEM, "cannot examine '%s/%s': %s", dir->path,
                         file->name, strerror(errno));
    if (!is_same_inode(file, &status))
        lockfile_drop_liveness_lock(file); /* the liveness lock was on a different file */
    file->device = status.st_dev;
    file->inode = status.st_ino;
    if (!S_ISREG(status.st_mode))
        return open_error(file, dir, EISDIR, why);
    if (dir->own && status.st_uid != geteuid())
        return error_set_cause(why, CAUSE_OTHER_OWNER,
                               error_set(why, FAILED, EXIT_REFUSED,
                                         "'%s/%s' belongs to user %u: remove it", dir->path,
                                         file->name, (unsigned)status.st_uid));
    return DONE;
}

/* What the lock's file name refers to now. */
enum name_state { SAME_FILE, GONE, UNREACHABLE };

/* Checks whether the name still refers to the file that was opened last. UNREACHABLE means that the
 * lookup failed, with the reason in errno. */
static enum name_state check_name_refers_to_file(const struct lockfile *file,
                                                 const struct directory *dir) {
    int fd = file->fd >= 0 ? file->fd : file->liveness_fd, reason;
    struct stat status;

    if (fstatat(dir->fd, file->name, &status, AT_SYMLINK_NOFOLLOW) == 0)
        return is_same_inode(file, &status) ? SAME_FILE : GONE;
    reason = errno;
    if (reason == ENOENT || (fstat(fd, &status) == 0 && status.st_nlink == 0) ||
        directory_file_has_moved(dir, file->name, fd))
        return GONE;
    errno = reason;
    return UNREACHABLE;
}

bool lockfile_is_gone(const struct lockfile *file, const struct directory *dir) {
    return check_name_refers_to_file(file, dir) == GONE || directory_is_gone(dir);
}

/* Reopens the lock file through /proc and file->liveness_fd, after opening it by name has failed
 * with errno `reason`. */
static enum outcome reopen_via_liveness_fd(struct lockfile *file, const struct directory *dir,
                                           int reason, struct error *why) {
    char path[FILE_FD_PATH_BYTES];

    if (check_name_refers_to_file(file, dir) == GONE) {
        lockfile_drop_liveness_lock(file);
        return open_error(file, dir, reason, why);
    }
    file_fd_path(path, file->liveness_fd);
    file->fd = open(path, O_RDWR | O_NOCTTY | O_CLOEXEC);
    return file->fd >= 0 ? DONE : open_error(file, dir, errno, why);
}

/* Opens the lock file by name. Returns DONE with file->fd < 0 if it does not exist. */
static enum outcome open_existing(struct lockfile *file, const struct directory *dir,
                                  enum lockfile_access need, struct error *why) {
    enum outcome outcome;

    file->read_only = false;
    file->fd = openat(dir->fd, file->name, O_RDWR | BY_NAME);
    if (file->fd < 0 && need == LOCKFILE_READ && (errno == EACCES || errno == EROFS)) {
        file->fd = openat(dir->fd, file->name, O_RDONLY | BY_NAME);
        file->read_only = true;
    }
    if (file->fd < 0 && errno == ENOENT) {
        lockfile_drop_liveness_lock(file);
        return DONE;
    }
    if (file->fd < 0 && file->liveness_fd >= 0 && need != LOCKFILE_CREATE)
        return reopen_via_liveness_fd(file, dir, errno, why);
    if (file->fd < 0)
        return open_error(file, dir, errno, why);
    outcome = check_file(file, dir, why);
    if (outcome != DONE)
        lockfile_close_data_fd(file);
    return outcome;
}

/* Replaces *dir with the directory that its path leads to now, because other processes keep their
 * locks there. */
static enum outcome reopen_directory(struct directory *dir, struct error *why) {
    struct directory again;
    enum outcome outcome = directory_open(dir->own ? "" : dir->path, &again, why);

    if (outcome != DONE)
        return outcome;
    directory_close(dir);
    *dir = again;
    dir->used = true;
    return DONE;
}

/* Takes the flock without blocking, because flock(2) has no timeout. On the `first` attempt,
 * retries up to YIELDS times after sched_yield(): the other process needs only microseconds, but on
 * a busy machine it must first get the CPU. */
static enum outcome take_flock(struct lockfile *file, const struct directory *dir, bool first,
                               struct error *why) {
    for (int yields = first ? YIELDS : 0; flock(file->fd, LOCK_EX | LOCK_NB) != 0; yields--) {
        if (errno != EWOULDBLOCK && errno != EINTR)
            return error_set(why, FAILED, EXIT_SYSTEM, "cannot lock '%s/%s': %s", dir->path,
                             file->name, strerror(errno));
        if (yields == 0) {
            file->obstacle = LOCKFILE_FLOCKED;
            return error_set(why, FAILED, EXIT_UNREACHABLE,
                             "'%s/%s' timed out: another process holds its flock (fuser -v shows "
                             "which)",
                             dir->path, file->name);
        }
        sched_yield();
    }
    return DONE;
}

/* The delay grows with `tries`, and has jitter, so that many processes do not retry at the same
 * moment. */
int64_t lockfile_backoff_ms(unsigned tries) {
    return 1 + clock_wall_us() % (tries < MAX_BACKOFF_MS ? tries + 1 : MAX_BACKOFF_MS);
}

/* Flocks the open file, and then checks that it still has its name. If not, closes it and returns
 * DONE, because no other process would see our writes. The check is also made if the flock is busy,
 * because its owner may never release it. */
static enum outcome flock_and_check(struct lockfile *file, const struct directory *dir,
                                    enum lockfile_access need, bool first, struct error *why) {
    enum outcome outcome = take_flock(file, dir, first, why);

    switch (check_name_refers_to_file(file, dir)) {
    case SAME_FILE:
        return outcome;
    case GONE:
        lockfile_close(file);
        file->obstacle = LOCKFILE_NO_OBSTACLE;
        return DONE;
    case UNREACHABLE:
        break;
    }
    if (outcome != DONE || need != LOCKFILE_CREATE)
        return outcome;
    /* Refuse an acquire: we cannot verify that this is the file that other processes use. */
    lockfile_unflock(file);
    return open_error(file, dir, errno, why);
}

/* Fails if RLIMIT_FSIZE is too small for both record slots. Otherwise we might acquire a lock and
 * then be unable to release it. */
static enum outcome check_file_size_limit(struct error *why) {
    struct rlimit size;

    if (getrlimit(RLIMIT_FSIZE, &size) != 0 || size.rlim_cur >= RECORD_BYTES)
        return DONE;
    return error_set(
        why, FAILED, EXIT_CANNOT_WRITE,
        "the limit for the size of files (ulimit -f) is below %d KiB, which a lock needs: "
        "raise it",
        RECORD_BYTES / 1024);
}

enum outcome lockfile_open_and_flock(struct lockfile *file, struct directory *dir,
                                     enum lockfile_access need, unsigned tries, struct error *why) {
    enum outcome outcome = need == LOCKFILE_CREATE ? check_file_size_limit(why) : DONE;
    bool dir_is_gone = dir->used && directory_is_gone(dir);

    dir->used = true;
    file->obstacle = LOCKFILE_NO_OBSTACLE;
    if (file->read_only && need != LOCKFILE_READ)
        lockfile_close_data_fd(file);
    for (int opened = 0; outcome == DONE && opened < OPEN_TRIES; opened++) {
        if (dir_is_gone) {
            lockfile_close(file);
            if (need != LOCKFILE_CREATE && access(dir->path, F_OK) != 0)
                return DONE;
            outcome = reopen_directory(dir, why);
            dir_is_gone = false;
            continue;
        }
        if (file->fd < 0)
            outcome = open_existing(file, dir, need, why);
        if (outcome != DONE)
            break;
        if (file->fd >= 0) {
            outcome = flock_and_check(file, dir, need, tries == 0, why);
            if (outcome != DONE || file->fd >= 0)
                return outcome;
        } else if (directory_is_gone(dir)) {
            dir_is_gone = true;
        } else if (need == LOCKFILE_CREATE) {
            outcome = create_file(file, dir, why);
        } else {
            return DONE;
        }
    }
    if (outcome != DONE)
        return outcome;
    return error_set(why, FAILED, EXIT_SYSTEM,
                     "something keeps removing '%s/%s': find out what, or name another directory",
                     dir->path, file->name);
}

void lockfile_unflock(const struct lockfile *file) {
    if (file->fd >= 0)
        flock(file->fd, LOCK_UN);
}

int lockfile_fd_for_reading(struct lockfile *file, const struct directory *dir) {
    if (file->fd < 0 && file->liveness_fd >= 0)
        return file->liveness_fd;
    if (file->fd < 0)
        (void)open_existing(file, dir, LOCKFILE_READ, NULL);
    return file->fd;
}

static struct flock liveness_byte(uint64_t fence, short type) {
    return (struct flock){.l_type = type,
                          .l_whence = SEEK_SET,
                          .l_start = (off_t)(RECORD_BYTES + fence),
                          .l_len = 1};
}

bool lockfile_has_liveness_lock(const struct lockfile *file, uint64_t fence) {
    return file->liveness_fd >= 0 &&
           (file->liveness_fence == fence || file->liveness_record_fence == fence);
}

/* Returns false if `fd` is so close to RLIMIT_NOFILE that keeping it open would leave too few
 * descriptors for later requests. */
static bool leaves_enough_fds(int fd) {
    struct rlimit limit;
    rlim_t spare = SPARE_DESCRIPTORS;

    if (fd < FEW_DESCRIPTORS)
        return true;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return false;
    if (spare > limit.rlim_cur / 4)
        spare = limit.rlim_cur / 4;
    return (rlim_t)fd + spare < limit.rlim_cur;
}

/* Opens the lock file again, as a separate open file description. Returns -1 on failure. Tries the
 * name first, because opening through /proc makes a run 2 % slower. */
static int open_new_description(const struct lockfile *file, const struct directory *dir) {
    int fd = openat(dir->fd, file->name, O_RDONLY | BY_NAME);
    char path[FILE_FD_PATH_BYTES];
    struct stat status;

    if (fd >= 0 && fstat(fd, &status) == 0 && is_same_inode(file, &status))
        return fd;
    if (fd >= 0)
        close(fd);
    file_fd_path(path, file->fd);
    return open(path, O_RDONLY | O_NOCTTY | O_CLOEXEC);
}

static bool lock_byte(int fd, uint64_t fence) {
    struct flock byte = liveness_byte(fence, F_RDLCK);

    return fcntl(fd, F_OFD_SETLK, &byte) == 0;
}

bool lockfile_take_liveness_lock(struct lockfile *file, const struct directory *dir, uint64_t fence,
                                 uint64_t lock_fence) {
    if (lockfile_has_liveness_lock(file, fence))
        return true;
    lockfile_drop_liveness_lock(file);
    file->liveness_fd = open_new_description(file, dir);
    if (file->liveness_fd < 0)
        return false;
    file->liveness_fence = fence;
    file->liveness_record_fence = lock_fence;
    if (leaves_enough_fds(file->liveness_fd) && lock_byte(file->liveness_fd, fence) &&
        (lock_fence == fence || lock_byte(file->liveness_fd, lock_fence)))
        return true;
    lockfile_drop_liveness_lock(file);
    return false;
}

bool lockfile_is_holder_alive(const struct lockfile *file, uint64_t fence) {
    struct flock byte = liveness_byte(fence, F_WRLCK);

    return fcntl(file->fd, F_OFD_GETLK, &byte) != 0 || byte.l_type != F_UNLCK;
}

bool lockfile_is_any_holder_alive(int fd) {
    struct flock any = {.l_type = F_WRLCK, .l_whence = SEEK_SET, .l_start = RECORD_BYTES};

    return fcntl(fd, F_OFD_GETLK, &any) != 0 || any.l_type != F_UNLCK;
}

/* Unlocks explicitly before closing, because another process may share the open file
 * description. */
void lockfile_drop_liveness_lock(struct lockfile *file) {
    struct flock all = {.l_type = F_UNLCK, .l_whence = SEEK_SET, .l_start = RECORD_BYTES};

    if (file->liveness_fd < 0)
        return;
    fcntl(file->liveness_fd, F_OFD_SETLK, &all);
    close(file->liveness_fd);
    file->liveness_fd = -1;
}

/* Does not unlock, so the liveness lock stays while another process shares the descriptor. */
void lockfile_close(struct lockfile *file) {
    if (file->liveness_fd >= 0)
        close(file->liveness_fd);
    file->liveness_fd = -1;
    lockfile_close_data_fd(file);
}
