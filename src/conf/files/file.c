/* file.c - reads one configuration file. */
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/text.h"
#include "base/textfile.h"
#include "conf/address/address.h"
#include "conf/files/config.h"
#include "conf/files/line.h"
#include "conf/stray.h"

struct file_parser {
    struct config *config;
    unsigned file_index, line;
    const struct stat *status;
    const char *profile; /* the name of the current [profile] section, or NULL */
    struct error *why;
};

__attribute__((format(printf, 2, 3))) static enum outcome line_error(struct file_parser *r,
                                                                     const char *format, ...) {
    char text[512];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    return error_set(r->why, FAILED, EXIT_CONFIG, "%s:%u: %s", r->config->files[r->file_index],
                     r->line, text);
}

/* Adds an entry that belongs to `profile`. If `option` is OPTIONS, the entry is the profile's
 * header. */
static struct config_entry *add_entry(struct file_parser *r, enum option option,
                                      const char *profile, const char *value) {
    size_t bytes =
        sizeof(struct config_entry) + strlen(value) + 1 + (profile ? strlen(profile) + 1 : 0);
    struct config_entry *entry = malloc(bytes);

    if (!entry) {
        error_set(r->why, FAILED, EXIT_SYSTEM, "out of memory");
        return NULL;
    }
    *entry = (struct config_entry){.next = r->config->entries,
                                   .option = option,
                                   .file_index = r->file_index,
                                   .line = r->line,
                                   .bytes = bytes};
    memcpy(entry->text, value, strlen(value) + 1);
    entry->value = entry->text;
    if (profile) {
        entry->profile = entry->text + strlen(value) + 1;
        memcpy(entry->text + strlen(value) + 1, profile, strlen(profile) + 1);
    }
    r->config->entries = entry;
    return entry;
}

/* ---- values ---- */

/* Rejects a password in a file that other users can read. The system-wide file never may contain
 * one, because all users must read it. */
static enum outcome check_password_is_private(struct file_parser *r, enum option option,
                                              const char *value) {
    const char *path = r->config->files[r->file_index];
    bool secret = options_is_password(option);
    struct address address;

    if (option == OPT_URL && address_parse(value, &address, NULL) == DONE) {
        secret = address_has_password(&address);
        address_wipe(&address);
    }
    if (secret && strcmp(path, CONFIG_OF_SYSTEM) == 0)
        return line_error(r,
                          "no password is allowed in this file, which all users read: use %s-file",
                          option_rows[option == OPT_URL ? OPT_PASSWORD : option].name);
    if (secret && r->status->st_mode & 077)
        return line_error(r, "others can read this password: chmod 600 %s", path);
    return DONE;
}

/* Returns the last entry for `option` in the section that we are in, or NULL. */
static const struct config_entry *find_earlier_entry(const struct file_parser *r,
                                                     enum option option) {
    for (const struct config_entry *entry = r->config->entries; entry; entry = entry->next)
        if (entry->option == option && entry->file_index == r->file_index &&
            config_entry_in_profile(entry, r->profile))
            return entry;
    return NULL;
}

static enum outcome validate_entry_value(struct file_parser *r, enum option option,
                                         const char *value) {
    const struct config_entry *earlier = find_earlier_entry(r, option);
    const struct setting setting = {.value = value, .level = LEVEL_FILE};
    const char *key = option_rows[option].name;
    struct error why;

    if (earlier && option != OPT_MAP_ADDRESS)
        return line_error(r, "'%s' is in line %u already: remove one of them%s", key, earlier->line,
                          option == OPT_URL ? ", or write the URLs of a quorum on one line" : "");
    if (r->profile && option == OPT_PROFILE)
        return line_error(r, "a profile cannot choose a profile: write this above the sections");
    if (!*value && option != OPT_PREFIX)
        return line_error(r, "'%s' is empty: give it a value or remove the line", key);
    if (text_has_control(value) && (strstr(value, "\t#") || strstr(value, "\t;")))
        return line_error(r, "the value of '%s' " STRAY_COMMENT, key);
    if (text_has_control(value) && option != OPT_NOTE)
        return line_error(r, "the value of '%s' has control characters: remove them", key);
    if (settings_validate_value(option, &setting, &why) != DONE)
        return line_error(r, "%s", why.text);
    return check_password_is_private(r, option, value);
}

/* Resolves the path `value`: "~/" is HOME, and a relative path starts at the configuration file's
 * directory. The caller frees the result. On failure, sets the error and returns NULL. */
static char *resolve_path(struct file_parser *r, const char *value) {
    const char *path = r->config->files[r->file_index], *home = r->config->home;
    bool of_home = text_begins(value, "~/");
    char *whole = NULL;
    int length;

    if (of_home && !home) {
        line_error(r, "'%s' needs HOME, which is not set", value);
        return NULL;
    }
    if (of_home)
        length = asprintf(&whole, "%s%s", home, value + 1);
    else
        length = asprintf(&whole, "%.*s%s",
                          *value == '/' ? 0 : (int)(strrchr(path, '/') + 1 - path), path, value);
    if (length >= 0)
        return whole;
    error_set(r->why, FAILED, EXIT_SYSTEM, "out of memory");
    return NULL;
}

static enum outcome add_setting(struct file_parser *r, enum option option, const char *value) {
    const struct config_entry *entry;
    char *whole = NULL;

