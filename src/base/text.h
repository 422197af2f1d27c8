/* text.h - helpers for untrusted strings: makes them safe to show, encodes and compares them. */
#ifndef VLOCK_BASE_TEXT_H
#define VLOCK_BASE_TEXT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Returns the length in bytes of the single UTF-8 character at `s`, or 0 if it is not valid.
 * Overlong forms, surrogates and code points over U+10FFFF are not UTF-8 (RFC 3629, section 4).
 * Never reads past a NUL. */
size_t text_utf8_char_length(const unsigned char *s);

/* Returns true if all of `s` is UTF-8. */
bool text_is_utf8(const char *s);

/* Returns the code point of the UTF-8 sequence at `s`. `length` comes from text_utf8_char_length().
 */
uint32_t text_code_point(const unsigned char *s, size_t length);

/* Copies `from` into `to` in a form that is safe to show. It writes each byte of these as \xHH:
 *
 *   - control characters, including C1;
 *   - direction marks, which can make the text beside them look different;
 *   - characters that are invisible by nature (Unicode calls them ignorable);
 *   - separators of lines and paragraphs;
 *   - bytes that are not UTF-8;
 *   - the first character of a workflow command (workflow.h), as if `from` began a line;
 *   - unless the reader's terminal is `utf8`, all bytes beyond ASCII: some may be controls there.
 *
 * A backslash stays as it is, so that escaping a text twice changes nothing. The result is for
 * people and cannot be decoded.
 *
 * Writes at most `size` bytes including the NUL. A text that is too long is cut at the end of a
 * character or an escape. Returns the length of the text in `to`. */
size_t text_escape(char *to, size_t size, const char *from, bool utf8);

/* Calls text_escape() with the encoding of the user's terminal. Whether the terminal is UTF-8
 * depends on the first of LC_ALL, LC_CTYPE and LANG that is set and not empty. */
size_t text_printable(char *to, size_t size, const char *from);

/* Returns the marker for truncated text: "…" if the terminal uses UTF-8, else "...". Sets *columns
 * to its width. */
const char *text_ellipsis(unsigned *columns);

/* Returns how many bytes of `text`, which is safe to show, fit into `columns` columns of a
 * terminal, in whole characters. Sets *used to the number of columns that these bytes occupy. */
size_t text_fit_columns(const char *text, unsigned columns, unsigned *used);

/* Returns true if `s` holds a control character (0x01 to 0x1f, 0x7f). */
bool text_has_control(const char *s);

/* Returns true if `s` consists of ASCII letters, digits and the bytes in `others`. */
bool text_is_plain(const char *s, const char *others);

/* Overwrites every occurrence of `secret` in `text` with '*'. Leaves a secret under 6 bytes
 * alone, as it may occur in any text. A prefix of 16 bytes or more also counts, because a server
 * may truncate the command that it quotes in an error. */
void text_redact(char *text, const char *secret);

/* Percent-encodes `from` into `to`: every byte except letters, digits and those in `keep` becomes
 * %XX. Returns false, with `to` empty, if the result does not fit into `size` bytes. */
bool text_percent_encode(char *to, size_t size, const char *from, const char *keep);

/* Decodes `length` percent-encoded bytes at `from` into `to`. Returns false, with `to` empty, on a
 * malformed escape, on %00, or if the result does not fit into `size` bytes. */
bool text_percent_decode(char *to, size_t size, const char *from, size_t length);

/* Copies `length` bytes at `from` and a NUL into `to`. Returns false, with `to` empty, if they do
 * not fit into `size` bytes. */
bool text_copy(char *to, size_t size, const char *from, size_t length);

/* Parses an unsigned decimal number of at most `max`, without a sign, spaces or trailing
 * characters. Returns false and leaves *value unchanged on anything else, NULL included. */
bool text_parse_number(const char *digits, unsigned long long max, unsigned long long *value);

enum { TEXT_DECIMAL_BYTES = 21 }; /* 2^64 has 20 digits */

/* Writes `number` as decimal digits and a NUL, and returns their count. For places where snprintf()
 * costs too much or must not be called. */
size_t text_format_decimal(char to[TEXT_DECIMAL_BYTES], uint64_t number);

/* Returns the hash of `length` bytes: FNV-1a, 64 bits. Do not change it: the files of the local
 * store depend on its values. */
uint64_t text_hash(const char *bytes, size_t length);

/* Returns true if `s` begins with `prefix`; false if `s` is NULL. */
bool text_begins(const char *s, const char *prefix);

/* Returns true if `name` is one of the space-separated words in `list`. */
bool text_is_in_list(const char *name, const char *list);

/* Returns what follows the last slash of `path`, or all of it. */
const char *text_basename(const char *path);

/* Returns true if `s` contains a character that a terminal would treat as a control or not
 * display. */
bool text_has_invisible(const char *s);

/* Returns true if `s` looks like a URL, or like the part of a URL with a login: it may hold a
 * password. */
bool text_is_url(const char *s);

/* Returns what a message may quote of a refused value, which may be a URL in the wrong place, or
 * two settings on one line. That is `value` itself or, until the next call, a copy that ends with
 * "..." where a password could begin. */
const char *text_cut_password(const char *value);

/* Masks most hex digits of each lock token (lock/token.h) in `text` with '*', so that a reader
 * cannot use the token. */
void text_hide_tokens(char *text);

#endif
