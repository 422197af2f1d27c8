/* token.c - makes and reads tokens. */
#include "lock/token.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/text.h"
#include "conf/stray.h"

#define VERSION    TOKEN_FORM ":"
#define HEX_DIGITS "0123456789abcdef"
#define HOST_KEEP  "._-"
#define NOTE_KEEP  "._-/+@,"
#define FIRST_KEEP NOTE_KEEP "=" /* stored tokens of the preview have a bare '=' in the note */

enum {
    RANDOM_BYTES = 16,
    RANDOM_DIGITS = 2 * RANDOM_BYTES,
    HOST_MAX_BYTES = 64, /* after percent-encoding */
    /* How many characters token_shorten() shows at most: of the token's random part or, if vlock
     * did not create the token, of its beginning. */
    DISPLAY_DIGITS = 8
};

/* The parts of a token, decoded. */
struct parts {
    char random[RANDOM_DIGITS + 1];
    struct token_holder holder;
};

static enum outcome random_digits(char digits[RANDOM_DIGITS + 1], struct error *why) {
    unsigned char bytes[RANDOM_BYTES];
    ssize_t got;

    /* getrandom(2): up to 256 bytes arrive whole or not at all. A signal may interrupt the call
     * early in a boot. */
    do
        got = getrandom(bytes, sizeof bytes, 0);
    while (got < 0 && errno == EINTR);
    if (got != (ssize_t)sizeof bytes)
        return error_set(why, FAILED, EXIT_SYSTEM, "the kernel gives no random bits: %s",
                         got < 0 ? strerror(errno) : "too few");
    for (size_t i = 0; i < sizeof bytes; i++) {
        digits[2 * i] = HEX_DIGITS[bytes[i] >> 4];
        digits[2 * i + 1] = HEX_DIGITS[bytes[i] & 0xf];
    }
    digits[RANDOM_DIGITS] = '\0';
    return DONE;
}

/* Encodes `host` into at most HOST_MAX_BYTES bytes. A longer name is cut, but never inside an
 * encoded character. */
static void encode_host(char to[HOST_MAX_BYTES + 1], const char *host) {
    char whole[3 * sizeof((struct token_holder *)NULL)->host];
    size_t used = 0;

    text_percent_encode(whole, sizeof whole, host, HOST_KEEP);
    for (;;) {
        size_t width = whole[used] == '%' ? 3 : 1;

        if (!whole[used] || used + width > HOST_MAX_BYTES)
            break;
        used += width;
    }
    text_copy(to, HOST_MAX_BYTES + 1, whole, used);
}

/* Writes a token: the one place that knows its form. Returns false if the token does not fit. The
 * longest one does: "vl1:" 4, RANDOM 32, START 13 (the clock of the kernel cannot be set to more
 * digits), PID 10 (any 32 bits), HOST 64, NOTE 3 * 128, and four ':' make 4 + 32 + 13 + 10 + 64 +
 * 384 + 4 = 511 bytes. */
static bool write_token(char token[TOKEN_MAX_BYTES + 1], const struct parts *parts,
                        const char *note_keep) {
    char host[HOST_MAX_BYTES + 1], note[3 * NOTE_MAX_BYTES + 1];
    int length;

    encode_host(host, parts->holder.host);
    if (!text_percent_encode(note, sizeof note, parts->holder.note, note_keep))
        return false;
    length = snprintf(token, TOKEN_MAX_BYTES + 1, VERSION "%s:%lld:%ld:%s:%s", parts->random,
                      (long long)parts->holder.made_ms, parts->holder.pid, host, note);
    return length > 0 && length <= TOKEN_MAX_BYTES;
}

/* gethostname(2) may cut a long name without ending it with a NUL. A holder without a host name is
 * better than no lock. */
static void read_host(char host[TOKEN_HOST_BYTES]) {
    memset(host, 0, TOKEN_HOST_BYTES);
    if (gethostname(host, TOKEN_HOST_BYTES - 1) != 0 || !*host)
        snprintf(host, TOKEN_HOST_BYTES, "unknown");
}

void token_host(char host[TOKEN_HOST_BYTES]) {
    char encoded[HOST_MAX_BYTES + 1];

    read_host(host);
    encode_host(encoded, host);
    text_percent_decode(host, TOKEN_HOST_BYTES, encoded, strlen(encoded));
}

enum outcome token_check(const char *token, struct error *why) {
    if (store_is_marker(token))
        return error_set(why, FAILED, EXIT_USAGE, "bad --token: " TOKEN_IS_MARKER);
    if (*token && strlen(token) <= TOKEN_MAX_BYTES && !text_has_control(token))
        return DONE;
    if (stray_describe_token(token))
        return error_set(why, FAILED, EXIT_USAGE, "bad --token: it %s",
                         stray_describe_token(token));
    return error_set(why, FAILED, EXIT_USAGE, "bad --token: 1 to %d bytes, no control characters",
                     TOKEN_MAX_BYTES);
}

