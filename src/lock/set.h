/* set.h - the locks of one command: usually one, or several as enum set_kind describes. They share
 * a store, and each has its own lease. Only set.c and src/acquire know the kinds.
 *
 * Nothing here sleeps. The owner passes every event of lock_next() to set_on_event():
 *
 *     FREE --acquired--> HELD --the store says: not ours--> FREE
 *                          |  --the store says: stopped---> STOPPED
 *     HELD, STOPPED --set_release()--> RELEASING --answered, or not in time--> FREE
 *
 * A lock whose lease has expired by our clock stays HELD, because the store may still keep it for
 * us.
 *
 * A run has one result, but each release records it in a separate transaction, and a recorded
 * success cannot be undone. So before a run with several grants releases any, it checks that it
 * still holds all of them (set_find_lost_sync()), and that check decides the result. */
#ifndef VLOCK_LOCK_SET_H
#define VLOCK_LOCK_SET_H

#include <stdbool.h>
#include <stdint.h>

#include "lock/lock.h"

enum { SET_MEMBERS_MAX = 32, SET_SLOTS_BYTES = 256 };

enum member_state {
    MEMBER_FREE,
    MEMBER_HELD,
    MEMBER_STOPPED, /* `vlock stop` has revoked the lock; it stays blocked until we release it */
    MEMBER_RELEASING
};

struct set_member {
    struct lock lock; /* must be first, so that an event's lock can be cast to its member */
    enum member_state state;
    /* The store's event for the last release of this lock, or the event that reported the lock as
     * lost. Its outcome is DONE if neither has happened. */
    struct store_event released;
    struct store_event seen; /* SET_ANY, before set_choose(): the last answer about the holder */
};

enum set_kind {
    SET_ALL, /* one lock, or all of -l. They have one token, and are acquired one after the other in
                the order of their keys, so two sets cannot wait for each other */
    SET_SLOTS, /* --take: slots of one lock, a pool, each with a token of its own */
    SET_ANY    /* --any: locks with one token, of which one is enough: see set_choose() */
};

struct lock_set {
    struct set_member *members; /* in the order in which the user has named them */
    unsigned count;             /* at least 1 */
    enum set_kind kind;
    /* all locks, including those of --any that were not chosen; their indexes never change */
    struct set_member *all;
    unsigned all_count;
};

void set_init(struct lock_set *set, struct set_member *members, unsigned count, enum set_kind kind);

/* For SET_ANY: reduces the set to `member`, which we have acquired. The other members become
 * spares, whose acquires are withdrawn in the background. Does nothing for other kinds. */
void set_choose(struct lock_set *set, struct set_member *member);

/* Returns true if `member`, an element of set->all, is a lock of --any that has not been chosen. */
bool set_is_spare(const struct lock_set *set, const struct set_member *member);

/* For --any: resends each request to withdraw from a lock that we did not choose, if the store has
 * not confirmed it. It is called after each renewal. */
void set_withdraw_again(struct lock_set *set);

/* Returns how many different locks the set has. */
unsigned set_count_names(const struct lock_set *set);

/* Returns true if this member prints the messages about its lock. Of the slots of --take, only the
 * lead member does, to avoid duplicates. */
bool set_member_prints_messages(const struct lock_set *set, const struct set_member *member);

/* Returns true if the release of a slot has failed with the same outcome as that of the previous
 * slot, so that it needs no message of its own. */
bool set_slot_failed_like_previous(const struct lock_set *set, const struct set_member *member);

/* Returns the member that represents the run: the first, or with --take the one with the highest
 * fence. */
struct set_member *set_lead_member(const struct lock_set *set);

/* Writes the slot numbers of --take in ascending order, as in "1,3"; for another set, the slot of
 * the first lock. Returns `text`, or NULL if there is no slot. */
const char *set_format_slots(const struct lock_set *set, char text[SET_SLOTS_BYTES]);

/* Like set_format_slots(), but returns NULL unless the set is from --take. */
const char *set_format_pool_slots(const struct lock_set *set, char text[SET_SLOTS_BYTES]);

/* Formats `slots` like set_format_slots(). `count` is at most SET_MEMBERS_MAX. */
const char *set_format_slot_list(const unsigned *slots, unsigned count, char text[SET_SLOTS_BYTES]);

/* Returns the lock that must be acquired next; NULL if all are HELD. */
struct lock *set_next_lock_to_acquire(const struct lock_set *set);

/* Returns the lock that --once is for. */
struct set_member *set_job_member(const struct lock_set *set);

/* Updates the state of the member that `event` is about. */
void set_on_event(struct lock_set *set, const struct lock_event *event);

/* Returns true if any lock is in this state. */
bool set_has_state(const struct lock_set *set, enum member_state state);

/* Returns the lock whose lease ends first, of those that are HELD if there are any. */
const struct lock *set_first_lock_to_expire(const struct lock_set *set);

/* Returns when the next renewal of any held lock is due, or CLOCK_NEVER if none is. */
int64_t set_renews_at_ms(const struct lock_set *set);

/* Returns true while a renewal is under way. */
bool set_is_renewing(const struct lock_set *set);

/* For each lock that is HELD, set_watch_for_loss() calls lock_watch_for_loss(), and set_renew_now()
 * renews the lease at once. */
void set_watch_for_loss(struct lock_set *set);
void set_renew_now(struct lock_set *set);

/* Call it if a run has lost a lock or slot, before it releases the others. Acts only for --take.
 * Clears *hold_until (--hold-for), because the remaining slots are useless. If a stop or a break
 * has already recorded the run's result, sets *end so that the releases do not overwrite that
 * result. */
void set_adjust_result_after_loss(const struct lock_set *set, struct run_end *end,
                                  int64_t *hold_until);

/* Call it if a run ends before it had all its locks or slots, or before its command began. For
 * --take, that does not count as a run: sets *end so that the releases record no result, and
 * returns true. Otherwise returns false. */
bool set_omit_result_of_unstarted_run(const struct lock_set *set, struct run_end *end);

/* After the releases: returns true if one of them has recorded the run's result, or may have. */
bool set_has_result(const struct lock_set *set);

/* Begins to release all locks that are not FREE, together. If `leave_ms` is not 0, lets those that
 * are HELD expire after that time instead. By `deadline_ms` none is RELEASING any more. */
void set_release(struct lock_set *set, int64_t leave_ms, int64_t deadline_ms);

#endif
