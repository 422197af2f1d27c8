/* nearest.h - finds the word that the user probably meant to type.
 *
 *     struct nearest nearest = {.typed = "aquire", .length = 6};
 *     for each candidate: nearest_try_candidate(&nearest, candidate);
 *     nearest.best: "acquire", or NULL
 *
 * A candidate is close if its Damerau-Levenshtein distance (letters missing, added or changed,
 * or two adjacent letters swapped) is at most 2, and less than half the length of the typed
 * word: a short word is close to every other short word. */
#ifndef VLOCK_BASE_NEAREST_H
#define VLOCK_BASE_NEAREST_H

#include <stddef.h>

struct nearest {
    const char *typed;
    size_t length;     /* length of the word at `typed`, which need not end with a NUL */
    const char *best;  /* the closest candidate (the first in a tie), or NULL */
    unsigned distance; /* the edit distance between `typed` and `best` */
};

/* Stores `candidate` in nearest->best if it is close to the typed word, and closer than every
 * earlier candidate. */
void nearest_try_candidate(struct nearest *nearest, const char *candidate);

#endif
