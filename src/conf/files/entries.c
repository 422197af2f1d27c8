/* entries.c - merges the entries of the files that were read, and frees them. */
#include <stdlib.h>
#include <string.h>

#include "conf/files/config.h"

bool config_entry_in_profile(const struct config_entry *entry, const char *profile) {
    return profile && entry->profile ? strcmp(profile, entry->profile) == 0
                                     : profile == entry->profile;
}

struct setting config_entry_setting(const struct config *config, const struct config_entry *entry,
                                    unsigned level) {
    return (struct setting){.value = entry->value,
                            .level = level,
                            .file = config->files[entry->file_index],
                            .line = entry->line,
                            .profile = entry->profile};
}

/* Makes the entry the value of its option, unless the option already has a value whose precedence
 * is `level` or higher. */
static void merge_entry(struct config *config, const struct config_entry *entry, unsigned level) {
    struct setting *map = &config->maps[(entry->profile ? CONFIG_FILES : 0) + entry->file_index];

    /* Keep only a section's last map-address entry, because its value includes the earlier ones.
     * The list is in reverse order, so that entry is seen first. */
    if (entry->option == OPT_MAP_ADDRESS && !map->value)
        *map = config_entry_setting(config, entry, level);
    if (config->values[entry->option].level < level)
        config->values[entry->option] = config_entry_setting(config, entry, level);
}

/* Chains the map-address settings of the configuration files into a list, ordered from the highest
 * precedence to the lowest. Each setting's `weaker` points to the next one. */
static void link_address_maps(struct config *config) {
    const struct setting *weaker = NULL;

    for (struct setting *map = config->maps; map < config->maps + 2 * (size_t)CONFIG_FILES; map++)
        if (map->value) {
            map->weaker = weaker;
            weaker = map;
        }
    if (weaker)
        config->values[OPT_MAP_ADDRESS] = *weaker;
}

bool config_merge_section(struct config *config, const char *profile, unsigned level) {
    bool found = false;

    for (const struct config_entry *entry = config->entries; entry; entry = entry->next) {
        if (!config_entry_in_profile(entry, profile))
            continue;
        found = true;
        if (entry->option != OPTIONS)
            merge_entry(config, entry, level + entry->file_index);
    }
    link_address_maps(config);
    return found;
}

static void free_entries_and_paths(struct config *config) {
    struct config_entry *entry = config->entries;

    while (entry) {
        struct config_entry *next = entry->next;

        /* the entry may contain a password */
        explicit_bzero(entry, entry->bytes);
        free(entry);
        entry = next;
    }
    for (unsigned i = 0; i < CONFIG_FILES; i++)
        free(config->files[i]);
}

void config_free(struct config *config) {
    if (config->outer)
        free_entries_and_paths(config->outer);
    free(config->outer);
    free_entries_and_paths(config);
}
