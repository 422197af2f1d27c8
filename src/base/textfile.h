/* textfile.h - normalizes the encoding and the line endings of a text file from any system.
 *
 * Every file that people write for vlock passes through here: the configuration, a token file, a
 * password file, PEM. So their parsers know one encoding and one line end. */
#ifndef VLOCK_BASE_TEXTFILE_H
#define VLOCK_BASE_TEXTFILE_H

#include <stddef.h>

#define TEXTFILE_BOM "\xef\xbb\xbf" /* the byte order mark, in UTF-8 */

/* The buffer size needed to decode a file of `length` bytes, including the NUL. */
#define TEXTFILE_BYTES(length) ((length) + (length) / 2 + 2)

/* Writes the text of the `length` bytes at `from`, and a NUL, into `to`, which has room for
 * TEXTFILE_BYTES(length). Returns the length of the text.
 *
 *   - UTF-16 becomes UTF-8, in both byte orders, with or without a byte order mark.
 *   - A byte order mark is dropped at the beginning of each line: files may be concatenated.
 *   - CR LF and CR become LF.
 *
 * All other bytes stay, also those that are not UTF-8: a password may be any bytes. A NUL stays
 * too, and broken UTF-16 becomes one. So if strlen() of the result is less than the returned
 * length, the file is not text. */
size_t textfile_decode(char *to, const char *from, size_t length);

/* Like textfile_decode(), but keeps the byte order marks and the line ends. */
size_t textfile_to_utf8(char *to, const char *from, size_t length);

/* Returns the line at *at in a decoded text, with its LF replaced by a NUL, and advances *at to the
 * next line. Returns NULL at the end. */
char *textfile_next_line(char **at);

/* Trims spaces and tabs from both ends of `line`, in place. Returns the start of the trimmed
 * text. */
char *textfile_trim(char *line);

#endif
