#!/usr/bin/env bats
# A wait ends as busy only if the store says so at its end. Otherwise it is 69, which -E 0 does not hide.

load ../lib/helpers
load ../lib/queues
load ../lib/holders
load ../lib/session

setup_file() { export SERVER=valkey STORE=valkey; }

# asks_for LABEL ARG...: starts vlock, and returns once it has heard that the lock is held. A slow
# machine may let the wait end first, so the callers try again with a longer one.
asks_for() {
    declare -gA PID
    setpriv --pdeathsig KILL "$VLOCK_BIN" -vv "${@:2}" >"out.$1" 2>"err.$1" 3>&- &
    PID[$1]=$!
    until_true 30 has_heard "$1"
}
has_heard() { (($(grep -c '< \(acquire\|peek\): verdict' "err.$1") >= 1)) || is_over "${PID[$1]}"; }

# in_time FUNCTION: calls it with a -w that is longer each time, until its fault has come in time.
in_time() {
    local wait
    for wait in 3 12 50; do
        LATE=''
        "$1" $wait
        [ -n "$LATE" ] || return 0
    done
    return 1
}
# is_late WAIT: less than a second and a half of it may be left.
is_late() { ((${EPOCHREALTIME/./} - STARTED > ($1 * 1000 - 1500) * 1000)) && LATE=1; }

all_end_with_69() { # WAIT
    local label
    is_late "$1" || :
    for label in "${!PID[@]}"; do
        if [ -n "$LATE" ]; then
            wait "${PID[$label]}" || :
        else
            ends 69 "${PID[$label]}" || { cat "err.$label" && return 1; }
        fi
    done
    PID=()
}

# everybody_waits WAIT: each kind of wait for $K. The session's are `acquire` and `wait`.
everybody_waits() {
    STARTED=${EPOCHREALTIME/./}
    session
    tell acquire acquire -w "$1" "$K"
    tell wait wait -w "$1" "$K"
    asks_for run run -w "$1" -E 0 "$K" touch ran
    asks_for several run -w "$1" -E 0 -l "a-$K" -l "$K" -- touch ran
    asks_for acquire acquire -w "$1" -E 0 "$K"
    asks_for wait wait -w "$1" -E 0 "$K"
}

session_says() { # STATUS
    hear acquire
    [ -n "$LATE" ] || [ "$status" = "$1" ]
    hear wait
    [ -n "$LATE" ] || [ "$status" = "$1" ]
    exec {TO}>&- {FROM}<&-
    wait "$SESSION" || :
}

frozen_meanwhile() {
    own_server
    take -t 10m "$K"
    everybody_waits "$1"
    # Without -v a wait has no reason of its own to ask again.
    setpriv --pdeathsig KILL "$VLOCK_BIN" run -q -w "$1" -E 0 "$K" touch ran 2>err.quiet 3>&- &
    PID[quiet]=$!
    until_true 30 eval "wait_for_it $K 5 || is_late $1"
    freeze "$SERVER_PID"
    all_end_with_69 "$1"
    kill -CONT "$SERVER_PID"
    session_says 69
    [ ! -e ran ]
}

@test "a wait that ends while the server is silent is 69, in every command" { in_time frozen_meanwhile; }

handed_off() {
    start_replicated --replicas 1
    use_rig
    for name in run several acquire session; do take -t 10m --token first "$K-$name"; done
    export VLOCK_MIN_REPLICAS=1
    STARTED=${EPOCHREALTIME/./}
    session
    tell acquire acquire -w "$1" "$K-session"
    asks_for run run -w "$1" -E 0 "$K-run" touch ran
    asks_for several run -w "$1" -E 0 -l "$K-several" -l "z-$K" -- touch ran
    asks_for acquire acquire -w "$1" -E 0 "$K-acquire"
    until_true 30 eval "wait_for_it $K-session 1 || is_late $1"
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

@test "a lock that is handed off while a replica is missing is 69, not busy" { in_time handed_off; }

# The snapshot has the run's first lock, which the run has released since to wait for a pause of the second.
own_grant_returns() {
    own_server
    take -t 10m "$K"
    STARTED=${EPOCHREALTIME/./}
    asks_for run run -t 10m -w "$1" -E 0 -l "a-$K" -l "$K" -- touch ran
    until_true 30 eval "wait_for_it $K 1 || is_late $1"
    cli save
    gives 0 release --token "$TOKEN" --pause 1h "$K"
    until_true 30 eval "is_free a-$K || is_late $1"
    stop_server
    start_again
    until_true 30 eval "shows $K .paused || is_late $1"
    "$VLOCK_BIN" resume "$K" || is_late "$1"
    all_end_with_69 "$1"
    [ -n "$LATE" ] || has err.run 'the store still has an earlier request of this command'
    [ ! -e ran ]
    stop_server
}

@test "a wait behind the run's own grant, which a snapshot has brought back, is 69, not busy" {
    in_time own_grant_returns
}

stop_unanswered() {
    own_server
    take -t 10m "$K"
    STARTED=${EPOCHREALTIME/./}
    asks_for stop stop --yes -w "$1" "$K"
    until_true 30 eval "has err.stop stopping: || is_late $1"
    freeze "$SERVER_PID"
    all_end_with_69 "$1"
}

@test "a stop whose server falls silent is 69" { in_time stop_unanswered; }

@test "a wait behind a holder is still busy, and counts as one skip" {
    own_server
    take -t 10m "$K"
    gives_in_time 75 run -q -w 1.2 "$K" true
    server_settles
    [ "$("$VLOCK_BIN" status --json "$K" | jq .skips)" = 1 ]
}
