/* joined.c - finds the line of a password at the end of another setting's value. */
#include "conf/files/joined.h"

#include <string.h>
#include <strings.h>

#include "base/text.h"

/* Moves *at back over `word`, in any letter case, if the part of `value` before *at ends with it.
 */
static bool back_over_word(const char *value, const char **at, const char *word) {
    size_t length = strlen(word);

    if ((size_t)(*at - value) < length || strncasecmp(*at - length, word, length) != 0)
        return false;
    *at -= length;
    return true;
}

static const char *back_over_chars(const char *value, const char *at, const char *chars) {
    while (at > value && strchr(chars, at[-1]))
        at--;
    return at;
}

/* Returns the start of the key before `equals` if that setting has a password, else NULL. */
static const char *find_secret_key(const char *value, const char *equals) {
    const char *key = back_over_chars(value, equals, " \t"), *rest = equals + 1;

    if (*rest && back_over_word(value, &key, "password")) {
        if (!back_over_word(value, &key, "sentinel-"))
            back_over_word(value, &key, "sentinel_");
    } else if (text_cut_password(rest) == rest || !back_over_word(value, &key, "url")) {
        return NULL;
    }
    if (back_over_word(value, &key, "VLOCK_"))
        back_over_word(value, &key, "export ");
    else
        back_over_word(value, &key, "--");
    return key;
}

/* Returns true if a note speaks of `key`: the key is a word of its own after a single space, a
 * parameter of a link, or the end of another program's key, such as db-password or PGPASSWORD. */
static bool is_mentioned(const char *note, const char *key) {
    const char *word = back_over_chars(note, key, "([\"'`");

    if (word == note)
        return true;
    if (word[-1] == ' ')
        return back_over_chars(note, word, " \t") == word - 1;
    if (text_begins(key, "PASSWORD") && key[-1] >= 'A' && key[-1] <= 'Z')
        return true;
    return strchr(strstr(note, "://") ? "-_?&" : "-_", key[-1]) && !text_begins(key, "VLOCK_");
}

/* Returns true if `key` is a parameter of the URL's query, or stands in its login. In vlock's
 * own variable, an '@' belongs to the joined password. */
static bool is_part_of_url(const char *url, const char *key) {
    if (text_begins(key, "VLOCK_"))
        return false;
    return (key > url && strchr("?&_", key[-1])) || (strstr(url, "://") && strchr(key, '@'));
}

bool config_has_joined_password(enum option option, const char *value, bool may_be_empty) {
    if (options_is_password(option))
        return false;
    for (const char *at = value; (at = strchr(at, '=')) != NULL; at++) {
        const char *key = find_secret_key(value, at);

        if (!key || (option == OPT_URL && is_part_of_url(value, key)))
            continue;
        if (option != OPT_NOTE || (key == value && may_be_empty) || !is_mentioned(value, key))
            return true;
    }
    return false;
}
