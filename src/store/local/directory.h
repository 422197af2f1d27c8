/* directory.h - the directory that the locks of this machine live in.
 *
 * `local:` is one directory per user, and a cron job, a login shell and a service must find the
 * same one. So no variable (TMPDIR, XDG_RUNTIME_DIR, HOME) has a say, only the effective user id.
 * The directory is ours alone: mode 0700, never a symbolic link, its owner checked.
 *
 * `local:/dir` is whatever directory the user names, for users that share locks. Its permissions
 * say which users these are. If its group or others can write to it, it must be sticky: else one
 * user could put another file in a lock's place while a process waits for that lock. A directory
 * that we own is made sticky, another user's is refused; no other bit is changed. A symbolic link
 * is followed: the user named it.
 *
 * A file system that other machines may share is refused: flock(2) there is kept by this kernel
 * alone, or by a server in its own time, and two processes would hold one lock. The known local
 * types are listed rather than the known remote ones: a type that is missing in the list must fail
 * to lock, not lock nobody out. */
#ifndef VLOCK_STORE_LOCAL_DIRECTORY_H
#define VLOCK_STORE_LOCAL_DIRECTORY_H

#include <stdbool.h>
#include <sys/types.h>

#include "base/outcome.h"

struct directory {
    int fd;    /* -1: none. Held with a shared flock, so that tidy-up daemons leave it alone */
    bool own;  /* this user's own directory: no other user's files belong there */
    bool used; /* since it was opened, a lock was looked for in it */
    dev_t device;
    ino_t inode;
    char *path;  /* as messages show it. Do not keep the pointer: lockfile_enter() may replace it */
    char *place; /* the kernel's path for it, from directory_note_place(); or NULL */
};

/* Opens the directory at `path`, absolute; empty: this user's own. If it is missing it is made (its
 * last component only, mode 0700). *out is set on DONE only.
 * FAILED/77 another user's, a symbolic link or no directory, closed to us, or another user's and
 * open to others without being sticky; FAILED/73 cannot be made; FAILED/78 (named) or FAILED/71
 * (own) not on a file system of this machine; FAILED/71 no descriptor left and the like. */
enum outcome directory_open(const char *path, struct directory *out, struct error *why);

/* Opens this user's own directory in the first of `parents` (at least one, then NULL) that exists
 * and that the user may search. Returns the same as directory_open(), which has the list of
 * parents. */
enum outcome directory_open_own(const char *const parents[], struct directory *out,
                                struct error *why);

/* Returns true if the path does not lead to the open directory any more: that directory, or one
 * above it, was removed, renamed or mounted over. The locks of all others are in what the path
 * leads to now, or will lead to. If the path cannot be followed just now, returns true only if the
 * directory was removed, or has moved since directory_note_place(). */
bool directory_is_gone(const struct directory *dir);

/* Notes the kernel's path of the directory, once. It reads /proc, so a short run does without. */
void directory_note_place(struct directory *dir);

/* Returns true if `file`, which was opened as `name` in `dir`, was renamed or removed since. Needs
 * no right to search the directory. Returns false if that is not known. */
bool directory_file_has_moved(const struct directory *dir, const char *name, int file);

/* Returns true if room for files is scarce: more than half of the file system's bytes or inodes are
 * in use, and what is left is enough for a few hundred locks at most. */
bool directory_room_is_scarce(const struct directory *dir);

/* The same, but more than seven eighths are in use. */
bool directory_is_nearly_full(const struct directory *dir);

/* Returns how many files of locks fit into an eighth of the file system, but at most `most`. */
unsigned directory_files_to_spare(const struct directory *dir, unsigned most);

/* Gives a new file in `dir` the directory's group (and owner, when root makes it), and the read and
 * write bits of its mode whatever the umask. A user that may write may read, as a change is
 * both. */
void directory_adopt(const struct directory *dir, int file);

/* Closes the directory, and frees its paths. */
void directory_close(struct directory *dir);

#endif
