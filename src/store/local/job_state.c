/* job_state.c - encodes and decodes the job state. */
#include "store/local/job_state.h"

#include <string.h>

#include "base/clock.h"
#include "base/text.h"

#define OWN_FORM "vl1:"

/* "vlkjrn1" and "vlkjrn2" on a little-endian machine */
static const uint64_t base_magic = 0x316e726a6b6c76, extension_magic = 0x326e726a6b6c76;

enum { RANDOM_DIGITS = 32, CHECKSUM_BYTES = 8 };
enum { WHO, BY, WAITER, GRANTED, BLOCKED_BY, SUPERSEDER, DEAD, NAMES, BASE_NAMES = GRANTED };
enum { DIED = 1, WAITER_HAS_SERIAL = 2, GRANTED_HAS_SERIAL = 4 };

#define NAMES_OF(job_state)                                                                    \
    {                                                                                          \
        (job_state)->history.last.who, (job_state)->history.last.by, (job_state)->waiter.name, \
            (job_state)->granted.name, (job_state)->history.blocked_by,                        \
            (job_state)->history.superseder, (job_state)->history.dead                         \
    }

struct head {
    uint64_t checksum;
    uint64_t magic;
    uint64_t sequence;
};

struct base_section {
    struct head head;
    uint64_t accounted;
    int64_t started_ms;
    int64_t duration_ms;
    uint64_t fence;
    int64_t success_ms;
    int64_t skip_ms;
    uint64_t skips;
    uint64_t last_skip_hash;
    uint64_t preempt_fence;
    uint64_t stopped_id;
    uint64_t stopped_fence;
    int16_t status;
    uint16_t lengths[BASE_NAMES];
    char outcome[RUN_OUTCOME_BYTES]; /* empty: there is no result */
    char latest_id[REQUEST_ID_BYTES];
};

struct extension_section {
    struct head head;
    /* Copies of fields of the base section, which reveal whether that section is newer than
     * this one. `latest_id` is a text_hash(). */
    uint64_t fence, skips, latest_id;
    int64_t held_back_ms, superseded_ms, died_since_ms;
    uint64_t preempted_fence, reported_fence, lapsed_fence;
    int64_t waiter_us, granted_us;
    uint64_t waiter_serial, granted_serial;
    uint64_t flags;
    uint16_t lengths[NAMES - BASE_NAMES];
    char bells[JOB_STATE_BELLS][DOORBELL_NAME_BYTES];
};

enum {
    EXTENSION_AT = JOB_STATE_BYTES - sizeof(struct extension_section),
    NAMES_BYTES = EXTENSION_AT - sizeof(struct base_section)
};

_Static_assert(sizeof(struct base_section) == 176 && sizeof(struct extension_section) == 208,
               "there is no padding");
_Static_assert(sizeof(struct base_section) + (size_t)BASE_NAMES * TOKEN_MAX_BYTES <=
                   JOB_STATE_BYTES,
               "the longest names of the base section fit");
_Static_assert(2 * TOKEN_MAX_BYTES <= NAMES_BYTES, "the names of a result fit");

void job_state_redact_token(const char *token, char name[TOKEN_MAX_BYTES + 1]) {
    const size_t at = strlen(OWN_FORM);

    *name = '\0';
    if (token && text_begins(token, OWN_FORM) &&
        strspn(token + at, "0123456789abcdef") == RANDOM_DIGITS &&
        token[at + RANDOM_DIGITS] == ':' &&
        text_copy(name, TOKEN_MAX_BYTES + 1, token, strlen(token)))
        memset(name + at, '0', RANDOM_DIGITS);
}

void job_state_record_death(struct job_state *job_state, const char *token, int64_t since_ms) {
    job_state->exists = job_state->history.died = true;
    job_state->history.died_since_ms = since_ms > 0 ? since_ms : 0;
    job_state_redact_token(token, job_state->history.dead);
}

void job_state_clear_death(struct job_state *job_state) {
    job_state->history.died = false;
    job_state->history.died_since_ms = 0;
    job_state->history.dead[0] = '\0';
}

