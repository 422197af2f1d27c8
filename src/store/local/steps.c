/* steps.c - records and reads the failed steps of a lock. */
#include "store/local/steps.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "store/local/grant.h"

enum { STATUS_AT = 1, FENCE_AT = 3, GRANTS_AT = 19, END_AT = REQUEST_ID_BYTES };

#define GRANTS_MASK (((uint64_t)1 << 4 * (END_AT - GRANTS_AT)) - 1)

/* Returns the offset of the first entry of record->freed that begins with `start`, or -1. */
static int find_entry(const struct record *record, const char *start) {
    for (size_t at = 0; strlen(record->freed + at) >= END_AT; at += END_AT)
        if (text_begins(record->freed + at, start))
            return (int)at;
    return -1;
}

static void remove_entry(struct record *record, const char *start) {
    int at = find_entry(record, start);

    if (at >= 0)
        memmove(record->freed + at, record->freed + at + END_AT,
                strlen(record->freed + at + END_AT) + 1);
}

static const char *format_last_has_failed(const struct record *record, char text[END_AT + 1]) {
    snprintf(text, END_AT + 1, "!%0*" PRIx64, END_AT - 1, record->fence);
    return text;
}

void local_step_record_end(struct local_txn *txn) {
    const struct run_end *end = &txn->request->job.result;
    struct record *record = &txn->record;
    char text[END_AT + 1];

    if (end->status > 0) {
        snprintf(text, sizeof text, "?%02x%016" PRIx64 "%013" PRIx64, (uint8_t)end->status,
                 local_current_grant_fence(txn), record->grants & GRANTS_MASK);
        remove_entry(record, "?");
        record_add_freed_entry(record, text);
    }
    if (end->status > 0 && txn->share) {
        txn->share->step_status = (uint8_t)end->status;
        txn->group_changed = true;
    }
    /* This entry comes first, because a long pause pushes the last ones out of the record. */
    remove_entry(record, format_last_has_failed(record, text));
    if (txn->unless.ms && end->ending != RUN_SUCCEEDED)
        record_add_freed_entry(record, text);
    txn->write = WRITE_REQUIRED;
}

bool local_step_prevents_release(const struct local_txn *txn) {
    char text[END_AT + 1];

    return txn->unless.ms &&
           find_entry(&txn->record, format_last_has_failed(&txn->record, text)) >= 0;
}

/* Returns the number between two offsets of the '?' entry; 0 if there is no such entry. */
static uint64_t read_number(const struct record *record, size_t from, size_t to) {
    int at = find_entry(record, "?");
    char digits[END_AT] = "";

    if (at >= 0)
        memcpy(digits, record->freed + at + from, to - from);
    return strspn(digits, "0123456789abcdef") == to - from ? strtoull(digits, NULL, 16) : 0;
}

int local_step_status(const struct local_txn *txn, uint64_t fence) {
    const struct share *share = local_find_share_by_fence(txn, fence);

    if (read_number(&txn->record, FENCE_AT, GRANTS_AT) == fence)
        return (int)read_number(&txn->record, STATUS_AT, FENCE_AT);
    return share ? share->step_status : 0;
}

/* Copies the holder's name from the event of the grant with this fence, if there is one. */
static void find_holder_in_events(const struct local_txn *txn, uint64_t fence,
                                  char name[TOKEN_MAX_BYTES + 1]) {
    struct eventfile file;
    struct event event;

    eventfile_open(&txn->store->dir, txn->file->name, O_RDONLY, &file);
    for (unsigned i = 0; i < file.count; i++)
        if (eventfile_parse_line(file.lines[i], &event) && event_ends_grant(event.kind) &&
            event.of.fence == fence)
            stpcpy(name, event.of.who);
    if (file.fd >= 0)
        close(file.fd);
}

void local_step_read(const struct local_txn *txn, uint64_t open_grants, struct failed_step *out) {
    const struct record *record = &txn->record;
    uint64_t fence = read_number(record, FENCE_AT, GRANTS_AT);
    uint64_t later = (record->grants - read_number(record, GRANTS_AT, END_AT)) & GRANTS_MASK;
    const struct share *share = local_find_share_by_fence(txn, fence);
    const char *token = share ? share->token : fence == record->fence ? record->token : "";

    if (!fence || fence >= RECORD_FENCE_MAX || later > open_grants)
        return;
    *out = (struct failed_step){.status = local_step_status(txn, fence),
                                .is_over = !open_grants || (later && !txn->group),
                                .fence = fence};
    job_state_redact_token(store_is_pause(token) ? NULL : token, out->who);
    if (!*out->who)
        find_holder_in_events(txn, fence, out->who);
}

void local_step_forget(struct local_txn *txn) {
    remove_entry(&txn->record, "?");
    for (unsigned i = 0; txn->group && i < txn->group->count; i++)
        txn->group->rows[i].step_status = 0;
}
