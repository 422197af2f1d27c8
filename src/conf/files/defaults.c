/* defaults.c - keeps the general configuration files of a run from moving the lock of a nested
 * command that has its own file or profile.
 *
 * A run exports its store, prefix and profile, and a variable outranks a file. That is right if the
 * user has chosen them for the run. If they only come from the general files, nobody can know which
 * lock the nested command means. Following the run gives a second holder beside a copy that is
 * called directly. Following the command's file gives one beside a script that sets the same
 * variable on purpose, or spells the run's server in another way. So the command is refused.
 *
 * VLOCK_OUTER_DEFAULTS marks such variables, as in "url=HASH,prefix=HASH,". A mark counts only
 * while its variable has the value with that hash. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "conf/files/config.h"

static const enum option lock_options[] = {OPT_URL, OPT_PREFIX, OPT_PROFILE};

enum { LOCK_OPTIONS = sizeof lock_options / sizeof *lock_options, MARK_BYTES = 32 };

/* Writes the mark for the present value of the option's variable. Returns false if it is unset. */
static bool format_mark(enum option option, char mark[MARK_BYTES]) {
    const char *value = getenv(option_rows[option].variable);

    if (value)
        snprintf(mark, MARK_BYTES, "%s=%llx,", option_rows[option].name,
                 (unsigned long long)text_hash(value, strlen(value)));
    return value != NULL;
}

static bool has_mark(const char *mark) {
    const char *marks = getenv(CONFIG_DEFAULTS_VARIABLE);

    return marks && strstr(marks, mark);
}

/* Returns true if `setting` is a variable that an enclosing run has set from the general files. */
static bool is_outer_default(enum option option, struct setting setting) {
    char mark[MARK_BYTES];

    return setting.level == LEVEL_ENVIRONMENT && format_mark(option, mark) && has_mark(mark);
}

/* ---- the run ---- */

static bool is_default(const struct options *options, enum option option) {
    struct setting setting = settings_find(options, option);

    return setting.file || is_outer_default(option, setting);
}

unsigned config_find_defaults(const struct options *options) {
    bool has_chosen = settings_value(options, OPT_CONFIG) ||
                      (settings_value(options, OPT_PROFILE) && !is_default(options, OPT_PROFILE));
    unsigned defaults = 0;

    /* A run that reuses its caller's lock gets here even if its choice has been overridden. Its
     * command inherits that choice, and must be refused a new lock, too. */
    if (options->value[OPT_URL] || options->value[OPT_PREFIX] ||
        (has_chosen && config_check_defaults(options, NULL) == DONE))
        return 0;
    for (unsigned i = 0; i < LOCK_OPTIONS; i++)
        defaults |= is_default(options, lock_options[i]) ? 1U << i : 0;
    return defaults;
}

bool config_export_defaults(unsigned defaults) {
    char marks[LOCK_OPTIONS * MARK_BYTES] = "";

    for (unsigned i = 0; i < LOCK_OPTIONS; i++)
        if (defaults & 1U << i)
            format_mark(lock_options[i], strchr(marks, '\0'));
    return (*marks ? setenv(CONFIG_DEFAULTS_VARIABLE, marks, 1)
                   : unsetenv(CONFIG_DEFAULTS_VARIABLE)) == 0;
}

/* ---- the nested command ---- */

/* Returns the setting that would win without the defaults of the enclosing run. */
static struct setting find_direct(const struct options *options, const struct config *direct,
                                  enum option option) {
    struct setting setting = settings_find_above(options, option, direct->values[option]);

    return is_outer_default(option, setting) ? direct->values[option] : setting;
}

/* Merges the files as a direct call would, into *direct, which borrows their entries. Returns false
 * if that call would fail for an unknown profile. */
static bool merge_as_if_direct(const struct options *options, struct config *direct) {
    const struct setting *profile = &direct->profile;

    *direct = (struct config){.entries = options->config->entries};
    memcpy(direct->files, options->config->files, sizeof direct->files);
    config_merge_section(direct, NULL, LEVEL_FILE);
    direct->profile = find_direct(options, direct, OPT_PROFILE);
    return !profile->value ||
           config_merge_section(direct, profile->value,
                                profile->level == LEVEL_OPTION ? LEVEL_CHOSEN : LEVEL_PROFILE);
}

static bool is_from_named_file(const struct config *config, const struct setting *setting) {
    return setting->file && setting->file == config->files[CONFIG_OPTION];
}

/* Returns true if the command's own profile accounts for `setting`: the profile has that line, or
 * it displaces the profile of the run. */
static bool is_due_to_own_profile(const struct config *direct, const struct setting *setting) {
    const struct setting *profile = &direct->profile;

    return (profile->level >= LEVEL_ENVIRONMENT || is_from_named_file(direct, profile)) &&
           (setting->profile || has_mark("profile="));
}

/* Returns true if `other`, which may be NULL, gives another lock than the value in effect. */
static bool gives_other_lock(const struct options *options, enum option option, const char *other) {
    const char *value = settings_value(options, option);
    struct address address;
    bool is_other;

    if (option == OPT_PREFIX)
        return strcmp(value ? value : "", other ? other : "") != 0;
    if (!value || !other || address_parse(value, &address, NULL) != DONE)
        return false;
    is_other = !address_is_same_store(&address, other);
    address_free_secrets(&address);
    return is_other;
}

static enum outcome check_option(const struct options *options, const struct config *direct,
                                 enum option option, struct error *why) {
    const struct setting own = find_direct(options, direct, option);
    const char *what = option == OPT_URL ? "store" : "prefix";
    char source[SETTING_SOURCE_BYTES];

    if (!gives_other_lock(options, option, own.value))
        return DONE;
    if (is_from_named_file(direct, &own))
        settings_format_source(option, &own, source);
    else if (is_due_to_own_profile(direct, &own))
        settings_format_source(OPT_PROFILE, &direct->profile, source);
    else
        return DONE;
    return error_set(why, FAILED, EXIT_CONFIG,
                     "%s selects another %s than the run around this command uses: give each outer "
                     "run --hide-store to use this command's %s, or -u URL to use the run's",
                     source, what, what);
}

enum outcome config_check_defaults(const struct options *options, struct error *why) {
    struct config direct;

    if (!options->config || !getenv(CONFIG_DEFAULTS_VARIABLE) ||
        !merge_as_if_direct(options, &direct))
        return DONE;
    return check_option(options, &direct, OPT_URL, why) == DONE
               ? check_option(options, &direct, OPT_PREFIX, why)
               : FAILED;
}
