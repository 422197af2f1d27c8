/* file.c - copies a pipe, or a PEM file that needs normalizing, into an anonymous file. */
#include "wire/tls/file.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/output.h"
#include "base/text.h"
#include "wire/tls/pem.h"

enum { MAX_FILE_BYTES = 4 << 20, CHUNK_BYTES = 4096 };

void tls_file_init(struct tls_file *file, const char *what) {
    *file = (struct tls_file){.what = what, .from = -1, .copy = -1};
}

enum outcome tls_file_error(const struct tls_file *file, const char *reason, struct error *why) {
    return error_set(why, FAILED, EXIT_CONFIG, "cannot use the %s '%s': %s", file->what,
                     text_cut_password(file->path), reason);
}

enum outcome tls_file_content_error(const struct tls_file *file, const char *reason,
                                    struct error *why) {
    const char *fault = (file->same ? file->same : file)->fault;

    return tls_file_error(file, fault ? fault : reason, why);
}

/* Replaces the in-memory copy with `text`. Changes nothing if memfd_create() or /proc is not
 * available: OpenSSL may still accept the original file. */
static void replace_memfd_copy(struct tls_file *file, const char *text, size_t length) {
    char name[FILE_FD_PATH_BYTES];
    int fd = file_create_memfd("tls");

    if (fd < 0)
        return;
    file_fd_path(name, fd);
    if (!output_write_all(fd, text, length) || access(name, F_OK) != 0) {
        close(fd);
        return;
    }
    if (file->copy >= 0)
        close(file->copy);
    file->copy = fd;
    memcpy(file->name, name, sizeof name);
}

/* Reads the `length` bytes of the file from `fd`, and sets file->fault. Converts the text to UTF-8
 * with LF line endings, without indentation or empty lines. If that changes valid PEM, stores the
 * result as the in-memory copy for OpenSSL. */
static void normalize_pem_whitespace_and_encoding(struct tls_file *file, int fd, size_t length) {
    size_t size = length + PEM_NORMALIZE_BYTES(length), text_length;
    char *bytes = malloc(size), *text;

    if (!bytes)
        return;
    text = bytes + length;
    if (pread(fd, bytes, length, 0) == (ssize_t)length) {
        text_length = pem_normalize(text, bytes, length, &file->fault);
        if (!file->fault && (text_length != length || memcmp(text, bytes, length) != 0))
            replace_memfd_copy(file, text, text_length);
    }
    explicit_bzero(bytes, size);
    free(bytes);
}

/* Makes an in-memory copy of a regular PEM file if its encoding or whitespace needs correcting.
 * Ignores errors, because OpenSSL reports them when it opens the file. */
static void normalize_regular_pem_file(struct tls_file *file) {
    int fd = open(file->path, O_RDONLY | O_NONBLOCK | O_CLOEXEC | O_NOCTTY);
    struct stat found;

    if (fd < 0)
        return;
    if (fstat(fd, &found) == 0 && found.st_size <= MAX_FILE_BYTES)
        normalize_pem_whitespace_and_encoding(file, fd, (size_t)found.st_size);
    close(fd);
}

static const struct tls_file *find_same_file(const struct tls_file *file,
                                             const struct tls_file *others, size_t count) {
    for (size_t i = 0; i < count; i++)
        if (others[i].path && (others[i].from >= 0 || others[i].length > 0) &&
            others[i].device == file->device && others[i].inode == file->inode)
            return &others[i];
    return NULL;
}

enum outcome tls_file_open(struct tls_file *file, const char *path, const struct tls_file *others,
                           size_t count, struct error *why) {
    struct stat found;

    file->path = path;
    if (stat(path, &found) != 0 || S_ISREG(found.st_mode)) {
        normalize_regular_pem_file(file);
        return DONE;
    }
    file->fifo = S_ISFIFO(found.st_mode);
    file->device = found.st_dev;
    file->inode = found.st_ino;
    file->same = find_same_file(file, others, count);
    if (file->same)
        return DONE;
    file->from = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC | O_NOCTTY);
    return file->from >= 0 ? DONE : tls_file_error(file, strerror(errno), why);
}

/* Appends the bytes to the in-memory copy of the file, which it creates if necessary. Returns false
 * with errno if that failed. */
static bool append_to_memfd_copy(struct tls_file *file, const char *bytes, size_t size) {
    if (file->copy < 0)
        file->copy = file_create_memfd("tls");
    if (file->copy < 0 || !output_write_all(file->copy, bytes, size))
        return false;
    file->length += size;
    return true;
}

/* Call it at end of file: closes the source, and cleans up the PEM text in the in-memory copy. */
static enum outcome finish_memfd_copy(struct tls_file *file, struct error *why) {
    if (file->length == 0)
        return tls_file_error(file, "it is empty", why);
    close(file->from);
    file->from = -1;
    file_fd_path(file->name, file->copy);
    normalize_pem_whitespace_and_encoding(file, file->copy, file->length);
    return DONE;
}

enum outcome tls_file_read(struct tls_file *file, short revents, struct error *why) {
    while (file->from >= 0) {
        char bytes[CHUNK_BYTES];
        ssize_t got = read(file->from, bytes, sizeof bytes);
        bool kept = got <= 0 || append_to_memfd_copy(file, bytes, (size_t)got);

        explicit_bzero(bytes, sizeof bytes);
        if (!kept)
            return error_set(why, FAILED, EXIT_SYSTEM, "cannot keep the %s in memory: %s",
                             file->what, strerror(errno));
        if (file->length > MAX_FILE_BYTES)
            return tls_file_error(file, "it is longer than 4 MiB", why);
        if (got < 0 && (errno == EAGAIN || errno == EWOULDBLOCK))
            return PENDING;
        if (got < 0 && errno != EINTR)
            return tls_file_error(file, strerror(errno), why);
        if (got == 0 && file->fifo && file->length == 0 && !(revents & POLLHUP))
            return PENDING; /* no writer has opened it yet */
        if (got == 0)
            return finish_memfd_copy(file, why);
    }
    return DONE;
}

const char *tls_file_name(const struct tls_file *file) {
    const struct tls_file *read = file->same ? file->same : file;

    return read->copy >= 0 ? read->name : read->path;
}

void tls_file_close(struct tls_file *file) {
    if (file->from >= 0)
        close(file->from);
    if (file->copy >= 0)
        close(file->copy);
    tls_file_init(file, file->what);
}
