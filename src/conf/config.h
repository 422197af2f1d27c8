/* config.h - configuration files: vlock.conf(5) has their form.
 *
 *     /etc/vlock/vlock.conf               the system's
 *     ~/.config/vlock/vlock.conf          the user's
 *     the one of --config or VLOCK_CONFIG
 *
 * A later file wins over an earlier one, key by key; only maps add up. Each value is checked when
 * its file is read, also if another value wins. config_load() merges the files into one value for
 * each option; settings.h compares that with the command line and the environment. */
#ifndef VLOCK_CONF_CONFIG_H
#define VLOCK_CONF_CONFIG_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/stat.h>

#include "base/outcome.h"
#include "conf/options.h"
#include "conf/settings.h"

#define CONFIG_OF_SYSTEM "/etc/vlock/vlock.conf"

enum { CONFIG_SYSTEM, CONFIG_USER, CONFIG_OPTION, CONFIG_FILES }; /* places in files[] */

enum { CONFIG_MAX_BYTES = 65536 };

struct config {
    struct setting values[OPTIONS]; /* the strongest in all files */
    char *files[CONFIG_FILES];      /* the paths of the files that were read; NULL: not there */
    struct setting profile;         /* its name and who chose it; no value: there is none */
    struct config_entry *entries;   /* private */
    struct setting maps[2 * CONFIG_FILES]; /* private: for everybody, and of the profile */
};

/* Reads the files into *config, which is all zero, and has `options` point to it if there are any.
 * FAILED/78 if a file cannot be read, has a fault, or is not safe: another user could have written
 * it, or can read a password in it. FAILED/78 if no file has the profile that was chosen, or if
 * settings_check_environment() or settings_check_strays() finds a fault. */
enum outcome config_load(struct config *config, struct options *options, struct error *why);

/* Checks the file `named` alone, with all its profiles. Fails as config_load() does. */
enum outcome config_check(const char *named, struct error *why);

/* Frees and overwrites what config_load() has read. */
void config_free(struct config *config);

/* ---- for config.c ---- */

/* One line `KEY = VALUE`, or the head of a profile. */
struct config_entry {
    struct config_entry *next; /* the one before it */
    enum option option;        /* OPTIONS: the head of a profile */
    unsigned file_index, line; /* of its file in files[], and of the line in the file */
    const char *profile;       /* NULL: for everybody */
    const char *value;
    size_t bytes; /* of the whole entry */
    char text[];
};

/* Returns true if the entry belongs to `profile`; NULL: to everybody. */
bool config_entry_in_profile(const struct config_entry *entry, const char *profile);

/* Reads the file at `path` as files[place]. If there is no such file, that is FAILED/78 if it is
 * `required`, else DONE. */
enum outcome config_read(struct config *config, unsigned file_index, const char *path,
                         bool required, struct error *why);

/* Reads `length` bytes at `text` as if they were the content of files[place]. `status` tells who
 * may read that file. */
enum outcome config_parse(struct config *config, unsigned file_index, const struct stat *status,
                          const char *text, size_t length, struct error *why);

#endif
