/* setup.c - resolves the settings as a cron job will see them, and builds the job's store
 * options. */
#include "cli/crontab/setup.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <unistd.h>

#include "base/file.h"
#include "base/memory.h"
#include "base/shelltext.h"
#include "base/text.h"
#include "conf/files/config.h"
#include "conf/settings.h"

/* The caller's settings, reduced to those that a cron job will also have. */
struct job_settings {
    struct options options;
    struct config config;
    const char *dropped[OPTIONS]; /* values of the environment variables that a job will lack */
    char own_file[PATH_MAX];      /* the user's file below XDG_CONFIG_HOME */
};

static bool is_store_option(enum option option) {
    return option_rows[option].commands & OF_STORE;
}

/* Crons cut a line at % and #, and Debian's drops backslashes. */
static bool is_safe_in_crontab(const char *word) {
    return !strpbrk(word, "%#\\") && !text_has_control(word);
}

/* Returns true for a path such as /dev/stdin, which names a different file in each process. */
static bool is_per_process_path(const char *path) {
    return text_begins(path, "/dev/fd/") || text_begins(path, "/dev/std") ||
           text_begins(path, "/proc/");
}

/* Sets setup->vlock to vlock's absolute path. Prefers the path by which vlock was called to the
 * resolved path, because a symlink stays valid when an upgrade moves its target. */
static enum outcome find_vlock_path(struct crontab_setup *setup, struct error *why) {
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): the kernel passes the address as a number */
    const char *called = (const char *)getauxval(AT_EXECFN);
    bool is_stable =
        called && *called == '/' && !strstr(called, "./") && !is_per_process_path(called);

    setup->vlock = is_stable ? strdup(called) : realpath(called ? called : "/proc/self/exe", NULL);
    if (!setup->vlock)
        return error_set(why, FAILED, EXIT_SYSTEM,
                         "cannot find vlock's own path: %s: call it by its absolute path",
                         strerror(errno));
    if (!is_safe_in_crontab(setup->vlock))
        return error_set(why, FAILED, EXIT_CONFIG,
                         "vlock's path '%s' has a %%, a #, a backslash or a control character, "
                         "which crons misread: install it elsewhere",
                         setup->vlock);
    return DONE;
}

/* Removes the variables of vlock's settings from the environment, as a cron job will not have them.
 * Variables that select a configuration file or a profile are first turned into options. */
static void unset_vlock_env_variables(struct job_settings *job) {
    const char *base = secure_getenv("XDG_CONFIG_HOME"), *home = getenv("HOME");
    const char **value = job->options.value;

    value[OPT_CONFIG] = settings_value(&job->options, OPT_CONFIG);
    value[OPT_PROFILE] = settings_value(&job->options, OPT_PROFILE);
    if (base && *base == '/' && !value[OPT_CONFIG] && !value[OPT_URL] &&
        !(home && text_begins(base, home) && strcmp(base + strlen(home), "/.config") == 0)) {
        snprintf(job->own_file, sizeof job->own_file, "%s/vlock/vlock.conf", base);
        value[OPT_CONFIG] = access(job->own_file, F_OK) == 0 ? job->own_file : NULL;
    }
    unsetenv("XDG_CONFIG_HOME");
    unsetenv(CONFIG_OUTER_VARIABLE);
    for (enum option option = 0; option < OPTIONS; option++)
        if (option_rows[option].variable) {
            job->dropped[option] = getenv(option_rows[option].variable);
            unsetenv(option_rows[option].variable);
        }
}

static void warn_of_dropped_variables(const struct job_settings *job,
                                      const struct messages *messages) {
    for (enum option option = 0; option < OPTIONS; option++) {
        const char *dropped = job->dropped[option], *kept = settings_value(&job->options, option);

        if (is_store_option(option) && dropped && !job->options.value[option] &&
            !(kept && strcmp(kept, dropped) == 0))
            message_warning(messages,
                            "%s is set here, but not for the jobs: if they need it, use --%s%s or "
                            "a vlock.conf",
                            option_rows[option].variable, option_rows[option].name,
                            options_is_password(option) ? "-file" : "");
    }
}

/* Returns true if the URL contains a password. In redis://SECRET@host, the apparent user name
 * counts as a password unless one is configured separately. */
static bool url_may_have_password(const struct job_settings *job, const struct address *address) {
    struct url_scope scope = settings_scope(&job->options, LEVEL_OPTION, address);
    bool user_alone = address->user_alone;

    for (unsigned i = 0; i < address->member_count; i++)
        user_alone = user_alone || address->members[i].user_alone;
    return address_has_password(address) ||
           (user_alone && !settings_find_for_store(&job->options, OPT_PASSWORD, &scope).value &&
            !settings_find_for_store(&job->options, OPT_PASSWORD_FILE, &scope).value);
}

