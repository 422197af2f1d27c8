/* nearest.c - finds the candidate with the smallest edit distance to a mistyped word. */
#include "base/nearest.h"

#include <stdbool.h>
#include <string.h>
#include <sys/param.h>

enum { MAX_WORD_BYTES = 31, MAX_DISTANCE = 2 };

/* Returns the optimal string alignment distance, an edit distance in which no letter is edited
 * twice. row[i][j] is the distance between the first i bytes of `a` and the first j bytes of
 * `b`. */
static unsigned edit_distance(const char *a, size_t a_length, const char *b, size_t b_length) {
    unsigned row[MAX_WORD_BYTES + 1][MAX_WORD_BYTES + 1];

    for (size_t i = 0; i <= a_length; i++)
        for (size_t j = 0; j <= b_length; j++) {
            if (i == 0 || j == 0) {
                row[i][j] = (unsigned)(i + j);
                continue;
            }
            row[i][j] = MIN(MIN(row[i - 1][j], row[i][j - 1]) + 1,
                            row[i - 1][j - 1] + (a[i - 1] != b[j - 1]));
            if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
                row[i][j] = MIN(row[i][j], row[i - 2][j - 2] + 1);
        }
    return row[a_length][b_length];
}

/* Returns true if `longer` is `word` with a prefix that negates it. */
static bool is_negation_of(const char *longer, size_t longer_length, const char *word,
                           size_t length) {
    static const char *const prefixes[] = {"no", "no-", "non", "un", "in"};

    for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes; i++) {
        size_t before = strlen(prefixes[i]);

        if (longer_length == before + length && memcmp(longer, prefixes[i], before) == 0 &&
            memcmp(longer + before, word, length) == 0)
            return true;
    }
    return false;
}

/* Returns true for a pair such as min-runtime and max-runtime. */
static bool is_min_max_pair(const char *typed, const char *candidate) {
    return (strncmp(typed, "min-", 4) == 0 && strncmp(candidate, "max-", 4) == 0) ||
           (strncmp(typed, "max-", 4) == 0 && strncmp(candidate, "min-", 4) == 0);
}

void nearest_try_candidate(struct nearest *nearest, const char *candidate) {
    size_t length = strlen(candidate);
    unsigned found;

    if (nearest->length > MAX_WORD_BYTES || length > MAX_WORD_BYTES ||
        is_min_max_pair(nearest->typed, candidate) ||
        is_negation_of(nearest->typed, nearest->length, candidate, length) ||
        is_negation_of(candidate, length, nearest->typed, nearest->length))
        return;
    found = edit_distance(nearest->typed, nearest->length, candidate, length);
    if (found > MAX_DISTANCE || 2 * (size_t)found >= nearest->length ||
        (nearest->best && found >= nearest->distance))
        return;
    nearest->best = candidate;
    nearest->distance = found;
}
