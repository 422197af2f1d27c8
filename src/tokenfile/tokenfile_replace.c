/* tokenfile_replace.c - renames a tempfile over the old token file. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/rename_new.h"
#include "base/text.h"
#include "conf/address/address.h"
#include "tokenfile/tokenfile_internal.h"

enum outcome tokenfile_explain_unwritable(const char *path, int error, struct error *why) {
    return error_set(why, FAILED, EXIT_CANNOT_WRITE,
                     "cannot write the token file '%s' (%s): name a place that can be written",
                     text_cut_password(path), strerror(error));
}

/* Returns the errno that rename(2) would give when replacing this file, as far as that can be known
 * without trying, or 0. Write permission is not checked here, because creating the tempfile in the
 * same directory tests it better. */
static int predict_rename_error(int directory, const char *base, const struct stat *file) {
    struct stat around;
    uid_t user = geteuid();

    if (fstat(directory, &around) == 0 && (around.st_mode & S_ISVTX) && user != 0 &&
        user != file->st_uid && user != around.st_uid)
        return EPERM;
#ifdef STATX_ATTR_MOUNT_ROOT
    struct statx more;

    if (statx(directory, base, AT_SYMLINK_NOFOLLOW, 0, &more) != 0)
        return 0;
    if (more.stx_attributes & (STATX_ATTR_IMMUTABLE | STATX_ATTR_APPEND))
        return EPERM;
    /* rename(2) cannot replace a mount point, such as a file that was mounted into a container. */
    if (more.stx_attributes & STATX_ATTR_MOUNT_ROOT)
        return EBUSY;
#else
    (void)base;
#endif
    return 0;
}

/* Returns true if both files name the same store, or if either names none. */
static bool is_same_or_unnamed_store(const struct tokenfile *one, const struct tokenfile *other) {
    struct address address;
    bool same;

    if (!*one->store || !*other->store || strcmp(one->store, other->store) == 0)
        return true;
    same = address_parse(one->store, &address, NULL) == DONE &&
           address_is_same_store(&address, other->store);
    address_wipe(&address);
    return same;
}

/* Checks whether the file that `fd` has open may be replaced by a token file for `mine`: see
 * tokenfile_prepare(). Sets *there if it is a token file. */
static enum outcome check_old_file_replaceable(int fd, const char *path,
                                               const struct tokenfile *mine,
                                               struct tokenfile *there, struct error *why) {
    const char *fault;

    switch (tokenfile_load(fd, there, &fault)) {
    case LOAD_EMPTY:
        return DONE;
    case LOAD_UNREADABLE:
        return error_set(why, FAILED, EXIT_CANNOT_WRITE,
                         "cannot read the file '%s', which must be replaced: %s", path, fault);
    case LOAD_MALFORMED:
        return error_set(why, FAILED, EXIT_DATA,
                         "'%s' is not a token file (%s), so it stays as it is: name another file",
                         path, fault);
    case LOAD_GOOD:
        break;
    }
    if (there->bare)
        return DONE;
    if (strcmp(there->name, mine->name) != 0 || strcmp(there->prefix, mine->prefix) != 0)
        return error_set(why, FAILED, EXIT_DATA,
                         "the token file '%s' is for the lock '%s%s', so it stays as it is: name "
                         "another file, or remove it",
                         path, there->prefix, there->name);
    if (!is_same_or_unnamed_store(mine, there))
        return error_set(why, FAILED, EXIT_DATA,
                         "the token file '%s' is for another store, so it stays as it is: name "
                         "another file, or remove it",
                         path);
    return DONE;
}

enum outcome tokenfile_check_replaceable(int directory, const char *base, const char *path,
                                         const struct tokenfile *mine, struct error *why) {
    struct tokenfile there;
    struct stat file;
    enum outcome outcome;
    int fd, error;

    if (fstatat(directory, base, &file, AT_SYMLINK_NOFOLLOW) != 0)
        return errno == ENOENT ? DONE : tokenfile_explain_unwritable(path, errno, why);
    if (!S_ISREG(file.st_mode))
        return error_set(why, FAILED, EXIT_CANNOT_WRITE,
                         "'%s' is %s, which a token file never replaces: name another file", path,
                         S_ISLNK(file.st_mode) ? "a symbolic link" : "not a regular file");
    error = predict_rename_error(directory, base, &file);
    if (error)
        return tokenfile_explain_unwritable(path, error, why);
    fd = tokenfile_open_regular(directory, base);
    if (fd < 0)
        return errno == ENOENT ? DONE : tokenfile_explain_unwritable(path, errno, why);
    outcome = check_old_file_replaceable(fd, path, mine, &there, why);
    close(fd);
    return outcome;
}