static enum outcome find_store(struct crontab_setup *setup, const struct job_settings *job,
                               struct error *why) {
    struct setting url = settings_find(&job->options, OPT_URL);
    unsigned own = job->options.value[OPT_CONFIG] == job->own_file ? CONFIG_OPTION : CONFIG_USER;
    const char *prefix = settings_value(&job->options, OPT_PREFIX);
    struct address address;
    enum outcome outcome;

    if (!url.value)
        return error_set(why, FAILED, EXIT_CONFIG,
                         "the jobs would find no store: add -u URL, "
                         "or write 'url = URL' into " CONFIG_OF_SYSTEM " on each host; VLOCK_URL "
                         "is not enough, because BusyBox's cron does not pass it on");
    if (settings_validate_value(OPT_URL, &url, why) != DONE ||
        config_check_store(&url, why) != DONE || address_parse(url.value, &address, why) != DONE)
        return FAILED;
    outcome = settings_min_replicas(&job->options, &address, &(unsigned){0}, why);
    if (!url.file && url_may_have_password(job, &address))
        outcome = error_set(why, FAILED, EXIT_CONFIG,
                            "the URL of -u has a password, or a user that may be one, and cron "
                            "logs and mails each line: use --user and --password-file, or a "
                            "vlock.conf");
    text_copy(setup->display_url, sizeof setup->display_url, address.display,
              strlen(address.display));
    setup->has_prefix = prefix && *prefix;
    setup->is_local = address.kind == ADDRESS_LOCAL;
    address_wipe(&address);
    if (url.file && url.file == job->config.files[own]) {
        user_account(setup->owner, sizeof setup->owner);
        setup->params.owner = setup->owner;
        setup->params.home = getenv("HOME");
    }
    return outcome;
}

/* Writes one option and its value for the job's line, with a path made absolute. The errors set
 * here do not quote the value, because a mistyped URL may contain a password. */
static enum outcome write_option(FILE *to, enum option option, const char *value,
                                 struct error *why) {
    const struct option_row *row = &option_rows[option];
    struct setting setting = {.value = value, .level = LEVEL_OPTION};
    char source[SETTING_SOURCE_BYTES], *path = NULL;
    enum outcome outcome = DONE;

    settings_format_source(option, &setting, source);
    fprintf(to, " %s", source);
    if (!row->argument)
        return DONE;
    if (settings_validate_value(option, &setting, why) != DONE)
        return FAILED;
    if (row->type == TYPE_PATH)
        value = path = file_absolute_path(value, "");
    if (!value || (path && is_per_process_path(path))) {
        outcome = error_set(why, FAILED, EXIT_CONFIG,
                            "the jobs would not find the file of %s: name a regular file by its "
                            "absolute path",
                            source);
    } else if (!is_safe_in_crontab(value)) {
        outcome = error_set(why, FAILED, EXIT_CONFIG,
                            "the value of %s has a %%, a #, a backslash or a control character, "
                            "which crons misread: write it into " CONFIG_OF_SYSTEM " instead",
                            source);
    } else {
        putc(' ', to);
        shell_put_word(to, value);
    }
    free(path);
    return outcome;
}

static enum outcome build_store_options(struct crontab_setup *setup, const struct options *options,
                                        struct error *why) {
    enum outcome outcome = DONE;
    struct memory_text words;
    FILE *to = memory_open(&words);

    for (enum option option = 0; to && option < OPTIONS && outcome == DONE; option++)
        if (is_store_option(option) && options->value[option])
            outcome = write_option(to, option, options->value[option], why);
    if (!memory_close(&words))
        outcome = error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    setup->store = words.text;
    return outcome;
}

enum outcome crontab_setup_find_vlock_and_store(struct crontab_setup *setup,
                                                const struct options *given,
                                                const struct messages *messages,
                                                struct error *why) {
    struct job_settings job = {.options = *given};
    bool done;

    unset_vlock_env_variables(&job);
    done = config_load(&job.config, &job.options, why) == DONE &&
           find_store(setup, &job, why) == DONE &&
           build_store_options(setup, &job.options, why) == DONE &&
           find_vlock_path(setup, why) == DONE;
    if (done)
        warn_of_dropped_variables(&job, messages);
    config_free(&job.config);
    setup->params.vlock = setup->vlock;
    setup->params.store = setup->store;
    return done ? DONE : FAILED;
}

void crontab_setup_free(struct crontab_setup *setup) {
    free(setup->vlock);
    free(setup->store);
}
