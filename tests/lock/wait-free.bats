#!/usr/bin/env bats
# For vlock wait and locked, a lock is free only when no client is queued. No command takes a pattern or a list for
# one free lock.
# also on: valkey cluster quorum

load ../lib/helpers
load ../lib/queues
load ../lib/session

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

is_free() { not "$VLOCK_BIN" locked "$K"; }

# Leaves the lock without a holder, and with the frozen waiter A.
expire_before_frozen_waiter() {
    take -t 1h "$K"
    stand A
    stop_them A
    gives 0 extend --replace --token "$TOKEN" "$K" 1ms
    until_true 30 is_free
}

@test "wait ends after the last queued run, also in a session" {
    take -t 1h "$K"
    for n in 1 2 3; do
        # After a second of hand-offs, a server leaves the lock free for a moment.
        background "$VLOCK_BIN" run -q "$K" -- sh -c 'sleep 1.1; echo >>built'
        until_true 30 wait_for_it "$K" $n
    done
    session
    tell w wait "$K"
    { hear w && [ "$status" -eq 0 ] && cp built seen; } 3>&- &
    local listener=$!
    gives 0 release --token "$TOKEN" "$K"
    gives 0 wait -w 10m "$K"
    [ "$(wc -l <built)" -eq 3 ]
    wait $listener
    [ "$(wc -l <seen)" -eq 3 ]
    hangs_up 0
}

@test "locked says yes until the last queued run has begun, also in a session" {
    take -t 1h "$K"
    local runs=()
    for n in 1 2 3 4; do
        background "$VLOCK_BIN" run -q "$K" -- sh -c 'echo >>begun; sleep 1.1'
        runs+=($!)
        until_true 30 wait_for_it "$K" $n
    done
    session
    touch begun
    gives 0 release --token "$TOKEN" "$K"
    { while asks 0 yes locked "$K"; do :; done && cp begun seen; } 3>&- &
    local asker=$!
    while "$VLOCK_BIN" locked "$K"; do :; done
    [ "$(wc -l <begun)" -eq 4 ]
    wait $asker
    [ "$(wc -l <seen)" -eq 4 ]
    for pid in "${runs[@]}"; do ends 0 "$pid"; done
    hangs_up 0
}

@test "a frozen waiter makes wait -n busy, but only delays a longer wait, and locked ignores it" {
    expire_before_frozen_waiter
    gives 75 wait -n "$K"
    says 'reserved for waiters'
    hides left 'expires in'
    session
    asks 75 busy wait -n "$K"
    asks 1 no locked "$K"
    gives 0 session <<<"last locked $K"
    [[ $output == *'last 1 no '* ]]
    tell one wait "$K"
    tell two wait -w 10m "$K"
    gives 0 wait -w 10m "$K"
    for id in one two; do
        hear $id
        [ "$status" -eq 0 ]
    done
    gives 1 locked "$K"
    hangs_up 0
    go_on A
    ends 0 "${WAITER[A]}"
}

@test "wait waits for the grace period of a restarted server" {
    [ "$(store_of_this_file)" = valkey ] || skip 'needs a server of its own'
    own_server
    VLOCK_RESTART_GRACE=10m gives 75 wait -n "$K"
    says 'grace period'
    VLOCK_RESTART_GRACE=10m session
    asks 75 busy wait -n "$K"
    hangs_up 0
    VLOCK_RESTART_GRACE=4s gives 0 wait -w 10m "$K"
    VLOCK_RESTART_GRACE=4s gives 0 run -n "$K" -- true
}

@test "a name with a * or a comma is refused with the right form until the store has seen it" {
    local commands=(wait 'wait -n' 'pause --for 1h' resume 'break --yes' 'forget --yes')
    [ "$(store_of_this_file)" = quorum ] || commands+=('stop --yes')
    session
    for name in "$K-*" "$K,b"; do
        for command in "${commands[@]}"; do
            # shellcheck disable=SC2086 # words
            gives 64 $command -q "$name"
            says 'no lock has this name'
            [ "$(wc -l <<<"$stderr")" -eq 1 ]
        done
        asks 64 usage wait "$name"
        gives 0 run "$name" -- true
        asks 0 free wait "$name"
        for command in "${commands[@]}"; do
            # shellcheck disable=SC2086 # words
            gives 0 $command -q "$name"
            [ -z "$stderr" ]
        done
    done
    hangs_up 0
    gives 64 pause --for 1h "$K*"
    says "--match 'PATTERN'"
    gives 0 pause --for 1h --match "$K*"
    gives 64 wait "$K*"
    says "vlock list --names 'PATTERN'"
}

@test "an unknown plain name is not refused, and locked answers no for any unknown name" {
    local commands=(wait resume 'break --yes' 'forget --yes' 'pause --for 1h')
    for command in "${commands[@]}"; do
        # shellcheck disable=SC2086 # words
        gives 0 $command "$K"
    done
    gives 1 locked "$K-*"
}

@test "wait and locked ask only a few times a second, whether the lock has a holder or a frozen waiter" {
    [ "$(store_of_this_file)" = valkey ] || skip 'needs a server of its own'
    own_server
    take -t 1h "$K-held"
    expire_before_frozen_waiter
    for row in "1 locked $K" "0 wait $K"; do
        cli config resetstat
        # shellcheck disable=SC2086 # words
        gives $row
        (($(questions) <= 30)) # the waiter gets 3 s
    done
    cli config resetstat
    gives_in_time 75 wait -w 1s "$K-held"
    (($(questions) <= 30))
    says 'held by'
    go_on A
    ends 0 "${WAITER[A]}"
}
