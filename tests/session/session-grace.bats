#!/usr/bin/env bats
# What a session tells its client while a restarted server grants no locks.
# shellcheck disable=SC2154 # asks sets ttl

load ../lib/helpers
load ../lib/session

setup_file() { start_store valkey; }

@test "a busy reply to wait has the rest of the grace period as its TTL" {
    VLOCK_RESTART_GRACE=10h session
    asks 75 busy wait -n "$K"
    ((ttl > 9 * 3600000 && ttl < 11 * 3600000))
    hangs_up 0
}
