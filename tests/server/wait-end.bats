#!/usr/bin/env bats
# A wait that times out reports "busy" only if the store confirms that at the end. Otherwise it exits with 69
# (unreachable), even with -E 0.

load ../lib/helpers
load ../lib/queues
load ../lib/holders
load ../lib/session

setup_file() { export SERVER=valkey STORE=valkey; }

# start_waiter LABEL ARG...: starts vlock ARG..., and returns after its first reply. On a slow machine its -w may
# end first, so callers retry with a longer one.
start_waiter() {
    declare -gA PID
    setpriv --pdeathsig KILL "$VLOCK_BIN" -vv "${@:2}" >"out.$1" 2>"err.$1" 3>&- &
    PID[$1]=$!
    until_true 30 got_reply_or_exited "$1"
}
got_reply_or_exited() { (($(grep -c '< \(acquire\|peek\): verdict' "err.$1") >= 1)) || is_over "${PID[$1]}"; }

# retry_with_longer_wait FUNCTION: calls FUNCTION with increasing -w values, until it injects its fault before the
# wait ends.
retry_with_longer_wait() {
    local wait
    for wait in 3 12 50; do
        LATE=''
        "$1" $wait
        [ -n "$LATE" ] || return 0
    done
    return 1
}
# wait_nearly_over WAIT: succeeds and sets LATE if less than 1.5 s of the WAIT seconds may be left.
wait_nearly_over() { ((${EPOCHREALTIME/./} - STARTED > ($1 * 1000 - 1500) * 1000)) && LATE=1; }

all_end_with_69() { # WAIT
    local label
    wait_nearly_over "$1" || :
    for label in "${!PID[@]}"; do
        if [ -n "$LATE" ]; then
            wait "${PID[$label]}" || :
        else
            ends 69 "${PID[$label]}" || { cat "err.$label" && return 1; }
        fi
    done
    PID=()
}

# start_all_kinds_of_waiter WAIT: starts run, run -l, acquire, wait and two session requests for $K, all with -w
# WAIT.
start_all_kinds_of_waiter() {
    STARTED=${EPOCHREALTIME/./}
    session
    tell acquire acquire -w "$1" "$K"
    tell wait wait -w "$1" "$K"
    start_waiter run run -w "$1" -E 0 "$K" touch ran
    start_waiter several run -w "$1" -E 0 -l "a-$K" -l "$K" -- touch ran
    start_waiter acquire acquire -t 60 -w "$1" -E 1 "$K"
    start_waiter wait wait -w "$1" -E 0 "$K"
}

session_replies_with() { # STATUS
    hear acquire
    [ -n "$LATE" ] || [ "$status" = "$1" ]
    hear wait
    [ -n "$LATE" ] || [ "$status" = "$1" ]
    exec {TO}>&- {FROM}<&-
    wait "$SESSION" || :
}

freeze_server_during_wait() {
    own_server
    take -t 10m "$K"
    start_all_kinds_of_waiter "$1"
    # Also test without -v, where a waiter sends no requests for progress messages.
    setpriv --pdeathsig KILL "$VLOCK_BIN" run -q -w "$1" -E 0 "$K" touch ran 2>err.quiet 3>&- &
    PID[quiet]=$!
    until_true 30 eval "wait_for_it $K 5 || wait_nearly_over $1"
    freeze "$SERVER_PID"
    all_end_with_69 "$1"
    kill -CONT "$SERVER_PID"
    session_replies_with 69
    [ ! -e ran ]
}

@test "every command exits with 69 if its wait ends while the server is not responding" {
    retry_with_longer_wait freeze_server_during_wait
}

hand_off_without_replica() {
    start_replicated --replicas 1
    use_rig
    for name in run several acquire session; do take -t 10m --token first "$K-$name"; done
    export VLOCK_MIN_REPLICAS=1
    STARTED=${EPOCHREALTIME/./}
    session
    tell acquire acquire -w "$1" "$K-session"
    start_waiter run run -w "$1" -E 0 "$K-run" touch ran
    start_waiter several run -w "$1" -E 0 -l "$K-several" -l "z-$K" -- touch ran
    start_waiter acquire acquire -t 60 -w "$1" -E 1 "$K-acquire"
    until_true 30 eval "wait_for_it $K-session 1 || wait_nearly_over $1"
    rig kill "$(rig replicas)"
    for name in run several acquire session; do gives 0 release --token first "$K-$name"; done
    all_end_with_69 "$1"
    hear acquire
    [ -n "$LATE" ] || [ "$status" = 69 ]
    [ -n "$LATE" ] || [ "$(grep -l 'vlock: .*replicas .*acknowledge' err.* | wc -l)" = 3 ]
    exec {TO}>&- {FROM}<&-
    wait "$SESSION" || :
    unset VLOCK_MIN_REPLICAS
    stop_rig
    [ ! -e ran ]
}

@test "a waiter that is handed the lock while a required replica is down exits with 69, not 75" {
    retry_with_longer_wait hand_off_without_replica
}

# The run releases its first lock to wait for a pause of the second. A restart then restores the first from a
# snapshot.
restore_own_grant_from_snapshot() {
    own_server
    take -t 10m "$K"
    STARTED=${EPOCHREALTIME/./}
    start_waiter run run -t 10m -w "$1" -E 0 -l "a-$K" -l "$K" -- touch ran
    until_true 30 eval "wait_for_it $K 1 || wait_nearly_over $1"
    cli save
    gives 0 release --token "$TOKEN" --pause 1h "$K"
    until_true 30 eval "is_free a-$K || wait_nearly_over $1"
    stop_server
    start_again
    until_true 30 eval "shows $K .paused || wait_nearly_over $1"
    "$VLOCK_BIN" resume "$K" || wait_nearly_over "$1"
    all_end_with_69 "$1"
    [ -n "$LATE" ] || has err.run 'the store still has an earlier request of this command'
    [ ! -e ran ]
    stop_server
}

@test "a run blocked by its own old grant, restored from a snapshot, exits with 69, not 75" {
    retry_with_longer_wait restore_own_grant_from_snapshot
}

freeze_server_during_stop() {
    own_server
    take -t 10m "$K"
    STARTED=${EPOCHREALTIME/./}
    start_waiter stop stop --yes -w "$1" "$K"
    until_true 30 eval "has err.stop stopping: || wait_nearly_over $1"
    freeze "$SERVER_PID"
    all_end_with_69 "$1"
}

@test "vlock stop exits with 69 if the server stops responding" {
    retry_with_longer_wait freeze_server_during_stop
}

@test "a wait that times out behind a real holder exits with 75, and counts as one skip" {
    own_server
    take -t 10m "$K"
    gives_in_time 75 run -q -w 1.2 "$K" true
    server_settles
    [ "$("$VLOCK_BIN" status --json "$K" | jq .skips)" = 1 ]
}
