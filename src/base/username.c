/* username.c - reads the user's name from /etc/passwd alone.
 *
 * It does not use fgetpwent(3): glibc's version seeks for every line, which takes ten times as
 * long. */
#include "base/username.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"

enum { LINE_BYTES = 1024 };

/* Cuts `line`, NAME:PASSWORD:UID:..., off behind NAME, and returns true if it is that of `uid`. A
 * line that begins with a sign is an entry for NIS. */
static bool match_entry(char *line, uid_t uid) {
    char *password = strchr(line, ':');
    char *digits = password ? strchr(password + 1, ':') : NULL;
    char *end = digits ? strchr(digits + 1, ':') : NULL;
    unsigned long long number;

    if (!end || password == line || *line == '+' || *line == '-')
        return false;
    *password = *end = '\0';
    return text_number(digits + 1, (uid_t)-1, &number) && number == uid;
}

/* Finds the name in the file. */
static bool look_up(uid_t uid, char name[USERNAME_BYTES]) {
    FILE *users = fopen("/etc/passwd", "re");
    char line[LINE_BYTES];
    bool found = false, begins = true; /* `line` begins here, it is no rest of a long one */

    while (users && !found && fgets(line, sizeof line, users)) {
        bool ends = strchr(line, '\n') != NULL;

        found =
            begins && match_entry(line, uid) && text_copy(name, USERNAME_BYTES, line, strlen(line));
        begins = ends;
    }
    if (users)
        fclose(users);
    return found;
}

/* Keeps the name, as the note and the log both need it: to read the file twice would cost a run
 * with --log 2 %. */
bool user_name(char *text, size_t size) {
    static char name[USERNAME_BYTES];
    static uid_t whose;
    const uid_t uid = geteuid();

    if (!*name || whose != uid) {
        whose = uid;
        if (!look_up(uid, name))
            *name = '\0';
    }
    if (*name && text_copy(text, size, name, strlen(name)))
        return true;
    snprintf(text, size, "uid %lu", (unsigned long)uid);
    return false;
}
