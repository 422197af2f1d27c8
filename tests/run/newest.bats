#!/usr/bin/env bats
# The newest run wins: --serial, --latest by start time, and how a --preempt run waits for the holder that it stops.
# also on: valkey! cluster sentinel dragonfly
# shellcheck disable=SC2016 # an inner shell expands the quoted code

load ../lib/helpers
load ../lib/queues
load ../lib/holders

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

@test "a run with a smaller --serial is superseded and told both numbers, but one with an equal or no serial runs" {
    gives 0 run --serial 12 --log log "$K" true
    for how in run 'run -n' 'run --preempt' 'acquire -t 10m' 'acquire -t 10m -n'; do
        # shellcheck disable=SC2046,SC2086 # split into words on purpose
        gives 75 $how --serial 11 "$K" $([[ $how == acquire* ]] || echo true)
        says superseded 'serial is 12, and this one 11'
    done
    gives 9 run --serial 0 -E 9 --json --log log "$K" true
    jq -e '.superseded and .serial == 0 and .greater_serial == 12' <<<"$stderr"
    jq -se 'map([.outcome, .serial, .greater_serial]) == [["done", 12, null], ["superseded", 0, 12]]' log
    gives 0 run --serial 12 "$K" true
    gives 0 run --latest "$K" true
    gives 75 run --serial 11 "$K" true
    gives 0 run --serial 9007199254740992 "$K" true
    gives 75 run --serial 9007199254740991 "$K" true
    says 'serial is 9007199254740992, and this one 9007199254740991'
}

# bats test_tags=same
@test "a serial is a number from 0 to 2^53" {
    for serial in 9007199254740993 -1 1.5 v7 ''; do refused 'in --serial' run --serial="$serial" "$K" true; done
}

@test "a smaller serial is superseded even if it starts later or uses --preempt" {
    enter holder --preempt --serial 5 "$K"
    gives 75 run --preempt --serial 4 "$K" true
    line_up nine --serial 9 "$K"
    gives 75 run --serial 8 "$K" true
    leave holder nine
    served_are holder nine
}

# hand_off_to_frozen LABEL OPTION...: hands $K to a frozen waiter, and prolongs its claim. That lasts only 2 s, so
# this begins again with another lock if the machine was slower.
hand_off_to_frozen() {
    for _ in {1..20}; do
        K=$K+
        take -t 1h "$K"
        line_up "$@" "$K"
        stop_them "$1"
        gives 0 release --token "$TOKEN" "$K"
        [ "$(cli pexpire "$K" 3600000)" = 0 ] || return 0
        go_on "$1"
        leave "$1"
        rm served
    done
    return 1
}

# bats test_tags=same,server
@test "a smaller serial is superseded by a waiter that has been handed the lock, and has not confirmed it yet" {
    on_server || skip 'prolongs the claim with PEXPIRE'
    hand_off_to_frozen five --serial 5
    arrive four --serial 4 "$K"
    goes 75 four
    has err.four superseded
    go_on five
    leave five
    served_are five
}

# bats test_tags=same,server
@test "a --latest run that an outage has delayed is superseded by a run that started after it" {
    on_server || skip 'a directory is never away'
    start_server valkey
    export VLOCK_URL=unix://$SOCK
    VLOCK_URL=unix://$PWD/away arrive old --latest -w 10m "$K"
    until_true 20 has err.old waiting
    gives 0 run --latest "$K" true
    ln -s "$SOCK" away
    goes 75 old
    has err.old 'began later'
}

@test "a --preempt run that has stopped the holder keeps waiting for the lock after -w ends" {
    for wait in 1 8 64; do
        K=$K+
        without served err.new
        STUBBORN=1 enter old --preempt -t 1h --kill-after 10m "$K"
        arrive new --preempt -w ${wait}s "$K"
        # vlock prints its first 'waiting' line after two seconds.
        until_true 20 eval 'has err.new waiting || is_over "${WAITER[new]}"'
        ((wait < 2)) || pause $wait
        is_over "${WAITER[new]}" || break
        goes 69 new # the store did not answer in that time
        rm hold.old
        wait "${WAITER[old]}" || :
    done
    until_true 20 has err.old 'stopping the command'
    rm hold.old
    goes 79 old
    gets_in new
    leave new
}

@test "a --preempt run gives up at the end of -w if the stopped holder has -t none" {
    STUBBORN=1 enter old --preempt -t none --kill-after 10m "$K"
    waits_out 75 run --preempt "$K" true
    rm hold.old
    goes 79 old
}

@test "a run whose command cannot start stops no holder, and supersedes no waiter" {
    enter holder --preempt "$K"
    line_up waiter --latest "$K"
    gives 127 run --preempt --serial 9 "$K" ./missing
    says "cannot run './missing'"
    gives 127 run --preempt -E 0 "$K" no-such-program
    gives 126 run --preempt "$K" /
    leave holder waiter
    gives 127 run --preempt "$K" ./missing
    is_so "$K" '.last_run.outcome == "not-started" and .skips == 0'
    enter holder2 "$K"
    line_up waiter2 --serial 1 "$K"
    gives 127 run --serial 9 "$K" ./missing
    gives 127 run --latest "$K" ./missing
    leave holder2 waiter2
    gives 127 run --serial 9 "$K" ./missing
    gives 127 run -n --serial 9 "$K" ./missing
    gives 0 run --serial 1 "$K" true
}

@test "runs with an equal serial all run in order, and a greater one supersedes them all" {
    enter a1 --preempt --serial 1 "$K"
    for label in a2 a3 a4; do line_up $label --preempt --serial 1 "$K"; done
    for label in a1 a2 a3; do gets_in $label; leave $label; done
    gets_in a4
    for label in b1 b2 b3; do line_up $label --serial 2 "$K"; done
    line_up plain "$K"
    gives 0 run -q -E 0 --serial 1 "$K" echo ran
    says superseded 'vlock forget'
    arrive c --serial 3 "$K"
    goes 75 b1 b2 b3
    leave a4 plain c
    served_are a1 a2 a3 a4 plain c
}

@test "a --serial run that is superseded by a --latest run warns, even with -q" {
    enter holder "$K"
    line_up build -q -E 0 --serial 6 "$K"
    arrive later --latest "$K"
    goes 0 build
    has err.build superseded
    leave holder later
}

@test "--reenter exits with 79 if its token has lost a lock with a serial, whether the lock is now free or busy" {
    take -t 1h --serial 5 "$K"
    VLOCK_TOKEN=$TOKEN gives 0 run --reenter "$K" true
    gives 0 break --yes "$K"
    VLOCK_TOKEN=$TOKEN gives 79 run --reenter "$K" echo ran
    prints ''
    enter newer --serial 6 "$K"
    for how in --wait=1h -nE0; do VLOCK_TOKEN=$TOKEN gives 79 run --reenter $how "$K" true; done
    leave newer
    VLOCK_TOKEN_FILE=never-written gives 79 run --reenter "$K" true
    gives 0 run --reenter "$K" true
}
