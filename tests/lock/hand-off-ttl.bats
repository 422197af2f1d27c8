#!/usr/bin/env bats
# A hand-off gives a waiter only a claim of 2 s. Once the waiter has confirmed it, its lease has the full TTL.
# A quorum hands no lock off, but its waiters must get the same lease.
# also on: valkey quorum! cluster sentinel

load ../lib/helpers
load ../lib/queues
load ../lib/holders

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

needs_shares() { if on_quorum; then skip 'a quorum has no shares'; fi; }

# queue_acquire LABEL ARG...: starts `vlock acquire -t 5h ARG...`, and waits until it is queued for $K. Nothing renews
# its lease, so a short one stays short.
queue_acquire() {
    local before
    before=$(waiting_for "$K")
    declare -gA WAITER
    setpriv --pdeathsig KILL "$VLOCK_BIN" acquire -t 5h "${@:2}" >"out.$1" 2>"err.$1" 3>&- &
    # shellcheck disable=SC2034 # read by holders.bash
    WAITER[$1]=$!
    await_waiters "$K" $((before + 1))
}
waiting_for() { "$VLOCK_BIN" status --json "$1" | jq -e .waiting; }
await_waiters() { until_true 30 shows "$1" ".waiting == $2"; }

# has_full_leases NAME COUNT: exactly COUNT holders of NAME have nearly 5 h left. Call it after the release.
# Sets WAS_LATE if one of them was granted so long after the release that its claim may have expired before. A fence is
# the time of its grant in µs.
has_full_leases() {
    local full='[.holders[] | select(.ttl_ms > 4 * 3600000 and .ttl_ms <= 5 * 3600000)]'
    is_so "$1" "$full | length == $2"
    shows "$1" "$full | all(.fence / 1000 < $FREED_MS + 1900)" || WAS_LATE=1
}

# with_hand_off FUNCTION ARG...: calls it with a new lock ($K). A waiter that misses its claim acquires the lock in
# the usual way, which shows nothing about a hand-off. So this begins again if the machine was that slow.
with_hand_off() {
    for _ in {1..20}; do
        K=$K+ WAS_LATE=''
        without served
        "$@"
        [ -n "$WAS_LATE" ] || return 0
    done
    echo 'no waiter has got the lock by a hand-off'
    return 1
}

@test "an exclusive lock has its full TTL after a hand-off" {
    with_hand_off exclusive_lock
}

# Such a waiter confirms its claim with acquire.lua instead of confirm.lua.
@test "the lock of acquire --latest has its full TTL after a hand-off" {
    if on_quorum; then skip 'a quorum has no --latest'; fi
    with_hand_off exclusive_lock --latest
}
exclusive_lock() {
    take -t 1h "$K"
    queue_acquire W "$@" "$K"
    gives 0 release --token "$TOKEN" "$K"
    goes 0 W
    has_full_leases "$K" 1
}

# The first waiter gets the lock itself, and the second a share beside the first.
@test "each share and each slot has its full TTL after a hand-off from an exclusive holder" {
    needs_shares
    with_hand_off two_shares --shared
    with_hand_off two_shares --slots 2
}
two_shares() {
    take -t 1h "$K"
    queue_acquire A "$@" "$K"
    queue_acquire B "$@" "$K"
    gives 0 release --token "$TOKEN" "$K"
    goes 0 A B
    has_full_leases "$K" 2
}

# If the waiter kept the short lease, a third holder would get into the two slots when it ends.
@test "a slot has its full TTL after a hand-off beside another holder" {
    needs_shares
    with_hand_off slot_beside_holder
}
slot_beside_holder() {
    take -t 1h --slots 2 "$K"
    take -t 1h --slots 2 "$K"
    queue_acquire W --slots 2 "$K"
    gives 0 release --token "$TOKEN" "$K"
    goes 0 W
    has_full_leases "$K" 1
    gives 75 run -n --slots 2 "$K" -- true
}

@test "the lock that --any gets has its full TTL after a hand-off" {
    with_hand_off any_lock
}
any_lock() {
    take -t 1h "$K-busy"
    take -t 1h "$K"
    queue_acquire W --any "$K-busy,$K" --token-file "$K.token"
    gives 0 release --token "$TOKEN" "$K"
    goes 0 W
    has_full_leases "$K" 1
}

@test "all slots of --take have their full TTL after a hand-off" {
    needs_shares
    with_hand_off several_slots
}
several_slots() {
    take -t 1h "$K"
    arrive W -t 5h --slots 4 --take 3 "$K"
    await_waiters "$K" 3
    gives 0 release --token "$TOKEN" "$K"
    gets_in W
    has_full_leases "$K" 3
    leave W
}

@test "each lock of run -l has its full TTL after a hand-off, also while the run waits for the next" {
    with_hand_off several_locks
}
several_locks() {
    take -t 1h --token first "$K-a"
    take -t 1h --token second "$K-b"
    arrive W -t 5h -l "$K-a" -l "$K-b"
    await_waiters "$K-a" 1
    gives 0 release --token first "$K-a"
    await_waiters "$K-b" 1
    has_full_leases "$K-a" 1
    gives 0 release --token second "$K-b"
    gets_in W
    has_full_leases "$K-b" 1
    leave W
}
