/* pem.h - normalizes a certificate or key file for OpenSSL, or explains why it is not PEM. */
#ifndef VLOCK_WIRE_TLS_PEM_H
#define VLOCK_WIRE_TLS_PEM_H

#include <stddef.h>

#include "base/textfile.h"

/* The buffer size that pem_normalize() needs for `length` bytes: its output plus scratch space. */
#define PEM_NORMALIZE_BYTES(length) (3 * TEXTFILE_BYTES(length))

/* Decodes (base/textfile.h) the `length` bytes at `from` into `to`, which has room for
 * PEM_NORMALIZE_BYTES(length), and returns the length of the result. Removes indentation and empty
 * lines, and inserts the missing newline between concatenated files.
 *
 * Sets *fault to a message that says why the file is not PEM and what to do, or to NULL if no
 * problem was found. The file may be a private key, so the caller must wipe all of `to`
 * afterwards. */
size_t pem_normalize(char *to, const char *from, size_t length, const char **fault);

#endif
