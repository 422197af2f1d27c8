/* set.c - keeps track of which locks of a set are ours. */
#include "lock/set.h"

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "lock/last_result.h"

void set_init(struct lock_set *set, struct set_member *members, unsigned count,
              enum set_kind kind) {
    *set = (struct lock_set){
        .members = members, .count = count, .kind = kind, .all = members, .all_count = count};
}

void set_choose(struct lock_set *set, struct set_member *member) {
    if (set->kind != SET_ANY)
        return;
    set->kind = SET_ALL;
    set->members = member;
    set->count = 1;
    for (unsigned i = 0; i < set->all_count; i++)
        if (lock_is_acquiring(&set->all[i].lock))
            lock_cancel(&set->all[i].lock);
}

bool set_is_spare(const struct lock_set *set, const struct set_member *member) {
    return set->kind == SET_ANY || (set->all_count > set->count && member != set->members);
}

void set_withdraw_again(struct lock_set *set) {
    for (unsigned i = 0; i < set->all_count; i++) {
        struct lock *lock = &set->all[i].lock;

        if (set_is_spare(set, &set->all[i]) && lock->fsm.state == FSM_WITHDRAWN &&
            lock_end_is_unconfirmed(lock))
            lock_resend_release_or_withdrawal(lock, 0);
    }
}

static bool is_semaphore_slots(const struct lock_set *set) {
    return set->kind == SET_SLOTS;
}

unsigned set_count_names(const struct lock_set *set) {
    return is_semaphore_slots(set) ? 1 : set->count;
}

bool set_member_prints_messages(const struct lock_set *set, const struct set_member *member) {
    return !is_semaphore_slots(set) || member == set_lead_member(set);
}

bool set_slot_failed_like_previous(const struct lock_set *set, const struct set_member *member) {
    enum outcome outcome = member->released.outcome;

    return is_semaphore_slots(set) && member != set->members && outcome != DONE &&
           outcome != LOST && outcome == member[-1].released.outcome;
}

struct lock *set_next_lock_to_acquire(const struct lock_set *set) {
    struct lock *next = NULL;

    for (unsigned i = 0; i < set->count; i++) {
        struct set_member *member = &set->members[i];

        if (member->state != MEMBER_HELD &&
            (!next || strcmp(member->lock.at->key, next->at->key) < 0))
            next = &member->lock;
    }
    return next;
}

struct set_member *set_lead_member(const struct lock_set *set) {
    struct set_member *lead = set->members;

    for (unsigned i = 1; is_semaphore_slots(set) && i < set->count; i++)
        if (set->members[i].lock.fence > lead->lock.fence)
            lead = &set->members[i];
    return lead;
}

const char *set_format_slot_list(const unsigned *slots, unsigned count,
                                 char text[SET_SLOTS_BYTES]) {
    unsigned last = 0;
    int used = 0;

    for (;;) {
        unsigned next = 0;

        for (unsigned i = 0; i < count; i++)
            if (slots[i] > last && (!next || slots[i] < next))
                next = slots[i];
        if (!next)
            return last ? text : NULL;
        used += snprintf(text + used, SET_SLOTS_BYTES - (size_t)used, last ? ",%u" : "%u", next);
        last = next;
    }
}

const char *set_format_slots(const struct lock_set *set, char text[SET_SLOTS_BYTES]) {
    unsigned count = is_semaphore_slots(set) ? set->count : 1, slots[SET_MEMBERS_MAX];

    for (unsigned i = 0; i < count; i++)
        slots[i] = set->members[i].lock.slot;
    return set_format_slot_list(slots, count, text);
}

const char *set_format_pool_slots(const struct lock_set *set, char text[SET_SLOTS_BYTES]) {
    return is_semaphore_slots(set) ? set_format_slots(set, text) : NULL;
}

struct set_member *set_job_member(const struct lock_set *set) {
    struct set_member *member = set->members;

    while (member->lock.beside_job)
        member++;
    return member;
}

static void on_released(struct set_member *member, const struct store_event *by) {
    struct lock *lock = &member->lock;

    /* We tried to let the lock expire later (--hold-for), but `vlock stop` has revoked it, so
     * release it instead. Do the same for any shared lock that seems lost: the answer may describe
     * another holder, and so not show that we were stopped. */
    if (lock->leaves_ms && by->outcome == LOST && (by->answer.grant.stopping || lock->limit > 1)) {
        lock_let_expire(lock, 0, lock->fsm.answer_by_ms); /* only a release frees a stopped lock */
        return;
    }
    member->state = MEMBER_FREE;
    member->released = *by;
}

