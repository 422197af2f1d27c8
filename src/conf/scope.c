/* scope.c - which settings apply to the store in use, so that a login reaches only its server. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "conf/address/map.h"
#include "conf/files/config.h"
#include "conf/settings.h"

static const struct config *outer_config(const struct options *options) {
    return options->config ? options->config->outer : NULL;
}

/* Returns true if the setting applies to only one store: credentials, where they are sent, or how
 * the server is verified. */
static bool is_store_specific(enum option option) {
    return option == OPT_USER || option == OPT_PASSWORD || option == OPT_PASSWORD_FILE ||
           option == OPT_SENTINEL_USER || option == OPT_SENTINEL_PASSWORD ||
           option == OPT_SENTINEL_PASSWORD_FILE || option == OPT_SNI || option == OPT_INSECURE;
}

bool settings_is_part_of_login(enum option option) {
    return is_store_specific(option) || option == OPT_CACERT || option == OPT_CERT ||
           option == OPT_KEY || option == OPT_MAP_ADDRESS;
}

static bool names_server(const struct setting *files, const struct address *address) {
    return files && files[OPT_URL].value && address_is_same_server(address, files[OPT_URL].value);
}

/* Returns true if `setting` is from a file that the enclosing run has not read. */
static bool is_unknown_to_outer_run(const struct config *outer, struct setting setting) {
    for (unsigned i = 0; setting.file && i < CONFIG_FILES; i++)
        if (outer->files[i] && strcmp(outer->files[i], setting.file) == 0)
            return false;
    return setting.file != NULL;
}

/* Returns true if our own files have a login for the server at `address` that the enclosing run
 * does not know, as with another --config or another user. */
static bool has_own_login(const struct options *options, const struct config *outer,
                          const struct address *address) {
    static const enum option secrets[] = {OPT_PASSWORD,
                                          OPT_PASSWORD_FILE,
                                          OPT_SENTINEL_PASSWORD,
                                          OPT_SENTINEL_PASSWORD_FILE,
                                          OPT_CERT,
                                          OPT_KEY};
    struct address own;
    bool is_own;

    if (!names_server(options->files, address) ||
        address_parse(options->files[OPT_URL].value, &own, NULL) != DONE)
        return false;
    is_own = (address_has_password(&own) || address_query_value(&own, OPT_CERT)) &&
             is_unknown_to_outer_run(outer, options->files[OPT_URL]);
    address_free_secrets(&own);
    for (size_t i = 0; i < sizeof secrets / sizeof *secrets; i++)
        is_own = is_own || is_unknown_to_outer_run(outer, options->files[secrets[i]]);
    return is_own;
}

struct setting settings_find_url(const struct options *options) {
    const struct config *outer = outer_config(options);
    struct setting url = settings_find(options, OPT_URL), of_files;
    const char *variable = getenv(option_rows[OPT_URL].variable);
    /* A job may pass the variable on with -u. */
    bool is_variable = url.level == LEVEL_ENVIRONMENT ||
                       (url.level == LEVEL_OPTION && variable && strcmp(url.value, variable) == 0);
    struct address address;

    if (!is_variable || !outer || !outer->has_exported_url ||
        address_parse(url.value, &address, NULL) != DONE)
        return url;
    of_files = has_own_login(options, outer, &address) || !outer->values[OPT_URL].value
                   ? settings_find_in_files(options, OPT_URL)
                   : outer->values[OPT_URL];
    if (of_files.value && address_is_same_store(&address, of_files.value)) /* unless edited */
        url = of_files;
    address_free_secrets(&address);
    return url;
}

/* Returns true if the profile of -P names a server, or says who logs in. */
static bool has_chosen_login(const struct options *options) {
    bool chosen = settings_find_in_files(options, OPT_URL).level >= LEVEL_CHOSEN;

    for (enum option option = 0; option < OPTIONS; option++)
        chosen = chosen || (settings_is_part_of_login(option) &&
                            settings_find_in_files(options, option).level >= LEVEL_CHOSEN);
    return chosen;
}

struct url_scope settings_scope(const struct options *options, unsigned url_level,
                                const struct address *address) {
    const struct config *outer = outer_config(options);
    struct url_scope scope = {.level = url_level,
                              .file_level =
                                  url_level == LEVEL_DEFAULT ? LEVEL_DEFAULT : LEVEL_OPTION,
                              .address = address,
                              .files = options->files};

    if (outer && !has_chosen_login(options) && !has_own_login(options, outer, address) &&
        names_server(outer->values, address))
        scope.files = outer->values;
    else if (!names_server(scope.files, address))
        return scope;
    scope.file_level = scope.files[OPT_URL].level;
    return scope;
}

