/* users.c - writes and reads the links that name a directory's users. */
#include "store/local/users.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"

#define LINK_PREFIX   ".user-"
#define TARGET_PREFIX "name="

enum {
    LINK_BYTES = sizeof LINK_PREFIX + EVENT_TAG_DIGITS,
    TARGET_BYTES = sizeof TARGET_PREFIX + EVENT_USER_BYTES
};

void users_add_own(struct directory *dir) {
    char link[LINK_BYTES], target[TARGET_BYTES];

    if (dir->names_our_user)
        return;
    stpcpy(stpcpy(link, LINK_PREFIX), event_user_name_hash());
    event_user(stpcpy(target, TARGET_PREFIX));
    dir->names_our_user = symlinkat(target, dir->fd, link) == 0 || errno == EEXIST;
}

void users_find(const struct directory *dir, const char *id, char user[USERNAME_BYTES]) {
    char tag[EVENT_TAG_DIGITS + 1] = "", link[LINK_BYTES], target[TARGET_BYTES] = "";

    *user = '\0';
    event_decode_acquirer_from_id(id, tag);
    /* Any user can have written the id, which must not lead out of the directory. */
    if (strspn(tag, "0123456789abcdef") != EVENT_TAG_DIGITS)
        return;
    stpcpy(stpcpy(link, LINK_PREFIX), tag);
    if (readlinkat(dir->fd, link, target, sizeof target - 1) > 0 &&
        text_begins(target, TARGET_PREFIX))
        text_percent_decode(user, USERNAME_BYTES, target + strlen(TARGET_PREFIX),
                            strlen(target) - strlen(TARGET_PREFIX));
}

void users_find_encoded(const struct directory *dir, const char *id, char user[EVENT_USER_BYTES]) {
    char name[USERNAME_BYTES];

    users_find(dir, id, name);
    text_percent_encode(user, EVENT_USER_BYTES, name, "._-@");
}