int64_t job_state_last_event_ms(const struct job_state *job_state) {
    const struct last_result *history = &job_state->history;
    const int64_t times[] = {history->skip_ms, history->held_back_ms, history->superseded_ms,
                             history->died_since_ms, job_state->granted.rank.start_us / 1000};
    int64_t last_ms = clock_after(history->last.started_ms, history->last.duration_ms);

    for (size_t i = 0; i < sizeof times / sizeof *times; i++)
        last_ms = times[i] > last_ms ? times[i] : last_ms;
    return last_ms;
}

/* ---- writing ---- */

/* Returns the length of `name` without the last character of its note, which is percent-encoded
 * UTF-8. Returns 0 if the note is empty. */
static uint16_t drop_last_note_char(const char *name, uint16_t length) {
    bool goes_on; /* the removed byte was a UTF-8 continuation byte */

    do {
        bool is_escape = length > 3 && name[length - 3] == '%';

        if (name[length - 1] == ':')
            return 0;
        goes_on = is_escape && strchr("89AB", name[length - 2]);
        length = (uint16_t)(length - (is_escape ? 3 : 1));
    } while (goes_on);
    return length;
}

static void truncate_names_to_fit(const char *const names[NAMES], uint16_t lengths[NAMES]) {
    size_t used = 0;

    for (unsigned i = 0; i < NAMES; i++)
        used += lengths[i] = (uint16_t)strlen(names[i]);
    while (used > NAMES_BYTES) {
        unsigned longest = WAITER;

        for (unsigned i = WAITER; i < NAMES; i++)
            longest = lengths[i] > lengths[longest] ? i : longest;
        used -= lengths[longest];
        used += lengths[longest] = drop_last_note_char(names[longest], lengths[longest]);
    }
}

static struct base_section build_base_fields(const struct job_state *job_state, uint64_t sequence) {
    const struct last_result *history = &job_state->history;
    struct base_section base = {.head = {.magic = base_magic, .sequence = sequence},
                                .accounted = job_state->accounted,
                                .started_ms = history->last.started_ms,
                                .duration_ms = history->last.duration_ms,
                                .fence = history->last.fence,
                                .success_ms = history->success_ms,
                                .skip_ms = history->skip_ms,
                                .skips = history->skips,
                                .last_skip_hash = job_state->last_skip_hash,
                                .preempt_fence = job_state->preempt_fence,
                                .stopped_id = job_state->stopped_id,
                                .stopped_fence = job_state->stopped_fence,
                                .status = (int16_t)history->last.status};

    memcpy(base.outcome, history->last.outcome, strlen(history->last.outcome));
    memcpy(base.latest_id, job_state->latest_id, strlen(job_state->latest_id));
    return base;
}

static struct extension_section build_extension_fields(const struct job_state *job_state,
                                                       uint64_t sequence) {
    const struct last_result *history = &job_state->history;
    const struct rank *waiter = &job_state->waiter.rank, *granted = &job_state->granted.rank;
    struct extension_section extension = {.head = {.magic = extension_magic, .sequence = sequence},
                                          .fence = history->last.fence,
                                          .skips = history->skips,
                                          .latest_id = text_hash(job_state->latest_id,
                                                                 strlen(job_state->latest_id)),
                                          .held_back_ms = history->held_back_ms,
                                          .superseded_ms = history->superseded_ms,
                                          .died_since_ms = history->died_since_ms,
                                          .preempted_fence = job_state->preempted_fence,
                                          .reported_fence = job_state->reported_fence,
                                          .lapsed_fence = job_state->lapsed_fence,
                                          .waiter_us = waiter->start_us,
                                          .granted_us = granted->start_us,
                                          .waiter_serial = waiter->serial,
                                          .granted_serial = granted->serial,
                                          .flags = (history->died ? DIED : 0) |
                                                   (waiter->has_serial ? WAITER_HAS_SERIAL : 0) |
                                                   (granted->has_serial ? GRANTED_HAS_SERIAL : 0)};

    for (unsigned i = 0; i < JOB_STATE_BELLS; i++)
        memcpy(extension.bells[i], job_state->bells[i], strlen(job_state->bells[i]));
    return extension;
}

