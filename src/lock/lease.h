/* lease.h - when to renew a lease, and how long it can be trusted. Arithmetic, no I/O.
 *
 * A lease is counted from just BEFORE its request was sent, because the store cannot have started
 * it earlier. It is trusted until its time to live has passed, less a margin for clocks that drift
 * apart (1 % and 2 ms, the margin of the Redlock paper). All instants are CLOCK_BOOTTIME
 * milliseconds (clock.h).
 *
 *   asked        renew_at                     stop_at      kill_at  ends
 *     |----- TTL/3 --|---- retries until then ---|- KILL_AFTER -|-slack-|
 *                                          TERM to CMD     KILL to CMD
 *
 * The process that sends these signals may be stopped or stuck. At overdue_at, in the middle of the
 * slack, another process must act in its place. */
#ifndef VLOCK_LOCK_LEASE_H
#define VLOCK_LOCK_LEASE_H

#include <stdbool.h>
#include <stdint.h>

struct lease {
    int64_t ttl_ms;      /* what each renewal asks for; TTL_NONE: there is nothing to renew */
    int64_t renew_at_ms; /* when the next renewal is due */
    /* the current lease's length: ttl_ms, or less if it was shortened. The margins before its end
     * are fractions of this */
    int64_t span_ms;
    int64_t ends_ms; /* when the lease ends, and another client may get the lock; or CLOCK_NEVER */
    /* The time from SIGTERM to SIGKILL when the command must be stopped; 0: the default of
     * lease_kill_after_ms(). The caller sets it before lease_start(). */
    int64_t kill_after_ms;
};

/* Starts a lease of `ttl_ms`, or renews it. The store was asked at `asked_ms` and answered that
 * `left_ms` are left, which is more than `ttl_ms` after an extend. `while_alive`: the lease does
 * not expire while this process lives. */
void lease_start(struct lease *lease, int64_t ttl_ms, int64_t asked_ms, int64_t left_ms,
                 bool while_alive);

/* Call it before asking the store to set the time left to `left_ms`. That may shorten the lease, so
 * this trusts it for at most `left_ms`, even if no answer comes. Does nothing for a lease that
 * lasts as long as this process. */
void lease_shorten(struct lease *lease, int64_t now_ms, int64_t left_ms);

/* Schedules the next attempt, soon, after a renewal that failed at `now_ms`. */
void lease_schedule_retry(struct lease *lease, int64_t now_ms);

/* Returns how long a command that is being stopped has between SIGTERM and SIGKILL, in ms: the
 * lease's kill_after_ms if it is set, else a sixth of the TTL, at most 5 s. */
int64_t lease_kill_after_ms(const struct lease *lease);

/* A command whose lease cannot be renewed gets SIGTERM, and kill_after_ms later SIGKILL. Returns
 * the largest kill_after_ms that a lease of `ttl_ms` allows; less than 1 if there is none. With
 * that value, renewal begins after a third of the TTL, and can be retried until SIGTERM is sent
 * after half of the TTL. */
int64_t lease_max_kill_after_ms(int64_t ttl_ms);

/* Returns the longest store outage that a holder survives, whenever the outage begins. That is the
 * time from when a renewal is due until the command must get SIGTERM. `kill_after_ms` is the time
 * from SIGTERM to SIGKILL; 0 selects the default. */
int64_t lease_max_outage_ms(int64_t ttl_ms, int64_t kill_after_ms);

/* Returns the shortest TTL in whole seconds that survives an outage of `outage_ms` and has room for
 * `kill_after_ms`; about TTL_MAX_MS if there is none. */
int64_t lease_min_ttl_ms(int64_t outage_ms, int64_t kill_after_ms);

/* Three deadlines for a command whose lease is not renewed in time. lease_kill_at() returns the
 * time to send it SIGKILL, so that it is gone when the lease ends. lease_stop_at() returns the
 * earlier time to send SIGTERM. lease_overdue_at() returns the time, halfway between SIGKILL and
 * the end of the lease, at which another process must kill the command if we have not. All return
 * CLOCK_NEVER for a lease that does not expire. */
int64_t lease_kill_at(const struct lease *lease);
int64_t lease_stop_at(const struct lease *lease);
int64_t lease_overdue_at(const struct lease *lease);

#endif
