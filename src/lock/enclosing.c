/* enclosing.c - reads and writes VLOCK_HELD. */
#include "lock/enclosing.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "lock/token.h"

enum { ENCODED_TOKEN_BYTES = 3 * TOKEN_MAX_BYTES + 1, ENCODED_NAME_BYTES = 3 * NAME_MAX_BYTES + 1 };

#define SHELL_HOLDS(by) \
    "this shell holds that lock (" by "), waiting would deadlock: release it first"
#define OR_REENTER ", or use --reenter"
#define INSIDE     "this command runs inside that lock, waiting would deadlock: "
#define ANY_NAME   "*"

/* Decodes the entry at `entry`. Returns the next entry, or NULL at the end. */
static const char *next_entry(const char *entry, bool *well_formed, char name[NAME_MAX_BYTES + 1],
                              char token[TOKEN_MAX_BYTES + 1]) {
    size_t length = strcspn(entry, ",");
    const char *equals = memchr(entry, '=', length);
    const char *value = equals ? equals + 1 : NULL;

    *well_formed =
        equals && equals > entry &&
        text_percent_decode(name, NAME_MAX_BYTES + 1, entry, (size_t)(equals - entry)) &&
        text_percent_decode(token, TOKEN_MAX_BYTES + 1, value, length - (size_t)(value - entry)) &&
        *token && !store_is_marker(token);
    return entry[length] == ',' ? entry + length + 1 : NULL;
}

/* Returns true if VLOCK_HELD has the lock. Sets *renamed if it is there under another NAME: the
 * same key may be prefix and NAME in different ways, and a token that vlock made belongs to one
 * run. */
static bool find_entry(const char *name, const char *token, bool *renamed) {
    const char *entry = getenv("VLOCK_HELD");
    char entry_name[NAME_MAX_BYTES + 1], entry_token[TOKEN_MAX_BYTES + 1];
    bool well_formed, unique = entry && token_read(token, &(struct token_holder){.pid = 0});

    *renamed = false;
    while (entry) {
        entry = next_entry(entry, &well_formed, entry_name, entry_token);
        if (!well_formed || strcmp(entry_token, token) != 0)
            continue;
        if (strcmp(entry_name, name) == 0) {
            *renamed = false;
            return true;
        }
        *renamed = unique;
    }
    return *renamed;
}

bool enclosing_has(const char *name, const char *token) {
    return find_entry(name, token, &(bool){false});
}

bool enclosing_is_of_another(const char *name) {
    const char *token = getenv("VLOCK_TOKEN"), *its_name = getenv("VLOCK_NAME");
    bool renamed;

    return token && its_name && strcmp(its_name, name) != 0 &&
           (!find_entry(name, token, &renamed) || renamed);
}

bool enclosing_innermost(char name[NAME_MAX_BYTES + 1]) {
    const char *all = getenv("VLOCK_HELD"), *comma = all ? strrchr(all, ',') : NULL;
    char token[TOKEN_MAX_BYTES + 1];
    bool well_formed = false;

    if (all)
        next_entry(comma ? comma + 1 : all, &well_formed, name, token);
    return well_formed;
}

/* Copies the last value that the list in `variable` has for `name`. */
static bool find_value(const char *variable, const char *name, char *out, size_t bytes) {
    const char *entry = getenv(variable);
    char entry_name[NAME_MAX_BYTES + 1], entry_token[TOKEN_MAX_BYTES + 1],
        last[TOKEN_MAX_BYTES + 1] = "";
    bool well_formed;

    while (entry) {
        entry = next_entry(entry, &well_formed, entry_name, entry_token);
        if (well_formed && strcmp(entry_name, name) == 0)
            memcpy(last, entry_token, sizeof last);
    }
    return *last && strlen(last) < bytes && text_copy(out, bytes, last, strlen(last));
}

bool enclosing_token(const char *name, char *out, size_t bytes) {
    return find_value("VLOCK_HELD", name, out, bytes);
}

bool enclosing_token_at(const char *name, unsigned index, char out[TOKEN_MAX_BYTES + 1]) {
    const char *entry = getenv("VLOCK_HELD");
    char entry_name[NAME_MAX_BYTES + 1];
    bool well_formed;

    while (entry) {
        entry = next_entry(entry, &well_formed, entry_name, out);
        if (well_formed && strcmp(entry_name, name) == 0 && index-- == 0)
            return true;
    }
    return false;
}

uint64_t enclosing_fence(const char *name) {
    unsigned long long fence;
    char text[24];

    return find_value("VLOCK_FENCES", name, text, sizeof text) &&
                   text_number(text, UINT64_MAX, &fence)
               ? fence
               : 0;
}

bool enclosing_slots(const char *name, unsigned slot, char *out, size_t bytes) {
    char all[TOKEN_MAX_BYTES + 3] = ",", own[16];

    if (!find_value("VLOCK_SLOTS", name, all + 1, TOKEN_MAX_BYTES + 1))
        return false;
    snprintf(own, sizeof own, ",%u,", slot);
    memcpy(all + strlen(all), ",", sizeof ",");
    return strstr(all, own) && text_copy(out, bytes, all + 1, strlen(all) - 2);
}

static bool is_file_of_job(const char *path) {
    const char *entry = getenv("VLOCK_JOB_LOCKS");
    char entry_name[NAME_MAX_BYTES + 1], entry_path[TOKEN_MAX_BYTES + 1];
    bool well_formed;

    while (entry) {
        entry = next_entry(entry, &well_formed, entry_name, entry_path);
        if (well_formed && strcmp(entry_path, path) == 0)
            return true;
    }
    return false;
}

