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
#include "conf/settings.h"

/* Returns the first invalid pair in `map` and sets *length to its length. Returns NULL if the map
 * is valid. */
const char *map_find_bad_pair(const char *map, int *length);

/* Replaces *server and returns true if `map`, which may be NULL, has a pair for it. */
bool map_address(const char *map, struct endpoint *server);

/* Merges the maps from the configuration files that apply to `scope`, the environment variable and
 * the command line. For each FROM, only the highest-precedence source counts. The caller frees
 * *map, which is NULL if there are no pairs. Unless `sources` is NULL, writes the names of the
 * sources there. Fails as settings_validate_value() does. */
enum outcome map_merge_sources(const struct options *options, const struct url_scope *scope,
                               char **map, char sources[SETTING_SOURCE_BYTES], struct error *why);

#endif
