/* token.h - the token that proves ownership of a lock, and what it tells about the holder.
 *
 * A token that vlock makes has 128 random bits from the kernel, and names the process that the lock
 * is for:
 *
 *     vl1:RANDOM:START:PID:HOST:NOTE
 *
 * RANDOM is 32 lower-case hex digits, START the time when the token was made, in milliseconds since
 * 1970, PID decimal. HOST (cut to 64 bytes) and NOTE (note.h) are percent-encoded: letters, digits,
 * '.', '_' and '-' stand for themselves, in NOTE also '/', '+', '@' and ','. NOTE may be empty. The
 * token is printable, has no blanks, and is at most 512 bytes long. Nothing in it has a meaning to
 * a shell or in a dotenv file (zsh takes ':=word' for a command's path). Ownership is decided by
 * comparing whole tokens; the parts are for people. */
#ifndef VLOCK_LOCK_TOKEN_H
#define VLOCK_LOCK_TOKEN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/outcome.h"
#include "store/store.h"

#define TOKEN_FORM      "vl1"
#define TOKEN_IS_MARKER "vlock marks shared and stopped locks with such values: use another token"
enum { TOKEN_SHORT_BYTES = 24, TOKEN_HOST_BYTES = 256 };

struct token_holder {
    char host[TOKEN_HOST_BYTES];
    long pid;        /* the process that the lock is held for */
    int64_t made_ms; /* wall clock, when the token was made: not when the lock was acquired */
    char note[NOTE_MAX_BYTES + 1];
};

/* Makes a new token for the process `pid` of this host. `note` has at most NOTE_MAX_BYTES bytes.
 * Returns FAILED/71 if the kernel gives no random bits, FAILED/64 if the note is too long. */
enum outcome token_make(char token[TOKEN_MAX_BYTES + 1], long pid, const char *note,
                        struct error *why);

/* Copies the token `like`, which token_make() made, with a new random part. Returns FAILED/71 if
 * the kernel gives no random bits. */
enum outcome token_rerandomize(char token[TOKEN_MAX_BYTES + 1], const char *like,
                               struct error *why);

/* Validates a token that a user has chosen. Returns FAILED/64 if it is not allowed. */
enum outcome token_check(const char *token, struct error *why);

/* Writes the name of this host, as the tokens that are made here contain it. */
void token_host(char host[TOKEN_HOST_BYTES]);

/* Fills `id` with REQUEST_ID_BYTES random hex digits. Returns FAILED/71 if the kernel gives no
 * random bits. */
enum outcome token_make_id(char id[REQUEST_ID_BYTES + 1], struct error *why);

/* Reads a token, if it has exactly vlock's own form. Returns false, with *out unchanged, for any
 * other value (a redis-py uuid, a word that a user chose). NOTE may also have every '=' as it is.
 */
bool token_read(const char *token, struct token_holder *out);

/* Returns where the first token of vlock's own form begins in `text`, or NULL if there is none. Any
 * text may follow the token. */
const char *token_find(const char *text);

/* Returns true if token_make() made the token, so that it belongs to one command. The tokens of a
 * CI run have the same form, but their START is 0. */
static inline bool token_is_unique(const char *token) {
    struct token_holder holder;

    return token_read(token, &holder) && holder.made_ms;
}

/* Writes the first characters of a token and "...": enough for people to tell two tokens apart,
 * never enough to use the token. Of a token that vlock created, it shows 8 digits of the random
 * part. Of any other token it shows 8 bytes, but at most a quarter of the token; the caller must
 * replace control characters in these before printing them. */
void token_shorten(char text[TOKEN_SHORT_BYTES], const char *token);

#endif