/* Renames the tempfile to its final name if no file has that name. Returns 0 or errno; EEXIST if
 * there is such a file. An existing file is not replaced here, because the process that holds its
 * flock may be about to remove it. */
static int rename_if_absent(const struct tokenfile_tempfile *tempfile) {
    int directory = tempfile->directory;

    if (rename_noreplace(directory, tempfile->temporary, tempfile->base) == 0)
        return 0;
    if (errno != EINVAL && errno != ENOSYS)
        return errno;
    /* NFS and old kernels do not support RENAME_NOREPLACE. link(2) never replaces a file either. If
     * the unlink then fails, the file has two names. */
    if (linkat(directory, tempfile->temporary, directory, tempfile->base, 0) == 0) {
        unlinkat(directory, tempfile->temporary, 0);
        return 0;
    }
    if (errno == EEXIST)
        return EEXIST;
    /* link(2) does not work either. This rename may replace a file that has appeared just now. */
    return renameat(directory, tempfile->temporary, directory, tempfile->base) == 0 ? 0 : errno;
}

/* Decides whether the existing file, which has another client's `token`, may be replaced. Returns
 * DONE if the token no longer holds the lock, and PENDING if the caller must first ask the store.
 * Fails with exit status 65 if the token still holds the lock. */
static enum outcome check_old_token_released(struct tokenfile_tempfile *tempfile, const char *token,
                                             struct error *why) {
    if (strcmp(tempfile->old_token, token) != 0) {
        stpcpy(tempfile->old_token, token);
        tempfile->old_token_state = OLD_TOKEN_UNKNOWN;
    }
    if (tempfile->old_token_state == OLD_TOKEN_GONE)
        return DONE;
    if (tempfile->old_token_state == OLD_TOKEN_HOLDS)
        return error_set(why, FAILED, EXIT_DATA, TOKENFILE_OF_OTHER_HOLDER, tempfile->base);
    return error_set(why, PENDING, EXIT_UNREACHABLE,
                     "the store has not said whether the token in '%s' still holds the lock: try "
                     "again",
                     tempfile->base);
}

/* Decides whether the existing file, which `fd` has open under its flock, may be replaced now. */
static enum outcome check_old_file(struct tokenfile_tempfile *tempfile, int fd,
                                   const struct tokenfile *mine, struct error *why) {
    struct tokenfile there = {.bare = false};
    enum outcome outcome = check_old_file_replaceable(fd, tempfile->base, mine, &there, why);

    if (!*there.token)
        return outcome;
    if (tempfile->keeps_existing_token)
        return outcome != DONE || there.bare
                   ? HELD
                   : error_set(why, FAILED, EXIT_DATA, TOKENFILE_HAS_OLD_TOKEN);
    if (outcome == DONE && tempfile->shares && strcmp(there.token, mine->token) != 0)
        return check_old_token_released(tempfile, there.token, why);
    return outcome;
}

/* Makes one attempt to rename the tempfile to its final name. Sets *again if another process has
 * created a file of that name meanwhile. */
static enum outcome try_replace(struct tokenfile_tempfile *tempfile, const struct tokenfile *mine,
                                bool *again, struct error *why) {
    enum outcome outcome;
    int fd = -1, error = 0;

    *again = false;
    switch (tokenfile_open_locked(tempfile->directory, tempfile->base, &fd)) {
    case OPEN_LOCKED:
        outcome = check_old_file(tempfile, fd, mine, why);
        if (outcome == DONE && renameat(tempfile->directory, tempfile->temporary,
                                        tempfile->directory, tempfile->base) != 0)
            outcome = tokenfile_explain_unwritable(tempfile->base, errno, why);
        close(fd);
        return outcome;
    case OPEN_MISSING:
        error = rename_if_absent(tempfile);
        *again = error == EEXIST;
        return error == 0 ? DONE : tokenfile_explain_unwritable(tempfile->base, error, why);
    case OPEN_BUSY:
        return error_set(why, PENDING, EXIT_CANNOT_WRITE,
                         "another vlock is using the token file '%s': try again when it is done",
                         tempfile->base);
    case OPEN_NOT_REGULAR:
        error = EEXIST;
        break;
    case OPEN_FAILED:
        error = errno;
        break;
    }
    return tokenfile_explain_unwritable(tempfile->base, error, why);
}

enum outcome tokenfile_replace(struct tokenfile_tempfile *tempfile, const struct tokenfile *mine,
                               struct error *why) {
    enum outcome outcome;
    bool again;

    do
        outcome = try_replace(tempfile, mine, &again, why);
    while (again);
    return outcome;
}
