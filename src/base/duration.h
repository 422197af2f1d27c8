/* duration.h - reads and writes DUR, a duration as people write it.
 *
 * A DUR is a number with an optional unit, or a compound: 500ms, 1.5s, .5s, 90, 1h30m, 2d, 1w. A
 * unit may be spelt out, as in 5min, 1hr and 2days, and have a space on either side: 1 h 30 min.
 * Without a unit the number means seconds. In a compound every part has a unit, each unit occurs
 * at most once, and larger units come first. The precision is one millisecond: a finer value is
 * an error and is not rounded. */
#ifndef VLOCK_BASE_DURATION_H
#define VLOCK_BASE_DURATION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/limits.h"

enum { DURATION_TEXT_BYTES = 48 };

/* The longest duration. It equals the longest TTL, so that every TTL can be written as a DUR. */
#define DURATION_MAX_MS TTL_MAX_MS

/* Parses all of `text` into *ms, from 0 to DURATION_MAX_MS. Returns false and leaves *ms
 * unchanged if `text` is not a DUR: it is empty, has a sign, a leading or trailing space, an
 * exponent, nan, hex or trailing characters, is over 2^53 ms, or is finer than 1 ms. Zero is a
 * DUR, as in "-w 0": a caller that needs at least 1 ms must check for it. */
bool duration_parse(const char *text, int64_t *ms);

/* Returns the advice for an error message about `text`, which duration_parse() has rejected, or
 * which is 0 where 0 is not allowed. If the syntax is right, the advice names the valid range.
 * Otherwise returns `form`, the caller's description of the syntax. */
#define DURATION_FORM "use a number with ms, s, m, h or d, as in 1.5s or 1h30m"
const char *duration_error_advice(const char *text, bool may_be_zero, const char *form);

/* Returns true if two words look like one DUR that the shell has split, as "5" and "min" do. */
bool duration_is_split(const char *number, const char *word);

/* Writes `ms` as a DUR that duration_parse() reads back to the same value: 500ms, 1.5s, 60s, 1h30m.
 * Whole seconds below 2m are not split: 90s, not 1m30s. A negative value is written as 0s. Used in
 * messages, VLOCK_TTL and token files. */
void duration_format(char text[DURATION_TEXT_BYTES], int64_t ms);

/* Writes `ms` for people, rounded down to its two largest units: 800ms, 4.2s, 25s, 3m12s, 2h5m,
 * 3d4h. A negative value is written as 0s. */
void duration_format_rounded(char text[DURATION_TEXT_BYTES], int64_t ms);

#endif
