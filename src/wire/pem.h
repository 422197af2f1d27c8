/* pem.h - tidies a file with certificates or a key for OpenSSL, or tells why it is no PEM. */
#ifndef VLOCK_WIRE_PEM_H
#define VLOCK_WIRE_PEM_H

#include <stddef.h>

#include "base/textfile.h"

/* The room for pem_normalize() of a file of `length` bytes: the text, and the tidy text. */
#define PEM_NORMALIZE_BYTES(length) (3 * TEXTFILE_BYTES(length))

/* Writes the text (base/textfile.h) of the `length` bytes at `from` into `to`, which has room for
 * PEM_NORMALIZE_BYTES(length), and returns its length. The text has no indentation and no empty
 * lines. Where files were joined without a line feed between them, it has one.
 *
 * Sets *fault to what keeps the file from being PEM and what to do, or to NULL if nothing is known
 * against it. The file may be a private key: the caller overwrites all of `to` afterwards. */
size_t pem_normalize(char *to, const char *from, size_t length, const char **fault);

#endif
