/* words.h - lists of NUL-terminated strings, as in /proc/PID/cmdline and /proc/PID/environ. */
#ifndef VLOCK_BASE_WORDS_H
#define VLOCK_BASE_WORDS_H

/* Reads `fd` to its end, and closes it. Returns the strings as a NULL-terminated array, which one
 * free() releases. Returns NULL with errno on failure, or if `fd` is -1. */
char **words_read_nul_separated(int fd);

/* Returns the value of the variable `name` in the environment `words`, or NULL. Ignores the part of
 * `name` from a '=' on. */
const char *words_getenv(char *const *words, const char *name);

unsigned words_count(char *const *words);

#endif
