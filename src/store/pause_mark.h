/* pause_mark.h - encodes two extra facts in the token of a pause (lock/pause.h): whether --match
 * created the pause, and how much of it overlaps a --hold-for.
 *
 * The RANDOM part of a marked token consists of 8 random digits, "9a05ed000", one digit that is 1
 * for --match, and 14 hex digits. These are 0 without a --hold-for, and otherwise 1 plus the
 * milliseconds by which the pause outlasts the --hold-for. This is a stored format, which
 * pauses.lua also reads.
 */
#ifndef VLOCK_STORE_PAUSE_MARK_H
#define VLOCK_STORE_PAUSE_MARK_H

#include <stdbool.h>
#include <stdint.h>

/* Encodes two options in the token of a pause that will last for `ttl_ms`. `is_matched`: the pause
 * is created with --match. `hold_ms`: for how much of that time --hold-for would keep the lock
 * anyway. */
void pause_encode_options_in_token(char *token, bool is_matched, int64_t ttl_ms, int64_t hold_ms);

/* Returns true if the pause with this token was created with --match. */
bool pause_is_from_match_option(const char *token);

/* Returns the remaining --hold-for time of a pause that has `ttl_ms` left; 0 if none remains. */
int64_t pause_hold_for_left_ms(const char *token, int64_t ttl_ms);

#endif
