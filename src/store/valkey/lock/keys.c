/* keys.c - names the keys beside the lock NAME, all in its slot of a cluster:
 *
 *     {NAME}:vlock:fence ...        usually
 *     NAME:vlock2:fence ...         if NAME has a hash tag
 *     {T}:vlock3:NAME:fence ...     if NAME has a } but no hash tag
 *
 * T is the smallest number in the slot of NAME. */
#include <stdio.h>
#include <string.h>

#include "store/valkey/lock/lock.h"

/* Chooses the form of the auxiliary key names. The locks `job` and `{job}` get different forms, so
 * that they share no key. */
static void choose_key_form(struct key_naming *of, const char *key) {
    if (cluster_has_hash_tag(key)) {
        of->form = FORM_TAGGED;
    } else if (!strchr(key, '}')) {
        of->form = FORM_PLAIN;
    } else {
        of->form = FORM_SLOT;
        snprintf(of->tag, sizeof of->tag, "%u", cluster_slot_tag(cluster_slot(key)));
    }
}

/* Builds one key name. Avoids the slow snprintf(), because this runs during every hand-off. */
static void write_key_name(char name[NAME_BYTES], const struct key_naming *of, const char *key,
                           const char *what, const char *more) {
    char *at = name;

    if (of->form == FORM_SLOT)
        at = stpcpy(stpcpy(stpcpy(stpcpy(at, "{"), of->tag), "}:vlock3:"), key);
    else if (of->form == FORM_TAGGED)
        at = stpcpy(stpcpy(at, key), ":vlock2");
    else
        at = stpcpy(stpcpy(stpcpy(at, "{"), key), "}:vlock");
    stpcpy(stpcpy(stpcpy(at, ":"), what), more);
}

void valkey_name_keys(struct valkey_lock *lock, struct keys *keys, const char *id) {
    const char *key = lock->base.key;
    struct key_naming *of = &lock->naming;

    if (of->form == FORM_UNKNOWN)
        choose_key_form(of, key);
    write_key_name(keys->fence, of, key, "fence", "");
    write_key_name(keys->mark, of, key, "gone:", id ? id : "");
    write_key_name(keys->queue, of, key, "queue", "");
    write_key_name(keys->waiters, of, key, "waiters", "");
    write_key_name(keys->shares, of, key, "shares", "");
    write_key_name(keys->sharers, of, key, "sharers", "");
}
