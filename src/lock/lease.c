/* lease.c - computes when a lease is renewed, when its command must stop, and when it ends. */
#include "lock/lease.h"

#include "base/clock.h"
#include "store/store.h"

enum {
    DRIFT_MS = 2,
    MOST_KILL_AFTER_MS = 5000,
    LEAST_SLACK_MS = 2,
    MOST_SLACK_MS = 250, /* the kernel needs time to end a killed process */
    LEAST_RETRY_MS = 10,
    MOST_RETRY_MS = 1000,
    /* how often to check a lock without a TTL; equal to the renewal interval of the default TTL */
    ENDLESS_LOOK_MS = 20000
};

static int64_t clamp(int64_t value, int64_t least, int64_t most) {
    return value < least ? least : value > most ? most : value;
}

static int64_t current_lease_length_ms(const struct lease *lease) {
    return lease->span_ms ? lease->span_ms : lease->ttl_ms;
}

void lease_start(struct lease *lease, int64_t ttl_ms, int64_t asked_ms, int64_t left_ms,
                 bool while_alive) {
    /* Less than the TTL is left if `extend --replace` has shortened the lease. */
    int64_t least_ms = left_ms < ttl_ms ? left_ms : ttl_ms;

    lease->ttl_ms = ttl_ms;
    lease->span_ms = least_ms;
    if (ttl_ms == TTL_NONE) /* still check, in case the store's directory is renamed */
        lease->renew_at_ms = while_alive ? clock_after(asked_ms, ENDLESS_LOOK_MS) : CLOCK_NEVER;
    else
        lease->renew_at_ms = clock_after(asked_ms, least_ms < 3 ? 1 : least_ms / 3);
    lease->ends_ms = while_alive || left_ms == TTL_NONE
                         ? CLOCK_NEVER
                         : clock_after(asked_ms, left_ms - left_ms / 100 - DRIFT_MS);
}

void lease_schedule_retry(struct lease *lease, int64_t now_ms) {
    lease->renew_at_ms =
        clock_after(now_ms, clamp(lease->ttl_ms / 20, LEAST_RETRY_MS, MOST_RETRY_MS));
}

void lease_shorten(struct lease *lease, int64_t now_ms, int64_t left_ms) {
    struct lease most = {.ttl_ms = left_ms};

    if (lease->ends_ms == CLOCK_NEVER && lease->ttl_ms != TTL_NONE)
        return;
    lease_start(&most, left_ms, now_ms, left_ms, false);
    lease->ends_ms = clock_earlier(lease->ends_ms, most.ends_ms);
    lease->span_ms = clock_earlier(current_lease_length_ms(lease), left_ms);
}

int64_t lease_kill_after_ms(const struct lease *lease) {
    int64_t span_ms = current_lease_length_ms(lease);

    if (lease->kill_after_ms <= 0)
        return clamp(span_ms / 6, 0, MOST_KILL_AFTER_MS);
    return span_ms == lease->ttl_ms
               ? lease->kill_after_ms
               : clock_earlier(lease->kill_after_ms, lease_max_kill_after_ms(span_ms));
}

int64_t lease_max_kill_after_ms(int64_t ttl_ms) {
    struct lease lease = {0};

    if (ttl_ms == TTL_NONE)
        return TTL_MAX_MS;
    lease_start(&lease, ttl_ms, 0, ttl_ms, false);
    return lease_kill_at(&lease) - ttl_ms / 2;
}

int64_t lease_max_outage_ms(int64_t ttl_ms, int64_t kill_after_ms) {
    struct lease lease = {.kill_after_ms = kill_after_ms};

    lease_start(&lease, ttl_ms, 0, ttl_ms, false);
    return clamp(lease_stop_at(&lease) - lease.renew_at_ms, 0, ttl_ms);
}

int64_t lease_min_ttl_ms(int64_t outage_ms, int64_t kill_after_ms) {
    int64_t short_s = 0, enough_s = TTL_MAX_MS / 1000;

    while (enough_s - short_s > 1) {
        int64_t ttl_s = short_s + (enough_s - short_s) / 2;

        if (lease_max_outage_ms(ttl_s * 1000, kill_after_ms) >= outage_ms &&
            lease_max_kill_after_ms(ttl_s * 1000) >= kill_after_ms)
            enough_s = ttl_s;
        else
            short_s = ttl_s;
    }
    return enough_s * 1000;
}

int64_t lease_kill_at(const struct lease *lease) {
    if (lease->ends_ms == CLOCK_NEVER)
        return CLOCK_NEVER;
    return lease->ends_ms -
           clamp(current_lease_length_ms(lease) / 20, LEAST_SLACK_MS, MOST_SLACK_MS);
}

int64_t lease_stop_at(const struct lease *lease) {
    int64_t kill_at_ms = lease_kill_at(lease);

    return kill_at_ms == CLOCK_NEVER ? CLOCK_NEVER : kill_at_ms - lease_kill_after_ms(lease);
}

int64_t lease_overdue_at(const struct lease *lease) {
    int64_t kill_at_ms = lease_kill_at(lease);

    return kill_at_ms == CLOCK_NEVER ? CLOCK_NEVER : kill_at_ms + (lease->ends_ms - kill_at_ms) / 2;
}