/* Returns the checksum of the base section. `names` is the total length of its names, which follow
 * the struct. In the extension section, the names precede the struct. */
static uint64_t base_section_checksum(const char *bytes, size_t names) {
    return text_hash(bytes + CHECKSUM_BYTES, sizeof(struct base_section) + names - CHECKSUM_BYTES);
}

static uint64_t extension_section_checksum(const char *bytes, size_t names) {
    return text_hash(bytes + EXTENSION_AT + CHECKSUM_BYTES,
                     sizeof(struct extension_section) - CHECKSUM_BYTES) ^
           text_hash(bytes + EXTENSION_AT - names, names);
}

void job_state_encode(char to[JOB_STATE_BYTES], const struct job_state *job_state,
                      uint64_t sequence) {
    const char *const names[NAMES] = NAMES_OF(job_state);
    struct base_section base = build_base_fields(job_state, sequence);
    struct extension_section extension = build_extension_fields(job_state, sequence);
    size_t base_name_bytes = 0, extension_name_bytes = 0;
    uint16_t lengths[NAMES];

    truncate_names_to_fit(names, lengths);
    memcpy(base.lengths, lengths, sizeof base.lengths);
    memcpy(extension.lengths, lengths + BASE_NAMES, sizeof extension.lengths);
    memset(to, 0, JOB_STATE_BYTES);
    memcpy(to, &base, sizeof base);
    memcpy(to + EXTENSION_AT, &extension, sizeof extension);
    for (unsigned i = 0; i < BASE_NAMES; base_name_bytes += lengths[i++])
        memcpy(to + sizeof base + base_name_bytes, names[i], lengths[i]);
    for (unsigned i = BASE_NAMES; i < NAMES; extension_name_bytes += lengths[i++])
        memcpy(to + EXTENSION_AT - extension_name_bytes - lengths[i], names[i], lengths[i]);
    base.head.checksum = base_section_checksum(to, base_name_bytes);
    extension.head.checksum = extension_section_checksum(to, extension_name_bytes);
    memcpy(to, &base.head.checksum, CHECKSUM_BYTES);
    memcpy(to + EXTENSION_AT, &extension.head.checksum, CHECKSUM_BYTES);
}

/* ---- reading ---- */

/* Returns the sum of the lengths. The sum is at least JOB_STATE_BYTES if one length is invalid. */
static size_t sum_lengths(const uint16_t lengths[], unsigned count) {
    size_t total = 0;

    for (unsigned i = 0; i < count; i++)
        total += lengths[i] > TOKEN_MAX_BYTES ? JOB_STATE_BYTES : lengths[i];
    return total;
}

/* Validates every field, because any user with write access may have written it, and `vlock status`
 * prints the outcome. */
static bool base_fields_are_valid(const struct base_section *base, const char *bytes) {
    size_t length = strnlen(base->outcome, sizeof base->outcome);
    size_t names = sum_lengths(base->lengths, BASE_NAMES);

    return base->head.magic == base_magic && length < sizeof base->outcome &&
           strspn(base->outcome, "abcdefghijklmnopqrstuvwxyz-") == length && base->status >= -1 &&
           base->status <= UINT8_MAX && base->started_ms >= 0 && base->duration_ms >= 0 &&
           base->success_ms >= 0 && base->skip_ms >= 0 && names < JOB_STATE_BYTES &&
           base->head.checksum == base_section_checksum(bytes, names);
}

static bool decode_base_fields(const char *bytes, struct job_state *out) {
    char *const names[NAMES] = NAMES_OF(out);
    struct last_result *history = &out->history;
    struct base_section base;

    memcpy(&base, bytes, sizeof base);
    if (!base_fields_are_valid(&base, bytes))
        return false;
    history->has_run = *base.outcome != '\0';
    history->last.status = base.status;
    history->last.started_ms = base.started_ms;
    history->last.duration_ms = base.duration_ms;
    history->last.fence = base.fence;
    history->success_ms = base.success_ms;
    history->skip_ms = base.skip_ms;
    history->skips = base.skips;
    out->accounted = base.accounted;
    out->last_skip_hash = base.last_skip_hash;
    out->preempt_fence = base.preempt_fence;
    out->stopped_id = base.stopped_id;
    out->stopped_fence = base.stopped_fence;
    memcpy(history->last.outcome, base.outcome, sizeof base.outcome);
    memcpy(out->latest_id, base.latest_id, sizeof base.latest_id);
    bytes += sizeof base;
    for (unsigned i = 0; i < BASE_NAMES; bytes += base.lengths[i++])
        memcpy(names[i], bytes, base.lengths[i]);
    return true;
}