static struct setting find_in_files_of_scope(const struct options *options, enum option option,
                                             const struct url_scope *scope) {
    bool is_bound;

    if (!scope->files || !settings_is_part_of_login(option))
        return settings_find_in_files(options, option);
    /* If the files name no store, their map-address describes this machine's network. */
    is_bound =
        option == OPT_MAP_ADDRESS ? scope->files[OPT_URL].value != NULL : is_store_specific(option);
    return is_bound && scope->files[option].level < scope->file_level
               ? (struct setting){.value = NULL}
               : scope->files[option];
}

/* Returns the decoded entries of `list`, each followed by a NUL, or NULL. Sets *end after them. */
static char *decode_list(const char *list, char **end) {
    char *entries = list ? malloc(strlen(list) + 1) : NULL;

    for (*end = entries; entries && *list; list += *list == ',') {
        size_t length = strcspn(list, ",");

        if (!text_percent_decode(*end, length + 1, list, length))
            break;
        *end += strlen(*end) + 1;
        list += length;
    }
    return entries;
}

const char *settings_outer_login(enum option option, const struct address *address) {
    static char *entries, *end; /* decoded once, because a run adds to the variable */
    const char *name = option_rows[option].name, *found = NULL;
    bool is_our_server = false;

    if (!end)
        entries = decode_list(secure_getenv(CONFIG_LOGIN_VARIABLE), &end);
    for (const char *entry = entries; entry && entry < end; entry += strlen(entry) + 1) {
        if (text_begins(entry, "url=")) {
            is_our_server = address_is_same_server(address, entry + strlen("url="));
            found = is_our_server ? NULL : found;
        } else if (is_our_server && text_begins(entry, name) && entry[strlen(name)] == '=') {
            found = entry + strlen(name) + 1;
        }
    }
    return found;
}

static struct setting find_setting_applicable_to_url(const struct options *options,
                                                     enum option option,
                                                     const struct url_scope *scope) {
    struct setting none = {.value = NULL};
    struct setting found =
        settings_find_above(options, option, find_in_files_of_scope(options, option, scope));
    const char *of_query = address_query_value(scope->address, option);
    bool in_url = option == OPT_USER ? *scope->address->user
                                     : (option == OPT_PASSWORD || option == OPT_PASSWORD_FILE) &&
                                           *scope->address->password;
    const char *of_run =
        found.level < LEVEL_ENVIRONMENT ? settings_outer_login(option, scope->address) : NULL;

    if (of_run)
        found = (struct setting){.value = of_run, .level = LEVEL_ENVIRONMENT, .of_outer_run = true};
    if (of_query && found.level < scope->level)
        return (struct setting){.value = of_query, .level = scope->level, .of_url = true};
    return in_url && found.level <= scope->level && found.level != LEVEL_OPTION ? none : found;
}

_Static_assert(OPT_PASSWORD_FILE == OPT_PASSWORD + 1 &&
                   OPT_SENTINEL_PASSWORD_FILE == OPT_SENTINEL_PASSWORD + 1,
               "the option for its file follows a password");

struct setting settings_find_for_store(const struct options *options, enum option option,
                                       const struct url_scope *scope) {
    struct setting none = {.value = NULL},
                   found = find_setting_applicable_to_url(options, option, scope);

    if (options_is_password(option))
        return find_setting_applicable_to_url(options, option + 1, scope).level >= found.level
                   ? none
                   : found;
    if (option == OPT_PASSWORD_FILE || option == OPT_SENTINEL_PASSWORD_FILE)
        return find_setting_applicable_to_url(options, option - 1, scope).level > found.level
                   ? none
                   : found;
    return found;
}

/* ---- --map-address ---- */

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

static void append_source_name(const struct setting *setting, char sources[SETTING_SOURCE_BYTES]) {
    char source[SETTING_SOURCE_BYTES];
    size_t used = strlen(sources);

    settings_format_source(OPT_MAP_ADDRESS, setting, source);
    if (snprintf(sources + used, SETTING_SOURCE_BYTES - used, "%s%s", used ? ", " : "", source) < 0)
        sources[used] = '\0';
}

enum outcome settings_merge_maps(const struct options *options, const struct url_scope *scope,
                                 char **map, char sources[SETTING_SOURCE_BYTES],
                                 struct error *why) {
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
        sum = stronger ? map_merge(next.value, stronger) : strdup(next.value);
        free(stronger);
        if (!sum)
            return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
        if (sources)
            append_source_name(&next, sources);
    }
    *map = sum;
    return DONE;
}