    if (validate_entry_value(r, option, value) != DONE)
        return FAILED;
    if (option_rows[option].type == TYPE_PATH && !(option == OPT_LOG && strcmp(value, "-") == 0) &&
        !(whole = resolve_path(r, value)))
        return FAILED;
    /* A repeated map-address line is appended to the earlier value. */
    entry = option == OPT_MAP_ADDRESS ? find_earlier_entry(r, option) : NULL;
    if (entry && asprintf(&whole, "%s %s", entry->value, value) < 0)
        return error_set(r->why, FAILED, EXIT_SYSTEM, "out of memory");
    entry = add_entry(r, option, r->profile, whole ? whole : value);
    free(whole);
    return entry ? DONE : FAILED;
}

/* ---- the text ---- */

static enum outcome parse_line(struct file_parser *r, char *text) {
    const struct config_entry *header;
    struct config_line line;
    struct error why;

    if (config_line_read(text, &line, &why) != DONE)
        return line_error(r, "%s", why.text);
    if (!line.value)
        return DONE;
    if (line.option != OPTIONS)
        return add_setting(r, line.option, line.value);
    header = add_entry(r, OPTIONS, line.value, "");
    r->profile = header ? header->profile : NULL;
    return header ? DONE : FAILED;
}

static enum outcome parse_lines(struct file_parser *r, char *at, const char *end) {
    for (size_t length; at < end; at += length + 1) {
        length = strcspn(at, "\n");
        r->line++;
        if (at + length < end && !at[length])
            return line_error(r, "not a text file: it contains a NUL byte: save it as UTF-8");
        at[length] = '\0';
        if (parse_line(r, at) != DONE)
            return FAILED;
    }
    return DONE;
}

enum outcome config_parse(struct config *config, unsigned file_index, const struct stat *status,
                          const char *text, size_t length, struct error *why) {
    struct file_parser r = {.config = config,
                            .file_index = file_index,
                            .status = status,
                            .why = why};
    char *decoded = malloc(TEXTFILE_BYTES(length));
    enum outcome outcome;

    if (!decoded)
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    outcome = parse_lines(&r, decoded, decoded + textfile_decode(decoded, text, length));
    explicit_bzero(decoded, TEXTFILE_BYTES(length));
    free(decoded);
    return outcome;
}

/* ---- files ---- */

static enum outcome check_file_type_owner_and_mode(const char *path, const struct stat *status,
                                                   uid_t outer_uid, struct error *why) {
    if (!S_ISREG(status->st_mode))
        return error_set(why, FAILED, EXIT_CONFIG,
                         "%s: not a regular file: vlock must be able to read it again", path);
    if (status->st_uid != 0 && status->st_uid != geteuid() && status->st_uid != outer_uid)
        return error_set(why, FAILED, EXIT_CONFIG,
                         "%s: it belongs to uid %u: it must belong to root or to you", path,
                         (unsigned)status->st_uid);
    if (status->st_mode & 022)
        return error_set(why, FAILED, EXIT_CONFIG, "%s: others can write to it: chmod go-w %s",
                         path, path);
    if (status->st_size > CONFIG_MAX_BYTES)
        return error_set(why, FAILED, EXIT_CONFIG, "%s: it is too long: %d bytes at most", path,
                         CONFIG_MAX_BYTES);
    return DONE;
}

static enum outcome read_config_fd(struct config *config, unsigned file_index, int fd,
                                   struct error *why) {
    const char *path = config->files[file_index];
    struct stat status;
    enum outcome outcome;
    ssize_t length;
    char *text;

    if (fstat(fd, &status) != 0)
        return error_set(why, FAILED, EXIT_CONFIG, "%s: %s", path, strerror(errno));
    outcome = check_file_type_owner_and_mode(path, &status, config->outer_uid, why);
    if (outcome != DONE)
        return outcome;
    text = malloc(CONFIG_MAX_BYTES);
    if (!text)
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    length = read(fd, text, CONFIG_MAX_BYTES);
    if (length < 0)
        outcome =
            error_set(why, FAILED, EXIT_CONFIG, "%s: cannot be read: %s", path, strerror(errno));
    else
        outcome = config_parse(config, file_index, &status, text, (size_t)length, why);
    explicit_bzero(text, CONFIG_MAX_BYTES);
    free(text);
    return outcome;
}

enum outcome config_read(struct config *config, unsigned file_index, const char *path,
                         bool required, struct error *why) {
    enum outcome outcome;
    struct stat link = {0};
    int fd, reason;

    if (!required && lstat(path, &link) != 0 && errno == ENOENT)
        return DONE;
    fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    reason = errno;
    /* A dangling symbolic link (its file system may not be mounted) counts as an unreadable file,
     * not as a missing one. */
    if (fd < 0 && !required && ((reason == ENOENT && !S_ISLNK(link.st_mode)) || reason == ENOTDIR))
        return DONE;
    if (fd < 0)
        return error_set(why, FAILED, EXIT_CONFIG, "%s: cannot be read: %s",
                         text_cut_password(path), strerror(reason));
    config->files[file_index] = strdup(path);
    outcome = config->files[file_index] ? read_config_fd(config, file_index, fd, why)
                                        : error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    close(fd);
    return outcome;
}