enum outcome token_make(char token[TOKEN_MAX_BYTES + 1], long pid, const char *note,
                        struct error *why) {
    struct parts parts = {.holder = {.pid = pid, .made_ms = clock_wall_ms()}};
    char made[TOKEN_MAX_BYTES + 1];

    if (!text_copy(parts.holder.note, sizeof parts.holder.note, note, strlen(note)))
        return error_set(why, FAILED, EXIT_USAGE, "the note is longer than %d bytes: shorten it",
                         NOTE_MAX_BYTES);
    read_host(parts.holder.host);
    if (random_digits(parts.random, why) != DONE)
        return FAILED;
    if (!write_token(made, &parts, NOTE_KEEP))
        return error_set(why, FAILED, EXIT_BUG, "a token became too long");
    memcpy(token, made, sizeof made);
    return DONE;
}

enum outcome token_rerandomize(char token[TOKEN_MAX_BYTES + 1], const char *like,
                               struct error *why) {
    char digits[RANDOM_DIGITS + 1];

    if (random_digits(digits, why) != DONE)
        return FAILED;
    text_copy(token, TOKEN_MAX_BYTES + 1, like, strlen(like));
    memcpy(token + strlen(VERSION), digits, RANDOM_DIGITS);
    return DONE;
}

enum outcome token_make_id(char id[REQUEST_ID_BYTES + 1], struct error *why) {
    _Static_assert(REQUEST_ID_BYTES == (int)RANDOM_DIGITS, "an id is as random as a token");
    char made[RANDOM_DIGITS + 1];

    if (random_digits(made, why) != DONE)
        return FAILED;
    memcpy(id, made, sizeof made);
    return DONE;
}

/* Finds the field at *at, which must end with `end` (a ':' or the NUL), and moves *at past it. */
static bool parse_field(const char **at, char end, const char **field, size_t *length) {
    *field = *at;
    *length = strcspn(*at, ":");
    if ((*field)[*length] != end)
        return false;
    *at += *length + (end != '\0');
    return true;
}

static bool parse_number(const char **at, int64_t *number) {
    const char *field;
    size_t length;
    char digits[24];
    unsigned long long value;

    if (!parse_field(at, ':', &field, &length) ||
        !text_copy(digits, sizeof digits, field, length) ||
        !text_parse_number(digits, INT64_MAX, &value))
        return false;
    *number = (int64_t)value;
    return true;
}

static bool parse_text(const char **at, char end, char *to, size_t size) {
    const char *field;
    size_t length;

    return parse_field(at, end, &field, &length) && text_percent_decode(to, size, field, length);
}

/* Reads all parts but the note. Returns where the note begins, or NULL if `token` is none. */
static const char *parse_up_to_note(const char *token, struct parts *parts) {
    int64_t pid;

    if (!text_begins(token, VERSION))
        return NULL;
    token += strlen(VERSION);
    if (!parse_text(&token, ':', parts->random, sizeof parts->random) ||
        strspn(parts->random, HEX_DIGITS) != RANDOM_DIGITS ||
        !parse_number(&token, &parts->holder.made_ms) || !parse_number(&token, &pid) || pid < 1 ||
        pid > INT32_MAX)
        return NULL;
    parts->holder.pid = (long)pid;
    if (!parse_text(&token, ':', parts->holder.host, sizeof parts->holder.host))
        return NULL;
    return *parts->holder.host ? token : NULL;
}

const char *token_find(const char *text) {
    while ((text = strstr(text, VERSION)) && !parse_up_to_note(text, &(struct parts){0}))
        text++;
    return text;
}

bool token_read(const char *token, struct token_holder *out) {
    struct parts parts = {0};
    const char *note = parse_up_to_note(token, &parts);
    char again[TOKEN_MAX_BYTES + 1];
    /* Accept the token only if formatting its parts gives the same bytes. This rejects other
     * spellings of a number or an escape, and missing or overlong parts. */
    bool ours = note && parse_text(&note, '\0', parts.holder.note, sizeof parts.holder.note) &&
                write_token(again, &parts, strchr(token, '=') ? FIRST_KEEP : NOTE_KEEP) &&
                strcmp(again, token) == 0;

    if (ours)
        *out = parts.holder;
    return ours;
}

void token_shorten(char text[TOKEN_SHORT_BYTES], const char *token) {
    struct token_holder holder;
    bool ours = token_read(token, &holder);
    size_t quarter = strlen(token) / 4;
    size_t shown = ours                       ? strlen(VERSION) + DISPLAY_DIGITS
                   : quarter < DISPLAY_DIGITS ? quarter
                                              : DISPLAY_DIGITS;

    /* Do not cut inside a UTF-8 character. */
    while (shown > 0 && ((unsigned char)token[shown] & 0xc0) == 0x80)
        shown--;
    snprintf(text, TOKEN_SHORT_BYTES, "%.*s...", (int)shown, token);
}