static void on_lost(struct set_member *member, const struct store_event *by) {
    bool is_stopped = by->answer.grant.stopping || by->answer.loss_reason == LOSS_REASON_STOPPED;

    member->state = is_stopped ? MEMBER_STOPPED : MEMBER_FREE;
    member->released = *by;
}

void set_on_event(struct lock_set *set, const struct lock_event *event) {
    const struct store_event *by = &event->by;

    for (unsigned i = 0; i < set->count; i++) {
        struct set_member *member = &set->members[i];

        if (&member->lock != event->lock)
            continue;
        if (event->type == LOCK_ACQUIRED)
            member->state = MEMBER_HELD;
        if (event->type == LOCK_LOST && by->type == STORE_ANSWERED && by->outcome == LOST)
            on_lost(member, by);
        if (event->type == LOCK_RELEASED)
            on_released(member, by);
    }
    if (event->type == LOCK_RENEWED)
        set_withdraw_again(set);
}

bool set_has_state(const struct lock_set *set, enum member_state state) {
    for (unsigned i = 0; i < set->count; i++)
        if (set->members[i].state == state)
            return true;
    return false;
}

const struct lock *set_first_lock_to_expire(const struct lock_set *set) {
    const struct set_member *first = set->members;

    for (unsigned i = 1; i < set->count; i++) {
        const struct set_member *member = &set->members[i];

        if (member->state == MEMBER_HELD &&
            (first->state != MEMBER_HELD ||
             member->lock.fsm.lease.ends_ms < first->lock.fsm.lease.ends_ms))
            first = member;
    }
    return &first->lock;
}

int64_t set_renews_at_ms(const struct lock_set *set) {
    int64_t at_ms = CLOCK_NEVER;

    for (unsigned i = 0; i < set->count; i++)
        if (set->members[i].state == MEMBER_HELD)
            at_ms = clock_earlier(at_ms, set->members[i].lock.fsm.lease.renew_at_ms);
    return at_ms;
}

bool set_is_renewing(const struct lock_set *set) {
    for (unsigned i = 0; i < set->count; i++)
        if (set->members[i].lock.fsm.state == FSM_RENEWING)
            return true;
    return false;
}

void set_watch_for_loss(struct lock_set *set) {
    for (unsigned i = 0; i < set->count; i++)
        if (set->members[i].state == MEMBER_HELD)
            lock_watch_for_loss(&set->members[i].lock);
}

void set_renew_now(struct lock_set *set) {
    for (unsigned i = 0; i < set->count; i++)
        if (set->members[i].state == MEMBER_HELD)
            lock_renew_by(&set->members[i].lock, 0);
}

void set_adjust_result_after_loss(const struct lock_set *set, struct run_end *end,
                                  int64_t *hold_until) {
    if (!is_semaphore_slots(set))
        return;
    *hold_until = 0;
    if (set_has_state(set, MEMBER_STOPPED) || set_has_state(set, MEMBER_FREE))
        last_result_set_no_run(end);
}

bool set_omit_result_of_unstarted_run(const struct lock_set *set, struct run_end *end) {
    if (is_semaphore_slots(set))
        last_result_set_no_run(end);
    return is_semaphore_slots(set);
}

bool set_has_result(const struct lock_set *set) {
    for (unsigned i = 0; i < set->count; i++) {
        const struct set_member *member = &set->members[i];

        if (member->lock.fsm.state == FSM_RELEASED &&
            (member->released.outcome == DONE || member->released.outcome == UNSURE))
            return true;
    }
    return false;
}

static void release_member(struct set_member *member, int64_t leave_ms, int64_t deadline_ms) {
    bool pauses = member->lock.job && member->lock.job->pause;

    if (member->state == MEMBER_FREE)
        return;
    lock_let_expire(&member->lock, member->state == MEMBER_STOPPED && !pauses ? 0 : leave_ms,
                    deadline_ms);
    member->state = MEMBER_RELEASING;
}

/* Releases the slot with the highest fencing token last: each slot records the run's result, and
 * the store keeps the last one. */
void set_release(struct lock_set *set, int64_t leave_ms, int64_t deadline_ms) {
    struct set_member *last =
        is_semaphore_slots(set) ? set_lead_member(set) : &set->members[set->count - 1];

    for (unsigned i = 0; i < set->count; i++)
        if (&set->members[i] != last)
            release_member(&set->members[i], leave_ms, deadline_ms);
    release_member(last, leave_ms, deadline_ms);
}
