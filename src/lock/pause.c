/* pause.c - makes and reads the token of a pause. */
#include "lock/pause.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "base/username.h"
#include "lock/note.h"

#define PAUSED_BY  "paused by "
#define UNFINISHED "no success reported"

/* The name in a pause does not always tell who has made it, so the token's random part begins with
 * two hashes. The first is that of SUDO_USER, because behind sudo all colleagues are the same user.
 * The second is that of "uid N" for a user who is not in /etc/passwd, and can choose any name. */
enum { HASH_DIGITS = 4, SUDO_AT = sizeof "vl1", UID_AT = SUDO_AT + HASH_DIGITS };

/* Returns false if `name` is NULL or empty. */
static bool hash_name(char digits[HASH_DIGITS + 1], const char *name) {
    return name && *name &&
           snprintf(digits, HASH_DIGITS + 1, "%04x",
                    (unsigned)(uint16_t)(text_hash(name, strlen(name)) >> 32)) > 0;
}

bool pause_is_own(const char *token) {
    char account[USERNAME_BYTES], digits[HASH_DIGITS + 1];
    bool has_entry = user_account(account, sizeof account);
    struct pause pause;

    if (pause_read(token, &pause) != PAUSE_CHOSEN ||
        (hash_name(digits, getenv("SUDO_USER")) && !text_begins(token + SUDO_AT, digits)))
        return false;
    return strcmp(pause.user, account) == 0 ||
           (!has_entry && hash_name(digits, account) && text_begins(token + UID_AT, digits));
}

enum outcome pause_make_token(char token[TOKEN_MAX_BYTES + 1], enum pause_cause cause,
                              const char *reason, struct error *why) {
    char user[USERNAME_BYTES], text[USERNAME_BYTES + 2 * NOTE_MAX_BYTES], note[NOTE_MAX_BYTES + 1];
    char digits[HASH_DIGITS + 1];

    user_name(user, sizeof user);
    snprintf(text, sizeof text, PAUSED_BY "%s%s%s", user, *reason ? ": " : "", reason);
    if (token_make(token, cause, note_sanitize(note, text), why) != DONE)
        return FAILED;
    if (hash_name(digits, getenv("SUDO_USER")))
        memcpy(token + SUDO_AT, digits, HASH_DIGITS);
    if (!user_account(user, sizeof user) && hash_name(digits, user))
        memcpy(token + UID_AT, digits, HASH_DIGITS);
    return DONE;
}

size_t pause_max_reason_bytes(void) {
    char user[USERNAME_BYTES];

    user_name(user, sizeof user);
    return NOTE_MAX_BYTES - strlen(PAUSED_BY ": ") - strlen(user);
}

enum outcome pause_make_token_for_unfinished_job(char token[TOKEN_MAX_BYTES + 1],
                                                 const char *holder_token, struct error *why) {
    char reason[sizeof UNFINISHED + NOTE_MAX_BYTES + 4];
    struct token_holder holder = {.pid = 0};

    token_read(holder_token, &holder);
    snprintf(reason, sizeof reason, UNFINISHED "%s%s", *holder.note ? " by " : "", holder.note);
    return pause_make_token(token, PAUSE_FAILURE, reason, why);
}

bool pause_is_unfinished(const char *token) {
    struct pause pause;

    return pause_read(token, &pause) == PAUSE_FAILURE && text_begins(pause.reason, UNFINISHED);
}

bool pause_is_left_by_grant(const struct answer *answer, uint64_t fence) {
    return pause_is_unfinished(answer->holder) && (!fence || fence >= answer->fence);
}

enum pause_cause pause_read(const char *token, struct pause *out) {
    struct token_holder holder;
    const char *user = holder.note + strlen(PAUSED_BY), *end;

    if (!token_read(token, &holder) || !pause_is_reserved_pid(holder.pid) ||
        !text_begins(holder.note, PAUSED_BY))
        return PAUSE_NONE;
    end = user + strcspn(user, ":");
    if (out) {
        text_copy(out->user, sizeof out->user, user, (size_t)(end - user));
        out->is_matched = pause_is_from_match_option(token);
        stpcpy(out->host, holder.host);
        stpcpy(out->reason, text_begins(end, ": ") ? end + strlen(": ") : "");
    }
    return (enum pause_cause)holder.pid;
}

enum outcome pause_make_token_after_resume(char token[TOKEN_MAX_BYTES + 1], int64_t hold_ms,
                                           int64_t age_ms, struct error *why) {
    int64_t seconds = (hold_ms + age_ms + 500) / 1000;
    char note[NOTE_MAX_BYTES + 1] = "resumed";

    note_add_hold_for(note, seconds > 0 ? seconds * 1000 : hold_ms);
    return token_make(token, (long)getpid(), note, why);
}

const char *pause_cause_name(enum pause_cause cause) {
    return cause == PAUSE_FAILURE ? "failure" : "manual";
}
