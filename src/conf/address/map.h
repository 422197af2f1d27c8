/* map.h - --map-address: replaces an address that a Sentinel or cluster node announces with another
 * one.
 *
 * A map is a string of FROM=TO pairs, separated by whitespace or commas. Each side is HOST or
 * HOST:PORT, as in a URL. A FROM with a port takes precedence over one without; otherwise the last
 * matching pair wins. A TO without a port keeps the announced port. A TO is not mapped again. */
#ifndef VLOCK_CONF_ADDRESS_MAP_H
#define VLOCK_CONF_ADDRESS_MAP_H

#include <stdbool.h>

#include "conf/address/address.h"

/* Returns the first invalid pair in `map` and sets *length to its length. Returns NULL if the map
 * is valid. */
const char *map_find_bad_pair(const char *map, int *length);

/* Replaces *server and returns true if `map`, which may be NULL, has a pair for it. */
bool map_address(const char *map, struct endpoint *server);

/* Returns a new map: the pairs of `weaker` whose FROM is not in `stronger`, followed by `stronger`.
 * The caller frees it. */
char *map_merge(const char *weaker, const char *stronger);

#endif
