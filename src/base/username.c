/* username.c - reads the user's name from /etc/passwd, or else from LOGNAME.
 *
 * It does not use fgetpwent(3): glibc's version seeks for every line, which takes ten times as
 * long. */
#include "base/username.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/text.h"

struct user {
    uid_t uid;
    char name[USERNAME_BYTES]; /* the user's name; empty if it was not found */
};

/* Callback for file_read_lines(): copies the name from `line` (NAME:PASSWORD:UID:...) if its UID is
 * the wanted one. Skips NIS entries, which begin with '+' or '-'. */
static bool match_passwd_uid(void *arg, const char *line) {
    struct user *user = arg;
    const char *password = strchr(line, ':');
    const char *uid = password ? strchr(password + 1, ':') : NULL;
    const char *end = uid ? strchr(uid + 1, ':') : NULL;
    unsigned long long number;
    char digits[24];

    if (end && *line != '+' && *line != '-' &&
        text_copy(digits, sizeof digits, uid + 1, (size_t)(end - uid - 1)) &&
        text_parse_number(digits, (uid_t)-1, &number) && number == user->uid)
        text_copy(user->name, sizeof user->name, line, (size_t)(password - line));
    return !*user->name;
}

/* Caches the user's name. A lock's note and --log both need the name, and reading the file twice
 * would make such a run 2 % slower. */
static struct user cached = {.uid = (uid_t)-1};

bool user_account(char *text, size_t size) {
    const uid_t uid = geteuid();

    if (cached.uid != uid) {
        cached = (struct user){.uid = uid};
        file_read_lines(AT_FDCWD, "/etc/passwd", match_passwd_uid, &cached);
    }
    if (*cached.name && text_copy(text, size, cached.name, strlen(cached.name)))
        return true;
    snprintf(text, size, "uid %lu", (unsigned long)uid);
    return false;
}

struct search {
    const char *name;
    bool is_found;
};

/* Callback for file_read_lines(): stops at the line of the user search->name. */
static bool match_passwd_name(void *arg, const char *line) {
    struct search *search = arg;

    search->is_found = text_begins(line, search->name) && line[strlen(search->name)] == ':';
    return !search->is_found;
}

bool user_exists(const char *name) {
    struct search search = {.name = name};

    file_read_lines(AT_FDCWD, "/etc/passwd", match_passwd_name, &search);
    return search.is_found;
}

void user_name(char *text, size_t size) {
    const char *login = user_account(text, size) ? NULL : getenv("LOGNAME");

    /* In a note, a colon ends the name. */
    if (login && *login && strlen(login) < size && !strchr(login, ':') &&
        !text_has_control(login) && !user_exists(login))
        stpcpy(text, login);
}
