/* verbs.c - carries out the requests of store.h in the record. */
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "store/local/internal.h"

/* Returns the time left; 0 if the lease has expired, but its holder lives. */
static int64_t time_left(const struct local_step *step) {
    int64_t left_ms = step->record.expires_ms - step->host_ms;

    return left_ms > 0 ? left_ms : 0;
}

/* A lock that its holder or an operator gives up goes to the first waiter. */
static void let_go(struct local_step *step) {
    step->record.claims = 0;
    if (!local_queue_hand_off(step))
        local_grant_none(step);
}

static bool granted_to_id(const struct local_step *step) {
    return step->ours && strcmp(step->record.grant_id, step->request->id) == 0;
}

/* Returns true if our token holds the lock. If the holder itself asks, the id must match, too:
 * another process may have the same token. */
static bool is_ours(const struct local_step *step) {
    const struct request *request = step->request;
    bool by_holder = request->id && (request->kind == ASK_RENEW || request->kind == ASK_RELEASE);

    return by_holder ? granted_to_id(step) : step->ours;
}

static enum outcome refuse_unknown_waiter(const struct local_step *step) {
    return error_set(step->why, FAILED, EXIT_PROTOCOL,
                     "another version of vlock wrote a waiter into '%s/%s': " LOCAL_OTHER_VERSION,
                     step->store->dir.path, step->file->name);
}

static enum outcome acquire(struct local_step *step) {
    struct record *record = &step->record;

    /* The lock is ours already: the request was sent again, or it confirms a claim. The id decides,
     * as two processes may have the same token. */
    if (granted_to_id(step)) {
        record->claims = 0;
        record->bell[0] = '\0';
        local_grant_ttl(step, step->request->ttl_ms);
        local_grant_show_life(step);
        return DONE;
    }
    if (!step->held && local_queue_turn(step)) {
        if (local_grant_fence(step, step->request->id) != DONE)
            return FAILED;
        local_grant_to(step, step->request->token);
        local_grant_ttl(step, step->request->ttl_ms);
        local_grant_show_life(step);
        local_queue_tell_first(step);
        return DONE;
    }
    if (!step->held && step->unknown_waiter) /* it is that waiter's turn */
        return refuse_unknown_waiter(step);
    return step->request->waits ? local_queue_stay(step) : HELD;
}

static enum outcome withdraw(struct local_step *step) {
    if (granted_to_id(step)) {
        step->record.bell[0] = '\0';
        let_go(step);
    } else {
        local_queue_leave(step);
    }
    return DONE;
}

static enum outcome release(struct local_step *step) {
    if (!is_ours(step))
        return LOST;
    if (step->request->tell)
        record_note_freed(&step->record, step->record.grant_id);
    let_go(step);
    return DONE;
}

/* As a release, but the asker is neither the holder nor has its token. */
static enum outcome break_lock(struct local_step *step) {
    const struct request *request = step->request;

    if (!step->ours || (request->fence && request->fence != step->record.fence))
        return LOST;
    let_go(step);
    return DONE;
}

static enum outcome peek(struct local_step *step) {
    if (step->request->waiters)
        local_queue_list(step);
    if (step->unknown_waiter)
        return refuse_unknown_waiter(step);
    return step->request->token && !step->ours ? LOST : DONE;
}

static enum outcome extend(struct local_step *step) {
    struct record *record = &step->record;
    int64_t left_ms = time_left(step);

    if (strcmp(record->extend_id, step->request->id) == 0)
        return DONE;
    if (step->request->ttl_ms > TTL_MAX_MS - left_ms)
        return error_set(step->why, FAILED, EXIT_USAGE, STORE_TOO_LONG);
    text_copy(record->extend_id, sizeof record->extend_id, step->request->id,
              strlen(step->request->id));
    local_grant_ttl(step, left_ms + step->request->ttl_ms);
    return DONE;
}

/* EXTEND, RESET, RENEW, and RECOVER of what is still ours. */
static enum outcome prolong(struct local_step *step) {
    if (!is_ours(step))
        return LOST;
    /* The lease was made one without expiry: the holder, which has the id, need not renew it. */
    if (step->record.expires_ms == 0 && step->request->kind == ASK_RENEW && step->request->id) {
        local_grant_show_life(step);
        return DONE;
    }
    if (step->record.expires_ms == 0)
        return error_set(step->why, FAILED, EXIT_DATA, STORE_ENDLESS);
    if (step->request->kind == ASK_EXTEND)
        return extend(step);
    if (step->request->kind != ASK_RENEW || time_left(step) < step->request->ttl_ms)
        local_grant_ttl(step, step->request->ttl_ms);
    if (step->request->alive)
        local_grant_show_life(step);
    else if (lockfile_shows_life(step->file, step->record.fence))
        local_grant_hide_life(
            step); /* the holder itself asks: what is left of the lease must end by time */
    return DONE;
}

/* Acquires a lock again under its old fence, if no other client has held it since its lease
 * expired. An expired lease leaves its token in the file; a release or a withdrawal removes it
 * (local_grant_none()). */
static enum outcome recover(struct local_step *step) {
    const struct record *record = &step->record;

    if (step->held || !*record->token || record->fence == 0 ||
        record->fence != step->request->fence)
        return prolong(step);
    local_grant_to(step, step->request->token);
    local_grant_ttl(step, step->request->ttl_ms);
    return DONE;
}

enum outcome local_carry_out(struct local_step *step) {
    switch (step->request->kind) {
    case ASK_ACQUIRE:
        return acquire(step);
    case ASK_WITHDRAW:
        return withdraw(step);
    case ASK_RELEASE:
        return release(step);
    case ASK_BREAK:
        return break_lock(step);
    case ASK_EXTEND:
    case ASK_RESET:
    case ASK_RENEW:
        return prolong(step);
    case ASK_RECOVER:
        return recover(step);
    case ASK_PEEK:
        return peek(step);
    case ASK_STOP:
    case ASK_ADOPT:
    case ASK_LIST: /* see list.c */
        break;
    }
    return error_set(step->why, FAILED, EXIT_BUG, "unknown request: report this bug");
}
