/* map.c - parses and applies --map-address pairs, and merges the maps of all sources. */
#include "conf/address/map.h"

#include <stdio.h>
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

/* ---- several sources ---- */

/* Returns the --map-address setting that applies to this store and has the highest precedence below
 * `level`. Its value is NULL if there is no such setting. */
static struct setting find_next_lower_precedence_map(const struct options *options,
                                                     const struct url_scope *scope,
                                                     unsigned level) {
    const char *variable = getenv(option_rows[OPT_MAP_ADDRESS].variable);
    const struct setting *file = scope->files ? &scope->files[OPT_MAP_ADDRESS] : NULL;

    if (level > LEVEL_OPTION && options->value[OPT_MAP_ADDRESS])
        return (struct setting){.value = options->value[OPT_MAP_ADDRESS], .level = LEVEL_OPTION};
    while (file && file->level >= level)
        file = file->weaker;
    if (file && scope->files[OPT_URL].value && file->level < scope->file_level)
        file = NULL;
    if (variable && level > LEVEL_ENVIRONMENT && (!file || file->level < LEVEL_ENVIRONMENT))
        return (struct setting){.value = variable, .level = LEVEL_ENVIRONMENT};
    return file ? *file : (struct setting){.value = NULL};
}

static bool map_has_entry_for_server(const char *map, const struct endpoint *server) {
    struct endpoint from, to;

    while (read_pair(next_pair(&map), &from, &to))
        if (strcasecmp(from.host, server->host) == 0 && strcmp(from.port, server->port) == 0)
            return true;
    return false;
}

/* Returns a new map: the pairs of `weaker` whose FROM is not in `stronger`, followed by `stronger`.
 * The caller frees it. */
static char *merge_maps(const char *weaker, const char *stronger) {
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

static void append_source_name(const struct setting *setting, char sources[SETTING_SOURCE_BYTES]) {
    char source[SETTING_SOURCE_BYTES];
    size_t used = strlen(sources);

    settings_format_source(OPT_MAP_ADDRESS, setting, source);
    if (snprintf(sources + used, SETTING_SOURCE_BYTES - used, "%s%s", used ? ", " : "", source) < 0)
        sources[used] = '\0';
}

enum outcome map_merge_sources(const struct options *options, const struct url_scope *scope,
                               char **map, char sources[SETTING_SOURCE_BYTES], struct error *why) {
    struct setting next = {.level = LEVEL_OPTION + 1};
    char *sum = NULL;

    if (sources)
        *sources = '\0';
    while ((next = find_next_lower_precedence_map(options, scope, next.level)).value) {
        char *stronger = sum;

        if (settings_validate_value(OPT_MAP_ADDRESS, &next, why) != DONE) {
            free(sum);
            return FAILED;
        }
        sum = stronger ? merge_maps(next.value, stronger) : strdup(next.value);
        free(stronger);
        if (!sum)
            return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
        if (sources)
            append_source_name(&next, sources);
    }
    *map = sum;
    return DONE;
}
