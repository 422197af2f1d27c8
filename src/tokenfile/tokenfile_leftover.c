/* tokenfile_leftover.c - removes the tempfiles that killed acquires have left behind.
 *
 * An acquire holds a flock on its tempfile until it ends. It takes the flock before the file has a
 * name or, if that is not possible, before it has content. So a tempfile that is not flocked
 * belongs to a killed acquire:
 *
 * - If it is empty, no request was ever sent to the store. It is removed at once.
 * - If it is for another lock or another store, it is left to an acquire of that lock.
 * - If it is for this lock, it is recorded before our request is sent. It may contain the only copy
 *   of the holder's token. The store's reply says which token holds the lock. No other token that
 *   was recorded earlier can hold it, so those files are removed. (A request may still be in the
 *   buffer of a frozen server and acquire the lock later. That lock then expires.)
 *
 * Only files of the same user are considered, and only if their name contains the token file's
 * whole name, because a truncated name may belong to another file's tempfile. On a non-local file
 * system nothing is removed, because a flock may be visible on only one machine. */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/localfs.h"
#include "base/text.h"
#include "tokenfile/tokenfile_internal.h"

/* The tempfile of a killed acquire. It is open and flocked, so that no other acquire removes it. */
struct leftover {
    int fd;
    bool empty;
    struct tokenfile content;
};

/* Returns the random letters at the end of `name` if it is the name of a tempfile for the token
 * file `base`, else NULL. */
static const char *tempfile_random_suffix(const char *name, const char *base) {
    const char *letters;

    if (name[0] != '.' || !text_begins(name + 1, base) ||
        !text_begins(name + 1 + strlen(base), TEMPFILE_SUFFIX))
        return NULL;
    letters = name + 1 + strlen(base) + strlen(TEMPFILE_SUFFIX);
    return strlen(letters) == TEMPFILE_LETTERS &&
                   strspn(letters, TEMPFILE_ALPHABET) == TEMPFILE_LETTERS
               ? letters
               : NULL;
}

/* Takes the flock and returns true, unless another process has locked the file. (The flock of an
 * NFS client is a record lock on the server that exports the file, see flock(2).) */
static bool try_flock(int fd) {
    struct flock range = {.l_type = F_WRLCK, .l_whence = SEEK_SET};

    return flock(fd, LOCK_EX | LOCK_NB) == 0 && fcntl(fd, F_OFD_GETLK, &range) == 0 &&
           range.l_type == F_UNLCK;
}

static bool is_same_lock(const struct tokenfile *one, const struct tokenfile *other) {
    return !one->bare && strcmp(one->name, other->name) == 0 &&
           strcmp(one->prefix, other->prefix) == 0 && strcmp(one->store, other->store) == 0;
}

/* Opens and flocks the tempfile `name`. Returns true if it belongs to a killed acquire and is
 * either empty or for the same lock as `mine`. The caller then closes out->fd. */
static bool open_leftover(int directory, const char *name, const struct tokenfile *mine,
                          struct leftover *out) {
    int fd = tokenfile_open_regular(directory, name);
    enum tokenfile_load load = LOAD_UNREADABLE;
    const char *fault;
    struct stat file;

    if (fd < 0)
        return false;
    /* Check only after taking the flock that `name` still refers to this file: its owner may just
     * have renamed it to the final token file. */
    if (fstat(fd, &file) == 0 && file.st_uid == geteuid() && try_flock(fd) &&
        file_is_at(directory, name, fd))
        load = tokenfile_load(fd, &out->content, &fault);
    out->fd = fd;
    out->empty = load == LOAD_EMPTY;
    if (out->empty || (load == LOAD_GOOD && is_same_lock(&out->content, mine)))
        return true;
    close(fd);
    return false;
}

static void remove_or_record_leftover(struct tokenfile_tempfile *tempfile, const char *name,
                                      const char *letters, const struct tokenfile *mine) {
    struct leftover leftover;

    if (tempfile->leftover_count == LEFTOVERS_MAX ||
        !open_leftover(tempfile->directory, name, mine, &leftover))
        return;
    if (leftover.empty)
        unlinkat(tempfile->directory, name, 0);
    else
        memcpy(tempfile->leftovers[tempfile->leftover_count++], letters, TEMPFILE_LETTERS);
    close(leftover.fd);
}

void tokenfile_find_leftovers(struct tokenfile_tempfile *tempfile, const struct tokenfile *mine) {
    struct file_list list = {.directory = tempfile->directory};
    bool local = false;
    const char *name;
    uint32_t type;

    while ((name = file_list_next(&list)) != NULL) {
        const char *letters = tempfile_random_suffix(name, tempfile->base);

        if (letters && !local && !localfs_is_local(tempfile->directory, &type))
            return;
        if (!letters)
            continue;
        local = true;
        remove_or_record_leftover(tempfile, name, letters, mine);
    }
}

/* Returns true if the leftover's token does not hold the lock, or equals our own token. The tokens
 * can be equal if the user chose the token, and the leftover is then only a second copy. */
static bool can_remove_leftover(const struct leftover *leftover, const struct tokenfile *mine,
                                const char *holder) {
    const char *token = leftover->content.token;

    return !leftover->empty && (strcmp(token, holder) != 0 || strcmp(token, mine->token) == 0);
}

void tokenfile_remove_leftovers(struct tokenfile_tempfile *tempfile, const char *holder) {
    struct tokenfile mine;
    struct leftover leftover;
    const char *fault;
    char name[280];

    if (tempfile->leftover_count == 0 || tokenfile_load(tempfile->fd, &mine, &fault) != LOAD_GOOD)
        return;
    for (unsigned i = 0; i < tempfile->leftover_count; i++) {
        snprintf(name, sizeof name, ".%s" TEMPFILE_SUFFIX "%.*s", tempfile->base, TEMPFILE_LETTERS,
                 tempfile->leftovers[i]);
        if (!open_leftover(tempfile->directory, name, &mine, &leftover))
            continue;
        if (can_remove_leftover(&leftover, &mine, holder))
            unlinkat(tempfile->directory, name, 0);
        close(leftover.fd);
    }
    tempfile->leftover_count = 0;
}
