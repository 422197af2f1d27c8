/* job_state.c - encodes and decodes the job state. */
#include "store/local/job_state.h"

#include <string.h>

#include "base/clock.h"
#include "base/text.h"

#define OWN_FORM "vl1:"

/* "vlkjrn1" and "vlkjrn2" on a little-endian machine */
static const uint64_t front_magic = 0x316e726a6b6c76, back_magic = 0x326e726a6b6c76;

enum { RANDOM_DIGITS = 32, CHECKSUM_BYTES = 8 };
enum { WHO, BY, WAITER, GRANTED, BLOCKED_BY, SUPERSEDER, DEAD, NAMES, FRONT_NAMES = GRANTED };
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

struct front {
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
    uint16_t lengths[FRONT_NAMES];
    char outcome[RUN_OUTCOME_BYTES]; /* empty: there is no result */
    char latest_id[REQUEST_ID_BYTES];
};

struct back {
    struct head head;
    /* Copies of the front's fields; `latest_id` is a text_hash(). */
    uint64_t fence, skips, latest_id;
    int64_t held_back_ms, superseded_ms, died_since_ms;
    uint64_t preempted_fence, reported_fence, lapsed_fence;
    int64_t waiter_us, granted_us;
    uint64_t waiter_serial, granted_serial;
    uint64_t flags;
    uint16_t lengths[NAMES - FRONT_NAMES];
    char bells[JOB_STATE_BELLS][DOORBELL_NAME_BYTES];
};

enum {
    BACK_AT = JOB_STATE_BYTES - sizeof(struct back),
    NAMES_BYTES = BACK_AT - sizeof(struct front)
};

_Static_assert(sizeof(struct front) == 176 && sizeof(struct back) == 208, "there is no padding");
_Static_assert(sizeof(struct front) + (size_t)FRONT_NAMES * TOKEN_MAX_BYTES <= JOB_STATE_BYTES,
               "the longest names of 0.2.0 fit");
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

static struct front build_front_section(const struct job_state *job_state, uint64_t sequence) {
    const struct last_result *history = &job_state->history;
    struct front front = {.head = {.magic = front_magic, .sequence = sequence},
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

