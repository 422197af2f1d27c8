/* stray.h - detects unintended characters in a value: a carriage return, quotes or a comment left
 * over from an env file, or an invisible character copied from a web page.
 *
 * A password or a foreign client's token may legitimately contain such bytes, so vlock uses the
 * value unchanged. If the value then fails, the error message says what to check. (A control
 * character in the user's own token is rejected earlier, in context_token.c.) A prefix with such
 * bytes would work but name a different lock, so settings_check_strays() rejects it.
 *
 * Each function returns NULL, or the problem and its remedy as a phrase that follows the value's
 * name in a message: "ends with a space: remove the space". */
#ifndef VLOCK_CONF_STRAY_H
#define VLOCK_CONF_STRAY_H

#define STRAY_COMMENT "has what looks like a comment: remove the comment"

/* Returns a description of the first unintended character in `value`, or NULL. Detects quotes or
 * whitespace at either end, a trailing comment, and invisible characters. */
const char *stray_describe_any(const char *value);

/* Returns a description of the first problem in `value` that an editor does not show, or NULL:
 * invisible non-ASCII characters, decomposed letters, and invalid UTF-8. */
const char *stray_describe_invisible(const char *value);

/* Like stray_describe_any(), for a value that should be a token. Also recognises a token file's
 * content, and the output of `acquire --format`. */
const char *stray_describe_token(const char *value);

/* For a value that should be the path of a token file: returns a description if it has a token of
 * vlock in it instead, or NULL. A message must not quote such a value. */
const char *stray_describe_token_as_path(const char *path);

/* Returns a description if `text` is the output of `acquire --format`, or NULL. */
const char *stray_describe_formatted_token(const char *text);

#endif
