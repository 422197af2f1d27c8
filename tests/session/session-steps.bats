#!/usr/bin/env bats
# A session ends the steps of a token before it releases the lock, and serves other requests meanwhile.
# also on: valkey quorum!

load ../lib/helpers
load ../lib/recipes
load ../lib/session

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

# start_step OPTION...: starts a step ($STEP) that runs until ./held is removed, and queues a second job.
start_step() {
    witness work
    rm -f log asked
    touch hold-step
    setpriv --pdeathsig KILL "$VLOCK_BIN" run -q --owned "$@" "$K" -- ./work step 2>step.err 3>&- {TO}>&- &
    STEP=$!
    until_true 30 test -e held
    setpriv --pdeathsig KILL "$VLOCK_BIN" run -q "$K" -- ./work next 3>&- {TO}>&- &
    NEXT=$!
    until_true 30 has_waiter "$K"
}

step_ends_first() {
    until_true 30 test -e asked
    has_waiter "$K"
    rm held
    ends 79 "$STEP"
    ends 0 "$NEXT"
    logged "work step under $K" "work next under $K"
}

@test "a release waits for the step of a token file or of a chosen token, and the token can be used again" {
    session
    for option in --token-file=token --token=mine --token=mine; do
        asks 0 acquired acquire -t 1h "$option" "$K"
        start_step "$option"
        tell r release "$K"
        until_true 30 test -e asked
        asks 0 yes owned "$K"
        step_ends_first
        hear r
        [ "$word" = released ]
    done
    hangs_up 0
}

@test "a cancel waits for the step of a token that --tokens has shown" {
    session --json --tokens
    tell a acquire -t 1h "$K"
    read -r _ <&"$FROM"
    read -r answer <&"$FROM"
    start_step --token "$(jq -r .token <<<"$answer")"
    tell c cancel a
    step_ends_first
    read -r answer <&"$FROM"
    jq -e '.id == "c" and .word == "cancelled"' <<<"$answer"
    hangs_up 0
}

# bats test_tags=asan
@test "at the end of its input, a session waits for the step, even for longer than its reply timeout" {
    session --reply-timeout 2s --connect-timeout 1s
    asks 0 acquired acquire -t 1h --token-file token "$K"
    start_step --token-file token
    exec {TO}>&-
    until_true 30 test -e asked
    pause 4
    step_ends_first
    ends 0 "$SESSION"
    [ ! -e token ]
}

@test "after vlock stop, the release of a session leaves the lock blocked until the step has ended" {
    ! on_quorum || skip 'a quorum refuses stop'
    session
    asks 0 acquired acquire -t 1h --token-file token "$K"
    start_step --token-file token --kill-after 10m
    gives 75 stop -w 0 --yes "$K"
    hear '!lost'
    tell r release "$K"
    asks 0 yes locked "$K"
    step_ends_first
    hear r
    [ "$word" = lost ]
    hangs_up 0
}

@test "a session that releases thousands of locks at once still waits for a step" {
    ! on_quorum || skip 'one store shows this'
    session
    asks 0 acquired acquire -t 1h --token mine "$K"
    seq 1500 | sed "s/.*/& acquire -t 1h --token mine $K-&/" >&"$TO"
    [ "$(head -n 1500 <&"$FROM" | grep -c ' 0 acquired ')" = 1500 ]
    start_step --token mine
    { seq 1500 | sed "s/.*/& release $K-&/" && echo "last release $K"; } >&"$TO"
    [ "$(head -n 1500 <&"$FROM" | grep -c ' 0 released ')" = 1500 ]
    step_ends_first
    hear last
    hangs_up 0
}

@test "after a second signal, a session releases its lock without waiting for the step" {
    session
    asks 0 acquired acquire -t 1h --token-file token "$K"
    start_step --token-file token --kill-after 10m
    kill -TERM "$SESSION"
    hear '!ending'
    tell r release "$K"
    until_true 30 test -e asked
    signal_until_over() { is_over "$SESSION" || { kill -TERM "$SESSION" && false; }; } # a quick one is a duplicate
    until_true 10 signal_until_over
    ends 143 "$SESSION"
    ends 0 "$NEXT"
    rm -f held
    ends 79 "$STEP"
}
