/* words.h - a list of strings that each end with a NUL, as /proc has arguments and variables. */
#ifndef VLOCK_BASE_WORDS_H
#define VLOCK_BASE_WORDS_H

/* Reads `fd` to its end, and closes it. Returns the words, then NULL, in one block for free().
 * Returns NULL with errno if that fails, or if `fd` is -1. */
char **words_read(int fd);

/* Returns the value of a variable in the environment `words`, or NULL. `name` ends at a '='. */
const char *words_value(char *const *words, const char *name);

unsigned words_count(char *const *words);

#endif
