/* file.h - a file with certificates or a key, under a name that OpenSSL can open at any time.
 *
 * A regular file keeps its own name. Anything else (a FIFO, the pipe of a shell's <(...)) can be
 * read only once, and OpenSSL would wait for its writer for ever. So vlock reads it without
 * blocking, into an anonymous file in memory that vanishes when it is closed. Such a copy also
 * replaces a regular file whose PEM must be normalized for OpenSSL (pem.h). */
#ifndef VLOCK_WIRE_TLS_FILE_H
#define VLOCK_WIRE_TLS_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#include "base/file.h"
#include "base/outcome.h"

struct tls_file {
    const char *what;  /* the file's role in messages, such as "key" */
    const char *path;  /* as the user wrote it; NULL: no file */
    const char *fault; /* why the file is not PEM and what to do, or NULL */
    /* The rest is for a file that is copied: */
    int from;      /* the source descriptor; -1 after end of file */
    int copy;      /* the copy in memory, or -1 */
    size_t length; /* how many bytes were read from the source */
    bool fifo;     /* the source is a FIFO, so an empty read may mean "no writer yet" */
    dev_t device;  /* `device` and `inode` identify the source file */
    ino_t inode;
    const struct tls_file *same;   /* another tls_file that reads the same file, or NULL */
    char name[FILE_FD_PATH_BYTES]; /* the copy's path, /proc/self/fd/N */
};

/* Initializes `file` without a path. `what` must outlive `file`. */
void tls_file_init(struct tls_file *file, const char *what);

/* Reads `path` if it is a regular file, else opens it without waiting. If one of the `count` files
 * in `others` is the same file, that one reads it for both. `path` must outlive `file`. Returns
 * FAILED with exit status 78 if it cannot be opened. */
enum outcome tls_file_open(struct tls_file *file, const char *path, const struct tls_file *others,
                           size_t count, struct error *why);

/* Copies the bytes that are available from file->from into memory, without blocking. `revents` is
 * what poll(2) returned for file->from. Returns DONE if the copy is complete, or PENDING if the
 * caller must poll file->from and call again. Returns FAILED with exit status 78 if the file is
 * empty, longer than 4 MiB or cannot be read; with 71 if there is no memory for the copy. */
enum outcome tls_file_read(struct tls_file *file, short revents, struct error *why);

/* Returns the name that OpenSSL can open, after tls_file_read() has returned DONE. */
const char *tls_file_name(const struct tls_file *file);

/* Writes a message such as "cannot use the key 'F': REASON" into `why`, and returns FAILED with
 * exit status 78. */
enum outcome tls_file_error(const struct tls_file *file, const char *reason, struct error *why);

/* Like tls_file_error(), for a file whose content OpenSSL rejects. Reports file->fault instead of
 * `reason` if vlock knows why the file is not PEM. */
enum outcome tls_file_content_error(const struct tls_file *file, const char *reason,
                                    struct error *why);

/* Closes the file and its copy. May be called again. */
void tls_file_close(struct tls_file *file);

#endif