    memcpy(front.outcome, history->last.outcome, strlen(history->last.outcome));
    memcpy(front.latest_id, job_state->latest_id, strlen(job_state->latest_id));
    return front;
}

static struct back build_back_section(const struct job_state *job_state, uint64_t sequence) {
    const struct last_result *history = &job_state->history;
    const struct rank *waiter = &job_state->waiter.rank, *granted = &job_state->granted.rank;
    struct back back = {.head = {.magic = back_magic, .sequence = sequence},
                        .fence = history->last.fence,
                        .skips = history->skips,
                        .latest_id = text_hash(job_state->latest_id, strlen(job_state->latest_id)),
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
        memcpy(back.bells[i], job_state->bells[i], strlen(job_state->bells[i]));
    return back;
}

/* Returns the checksum of the front part. `names` is the total length of its names, which follow
 * the struct. In the back part, the names precede the struct. */
static uint64_t front_checksum(const char *bytes, size_t names) {
    return text_hash(bytes + CHECKSUM_BYTES, sizeof(struct front) + names - CHECKSUM_BYTES);
}

static uint64_t back_checksum(const char *bytes, size_t names) {
    return text_hash(bytes + BACK_AT + CHECKSUM_BYTES, sizeof(struct back) - CHECKSUM_BYTES) ^
           text_hash(bytes + BACK_AT - names, names);
}

void job_state_encode(char to[JOB_STATE_BYTES], const struct job_state *job_state,
                      uint64_t sequence) {
    const char *const names[NAMES] = NAMES_OF(job_state);
    struct front front = build_front_section(job_state, sequence);
    struct back back = build_back_section(job_state, sequence);
    size_t in_front = 0, in_back = 0;
    uint16_t lengths[NAMES];

    truncate_names_to_fit(names, lengths);
    memcpy(front.lengths, lengths, sizeof front.lengths);
    memcpy(back.lengths, lengths + FRONT_NAMES, sizeof back.lengths);
    memset(to, 0, JOB_STATE_BYTES);
    memcpy(to, &front, sizeof front);
    memcpy(to + BACK_AT, &back, sizeof back);
    for (unsigned i = 0; i < FRONT_NAMES; in_front += lengths[i++])
        memcpy(to + sizeof front + in_front, names[i], lengths[i]);
    for (unsigned i = FRONT_NAMES; i < NAMES; in_back += lengths[i++])
        memcpy(to + BACK_AT - in_back - lengths[i], names[i], lengths[i]);
    front.head.checksum = front_checksum(to, in_front);
    back.head.checksum = back_checksum(to, in_back);
    memcpy(to, &front.head.checksum, CHECKSUM_BYTES);
    memcpy(to + BACK_AT, &back.head.checksum, CHECKSUM_BYTES);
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
static bool front_section_is_valid(const struct front *front, const char *bytes) {
    size_t length = strnlen(front->outcome, sizeof front->outcome);
    size_t names = sum_lengths(front->lengths, FRONT_NAMES);

    return front->head.magic == front_magic && length < sizeof front->outcome &&
           strspn(front->outcome, "abcdefghijklmnopqrstuvwxyz-") == length && front->status >= -1 &&
           front->status <= UINT8_MAX && front->started_ms >= 0 && front->duration_ms >= 0 &&
           front->success_ms >= 0 && front->skip_ms >= 0 && names < JOB_STATE_BYTES &&
           front->head.checksum == front_checksum(bytes, names);
}

static bool decode_front_section(const char *bytes, struct job_state *out) {
    char *const names[NAMES] = NAMES_OF(out);
    struct last_result *history = &out->history;
    struct front front;

    memcpy(&front, bytes, sizeof front);
    if (!front_section_is_valid(&front, bytes))
        return false;
    history->has_run = *front.outcome != '\0';
    history->last.status = front.status;
    history->last.started_ms = front.started_ms;
    history->last.duration_ms = front.duration_ms;
    history->last.fence = front.fence;
    history->success_ms = front.success_ms;
    history->skip_ms = front.skip_ms;
    history->skips = front.skips;
    out->accounted = front.accounted;
    out->last_skip_hash = front.last_skip_hash;
    out->preempt_fence = front.preempt_fence;
    out->stopped_id = front.stopped_id;
    out->stopped_fence = front.stopped_fence;
    memcpy(history->last.outcome, front.outcome, sizeof front.outcome);
    memcpy(out->latest_id, front.latest_id, sizeof front.latest_id);
    bytes += sizeof front;
    for (unsigned i = 0; i < FRONT_NAMES; bytes += front.lengths[i++])
        memcpy(names[i], bytes, front.lengths[i]);
    return true;
}

static bool back_section_is_valid(const struct back *back, const char *bytes) {
    size_t names = sum_lengths(back->lengths, NAMES - FRONT_NAMES);

    return back->head.magic == back_magic && back->held_back_ms >= 0 && back->superseded_ms >= 0 &&
           back->died_since_ms >= 0 && back->waiter_us >= 0 && back->granted_us >= 0 &&
           names <= NAMES_BYTES && back->head.checksum == back_checksum(bytes, names);
}

/* Decodes the back part; call it after decode_front_section(). Bell names are validated, because
 * they become part of a file name. */
static bool decode_back_section(const char *bytes, struct job_state *out) {
    char *const names[NAMES] = NAMES_OF(out);
    struct last_result *history = &out->history;
    struct back back;

    memcpy(&back, bytes + BACK_AT, sizeof back);
    if (!back_section_is_valid(&back, bytes))
        return false;
    history->held_back_ms = back.held_back_ms;
    history->superseded_ms = back.superseded_ms;
    history->died = back.flags & DIED;
    history->died_since_ms = back.died_since_ms;
    out->preempted_fence = back.preempted_fence;
    out->reported_fence = back.reported_fence;
    out->lapsed_fence = back.lapsed_fence;
    out->granted.rank =
        (struct rank){back.granted_us, back.flags & GRANTED_HAS_SERIAL, back.granted_serial};
    for (unsigned i = 0; i < JOB_STATE_BELLS; i++) {
        memcpy(out->bells[i], back.bells[i], DOORBELL_NAME_BYTES);
        if (strspn(out->bells[i], "0123456789abcdef") != DOORBELL_NAME_BYTES)
            out->bells[i][0] = '\0';
    }
    bytes += BACK_AT;
    for (unsigned i = 0; i < NAMES - FRONT_NAMES; i++)
        memcpy(names[FRONT_NAMES + i], bytes -= back.lengths[i], back.lengths[i]);
    if (back.latest_id == text_hash(out->latest_id, strlen(out->latest_id)))
        out->waiter.rank =
            (struct rank){back.waiter_us, back.flags & WAITER_HAS_SERIAL, back.waiter_serial};
    if (back.skips != history->skips)
        history->blocked_by[0] = '\0';
    if (back.fence != history->last.fence)
        job_state_clear_death(out);
    return true;
}

/* Calls `read_part` for the part at offset `at` in the newer of the two slots, and falls back to
 * the older one if that fails. Skips a part that is newer than `sequence`. */
static bool decode_newer_section_copy(const char *const both[2], size_t at, uint64_t sequence,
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
    out->exists = decode_newer_section_copy(both, 0, sequence, decode_front_section, out);
    if (out->exists)
        decode_newer_section_copy(both, BACK_AT, sequence, decode_back_section, out);
}
