/* journal.c - the bytes of a journal. */
#include "store/local/journal.h"

#include <string.h>

#include "base/text.h"

static const uint64_t magic = 0x316e726a6b6c76; /* "vlkjrn1" on a little-endian machine */

enum { WHO, BY, LATEST, NAMES, CHECKSUM_BYTES = 8 };

struct stored {
    uint64_t checksum;
    uint64_t magic;
    uint64_t sequence;
    uint64_t accounted;
    int64_t started_ms;
    int64_t duration_ms;
    uint64_t fence;
    int64_t success_ms;
    int64_t skip_ms;
    uint64_t skips;
    uint64_t skipper;
    uint64_t preempt_fence;
    uint64_t stopped_id;
    uint64_t stopped_fence;
    int16_t status;
    uint16_t lengths[NAMES];
    char outcome[RUN_OUTCOME_BYTES]; /* empty: there is no result */
    char latest_id[REQUEST_ID_BYTES];
};

_Static_assert(sizeof(struct stored) == 176, "the layout has no padding");
_Static_assert(sizeof(struct stored) + (size_t)NAMES * TOKEN_MAX_BYTES <= JOURNAL_BYTES,
               "the longest names fit");

size_t journal_encode(char to[JOURNAL_BYTES], const struct journal *journal, uint64_t sequence) {
    const struct history *history = &journal->history;
    const char *const names[NAMES] = {history->last.who, history->last.by, journal->latest};
    struct stored stored = {.magic = magic,
                            .sequence = sequence,
                            .accounted = journal->accounted,
                            .started_ms = history->last.started_ms,
                            .duration_ms = history->last.duration_ms,
                            .fence = history->last.fence,
                            .success_ms = history->success_ms,
                            .skip_ms = history->skip_ms,
                            .skips = history->skips,
                            .skipper = journal->skipper,
                            .preempt_fence = journal->preempt_fence,
                            .stopped_id = journal->stopped_id,
                            .stopped_fence = journal->stopped_fence,
                            .status = (int16_t)history->last.status};
    size_t used = sizeof stored;

    memcpy(stored.outcome, history->last.outcome, strlen(history->last.outcome));
    memcpy(stored.latest_id, journal->latest_id, strlen(journal->latest_id));
    for (unsigned i = 0; i < NAMES; i++) {
        stored.lengths[i] = (uint16_t)strlen(names[i]);
        memcpy(to + used, names[i], stored.lengths[i]);
        used += stored.lengths[i];
    }
    memcpy(to, &stored, sizeof stored);
    stored.checksum = text_hash(to + CHECKSUM_BYTES, used - CHECKSUM_BYTES);
    memcpy(to, &stored.checksum, CHECKSUM_BYTES);
    return used;
}

/* Any user that may write the file may have written it, and `status` prints the outcome. */
static bool is_valid(const struct stored *stored, const char *bytes) {
    size_t used = sizeof *stored, length = strnlen(stored->outcome, sizeof stored->outcome);

    if (stored->magic != magic || length == sizeof stored->outcome ||
        strspn(stored->outcome, "abcdefghijklmnopqrstuvwxyz-") != length || stored->status < -1 ||
        stored->status > UINT8_MAX || stored->started_ms < 0 || stored->duration_ms < 0 ||
        stored->success_ms < 0 || stored->skip_ms < 0)
        return false;
    for (unsigned i = 0; i < NAMES; i++) {
        if (stored->lengths[i] > TOKEN_MAX_BYTES)
            return false;
        used += stored->lengths[i];
    }
    return stored->checksum == text_hash(bytes + CHECKSUM_BYTES, used - CHECKSUM_BYTES);
}

static void decode(const struct stored *stored, const char *bytes, struct journal *out) {
    char *const names[NAMES] = {out->history.last.who, out->history.last.by, out->latest};

    *out = (struct journal){.exists = true,
                            .history = {.has_run = *stored->outcome != '\0',
                                        .last = {.status = stored->status,
                                                 .started_ms = stored->started_ms,
                                                 .duration_ms = stored->duration_ms,
                                                 .fence = stored->fence},
                                        .success_ms = stored->success_ms,
                                        .skip_ms = stored->skip_ms,
                                        .skips = stored->skips},
                            .accounted = stored->accounted,
                            .skipper = stored->skipper,
                            .preempt_fence = stored->preempt_fence,
                            .stopped_id = stored->stopped_id,
                            .stopped_fence = stored->stopped_fence};
    memcpy(out->history.last.outcome, stored->outcome, sizeof stored->outcome);
    memcpy(out->latest_id, stored->latest_id, sizeof stored->latest_id);
    bytes += sizeof *stored;
    for (unsigned i = 0; i < NAMES; i++) {
        memcpy(names[i], bytes, stored->lengths[i]);
        bytes += stored->lengths[i];
    }
}

void journal_decode(const char *const both[2], uint64_t sequence, struct journal *out) {
    struct stored stored[2];

    memcpy(&stored[0], both[0], sizeof stored[0]);
    memcpy(&stored[1], both[1], sizeof stored[1]);
    for (unsigned tries = 0, at = stored[1].sequence > stored[0].sequence; tries < 2; tries++) {
        if (stored[at].sequence <= sequence && is_valid(&stored[at], both[at])) {
            decode(&stored[at], both[at], out);
            return;
        }
        at = !at;
    }
}
