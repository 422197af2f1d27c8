/* intact.h - distinguishes data of another vlock version from data that a kill or a disk has
 * damaged.
 *
 * A record slot, a queue entry and `.fence` each contain a checksum (text_hash()), followed by the
 * bytes that it covers. If vlock cannot parse one of them, the checksum decides. A wrong checksum
 * means a torn write, which its writer never relied on. A correct checksum means that the writer
 * does rely on the data. vlock then leaves the data unchanged, and refuses requests that depend on
 * it. */
#ifndef VLOCK_STORE_LOCAL_INTACT_H
#define VLOCK_STORE_LOCAL_INTACT_H

#include <stdbool.h>
#include <stddef.h>

/* Returns true if `bytes` starts with the checksum of the next N bytes, for any N that fits in
 * `size`. All lengths are tried, because the length of an unknown format is not known. */
bool intact_checksum_matches(const char *bytes, size_t size);

#endif