const char *enclosing_token_file(const char *name, char room[TOKEN_MAX_BYTES + 1]) {
    const char *path = getenv("VLOCK_TOKEN_FILE");
    bool has_own_token =
        path ? !is_file_of_job(path) : getenv("VLOCK_TOKEN") && !enclosing_is_of_another(name);

    return !has_own_token && find_value("VLOCK_JOB_LOCKS", name, room, TOKEN_MAX_BYTES + 1) ? room
                                                                                            : path;
}

/* A script that unsets VLOCK_HELD wants to know nothing of its callers. */
static bool find_outer(const char *variable, const char *name, char out[TOKEN_MAX_BYTES + 1]) {
    return getenv("VLOCK_HELD") && (find_value(variable, name, out, TOKEN_MAX_BYTES + 1) ||
                                    find_value(variable, ANY_NAME, out, TOKEN_MAX_BYTES + 1));
}

bool enclosing_outer_token(const char *name, char out[TOKEN_MAX_BYTES + 1]) {
    return find_outer("VLOCK_OUTER_TOKENS", name, out);
}

const char *enclosing_outer_file(const char *name, char room[TOKEN_MAX_BYTES + 1]) {
    return find_outer("VLOCK_OUTER_FILES", name, room) ||
                   find_value("VLOCK_JOB_LOCKS", name, room, TOKEN_MAX_BYTES + 1)
               ? room
               : NULL;
}

static bool is_only_outer(const struct enclosing_shell *shell, const char *token) {
    return strcmp(token, shell->outer_token) == 0 && strcmp(token, shell->token) != 0 &&
           strcmp(token, shell->file_token) != 0;
}

const char *enclosing_reason(const char *name, const char *token,
                             const struct enclosing_shell *shell) {
    bool renamed;

    if (!*token)
        return NULL;
    if (find_entry(name, token, &renamed) || (shell && is_only_outer(shell, token))) {
        if (shell && shell->can_reenter && !renamed)
            return INSIDE "use --reenter";
        return shell && shell->is_acquire ? INSIDE
                   "leave this call out, and its release, which may free the caller's lock"
                                          : INSIDE "leave this call out";
    }
    if (shell && strcmp(token, shell->token) == 0)
        return shell->can_reenter ? SHELL_HOLDS("VLOCK_TOKEN") OR_REENTER
                                  : SHELL_HOLDS("VLOCK_TOKEN");
    if (shell && strcmp(token, shell->file_token) == 0)
        return shell->can_reenter ? SHELL_HOLDS("VLOCK_TOKEN_FILE") OR_REENTER
                                  : SHELL_HOLDS("VLOCK_TOKEN_FILE");
    if (shell && strcmp(token, shell->old_token) == 0)
        return "the token in --token-file holds that lock: release it with that file, or give each "
               "run its own";
    return NULL;
}

bool enclosing_shell_has(const struct enclosing_shell *shell, const char *token) {
    return *token && (strcmp(token, shell->token) == 0 || strcmp(token, shell->file_token) == 0 ||
                      strcmp(token, shell->outer_token) == 0);
}

enum outcome enclosing_check(struct error *why) {
    const char *entry = getenv("VLOCK_HELD");
    char entry_name[NAME_MAX_BYTES + 1], entry_token[TOKEN_MAX_BYTES + 1];
    bool well_formed = true;

    while (entry && well_formed)
        entry = next_entry(entry, &well_formed, entry_name, entry_token);
    return well_formed ? DONE
                       : error_set(why, FAILED, EXIT_CONFIG,
                                   "VLOCK_HELD is malformed, only vlock run sets it: unset it");
}

static enum outcome add_entry(const char *variable, const char *name, const char *token,
                              struct error *why) {
    const char *before = getenv(variable);
    char encoded_name[ENCODED_NAME_BYTES], encoded_token[ENCODED_TOKEN_BYTES];
    char *whole = NULL;
    bool added;

    text_percent_encode(encoded_name, sizeof encoded_name, name, "-._/");
    text_percent_encode(encoded_token, sizeof encoded_token, token, "-._:");
    if (asprintf(&whole, "%s%s%s=%s", before ? before : "", before ? "," : "", encoded_name,
                 encoded_token) < 0)
        whole = NULL;
    added = whole && setenv(variable, whole, 1) == 0;
    free(whole);
    return added ? DONE : error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
}

enum outcome enclosing_add(const char *name, const char *token, struct error *why) {
    return add_entry("VLOCK_HELD", name, token, why);
}

enum outcome enclosing_add_outer(const char *name, const char *token, const char *path,
                                 struct error *why) {
    if (!name || strlen(name) > NAME_MAX_BYTES)
        name = ANY_NAME;
    if (strlen(token) <= TOKEN_MAX_BYTES &&
        add_entry("VLOCK_OUTER_TOKENS", name, token, why) != DONE)
        return FAILED;
    return path && strlen(path) <= TOKEN_MAX_BYTES ? add_entry("VLOCK_OUTER_FILES", name, path, why)
                                                   : DONE;
}

enum outcome enclosing_add_slots(const char *name, const char *slots, struct error *why) {
    return add_entry("VLOCK_SLOTS", name, slots, why);
}

enum outcome enclosing_add_number(const char *variable, const char *name, uint64_t number,
                                  struct error *why) {
    char text[24];

    snprintf(text, sizeof text, "%llu", (unsigned long long)number);
    return add_entry(variable, name, text, why);
}
