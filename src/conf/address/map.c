/* map.c - parses, applies and merges --map-address pairs. */
#include "conf/address/map.h"

#include <stdlib.h>
#include <strings.h>

#include "conf/address/parts.h"

#define SEPARATORS ADDRESS_WHITESPACE ","

/* Returns the next FROM=TO pair of a --map-address value, and advances *map past the pair. Returns
 * an empty span at the end of the value. */
static struct span next_pair(const char **map) {
    const char *at = *map + strspn(*map, SEPARATORS);

    *map = at + strcspn(at, SEPARATORS);
    return (struct span){.at = at, .length = (size_t)(*map - at)};
}

static bool read_pair(struct span pair, struct endpoint *from, struct endpoint *to) {
    const char *equals = span_find(pair, '=');

    return equals && address_read_endpoint(span_before(pair, equals), from) &&
           address_read_endpoint(span_from(pair, equals + 1), to);
}

const char *map_find_bad_pair(const char *map, int *length) {
    struct span pair = next_pair(&map);
    struct endpoint from, to;

    while (read_pair(pair, &from, &to)) {
        pair = next_pair(&map);
        if (!pair.length)
            return NULL;
    }
    *length = (int)pair.length;
    return pair.at;
}

bool map_address(const char *map, struct endpoint *server) {
    struct endpoint from, to, best = {.host = ""};
    bool by_port = false;

    while (map && read_pair(next_pair(&map), &from, &to)) {
        if (strcasecmp(from.host, server->host) != 0 ||
            (*from.port ? strcmp(from.port, server->port) != 0 : by_port))
            continue;
        by_port = *from.port;
        best = to;
    }
    if (!*best.host)
        return false;
    memcpy(server->host, best.host, sizeof best.host);
    if (*best.port)
        memcpy(server->port, best.port, sizeof best.port);
    return true;
}

static bool map_has_entry_for_server(const char *map, const struct endpoint *server) {
    struct endpoint from, to;

    while (read_pair(next_pair(&map), &from, &to))
        if (strcasecmp(from.host, server->host) == 0 && strcmp(from.port, server->port) == 0)
            return true;
    return false;
}

char *map_merge(const char *weaker, const char *stronger) {
    char *sum = malloc(strlen(weaker) + strlen(stronger) + 2), *at = sum;
    struct endpoint from, to;
    struct span pair;

    if (!sum)
        return NULL;
    while (read_pair(pair = next_pair(&weaker), &from, &to))
        if (!map_has_entry_for_server(stronger, &from))
            at = stpcpy(mempcpy(at, pair.at, pair.length), " ");
    stpcpy(at, stronger);
    return sum;
}