static bool extension_fields_are_valid(const struct extension_section *extension,
                                       const char *bytes) {
    size_t names = sum_lengths(extension->lengths, NAMES - BASE_NAMES);

    return extension->head.magic == extension_magic && extension->held_back_ms >= 0 &&
           extension->superseded_ms >= 0 && extension->died_since_ms >= 0 &&
           extension->waiter_us >= 0 && extension->granted_us >= 0 && names <= NAMES_BYTES &&
           extension->head.checksum == extension_section_checksum(bytes, names);
}

/* Decodes the extension section. Call it after decode_base_fields(). FIFO
 * names are validated, because they become part of a file name. */
static bool decode_extension_fields(const char *bytes, struct job_state *out) {
    char *const names[NAMES] = NAMES_OF(out);
    struct last_result *history = &out->history;
    struct extension_section extension;

    memcpy(&extension, bytes + EXTENSION_AT, sizeof extension);
    if (!extension_fields_are_valid(&extension, bytes))
        return false;
    history->held_back_ms = extension.held_back_ms;
    history->superseded_ms = extension.superseded_ms;
    history->died = extension.flags & DIED;
    history->died_since_ms = extension.died_since_ms;
    out->preempted_fence = extension.preempted_fence;
    out->reported_fence = extension.reported_fence;
    out->lapsed_fence = extension.lapsed_fence;
    out->granted.rank = (struct rank){extension.granted_us, extension.flags & GRANTED_HAS_SERIAL,
                                      extension.granted_serial};
    for (unsigned i = 0; i < JOB_STATE_BELLS; i++) {
        memcpy(out->bells[i], extension.bells[i], DOORBELL_NAME_BYTES);
        if (strspn(out->bells[i], "0123456789abcdef") != DOORBELL_NAME_BYTES)
            out->bells[i][0] = '\0';
    }
    bytes += EXTENSION_AT;
    for (unsigned i = 0; i < NAMES - BASE_NAMES; i++)
        memcpy(names[BASE_NAMES + i], bytes -= extension.lengths[i], extension.lengths[i]);
    if (extension.latest_id == text_hash(out->latest_id, strlen(out->latest_id)))
        out->waiter.rank = (struct rank){extension.waiter_us, extension.flags & WAITER_HAS_SERIAL,
                                         extension.waiter_serial};
    if (extension.skips != history->skips)
        history->blocked_by[0] = '\0';
    if (extension.fence != history->last.fence)
        job_state_clear_death(out);
    return true;
}

/* Calls `read_part` for the section at offset `at` in the newer of the file's two record slots, and
 * falls back to the older slot if that fails. Skips a section that is newer than `sequence`. */
static bool decode_section_from_newest_slot(const char *const both[2], size_t at, uint64_t sequence,
                                            bool (*read_part)(const char *, struct job_state *),
                                            struct job_state *out) {
    struct head heads[2];
    bool newer;

    memcpy(&heads[0], both[0] + at, sizeof heads[0]);
    memcpy(&heads[1], both[1] + at, sizeof heads[1]);
    newer = heads[1].sequence > heads[0].sequence;
    return (heads[newer].sequence <= sequence && read_part(both[newer], out)) ||
           (heads[!newer].sequence <= sequence && read_part(both[!newer], out));
}

void job_state_decode(const char *const both[2], uint64_t sequence, struct job_state *out) {
    out->exists = decode_section_from_newest_slot(both, 0, sequence, decode_base_fields, out);
    if (out->exists)
        decode_section_from_newest_slot(both, EXTENSION_AT, sequence, decode_extension_fields, out);
}
