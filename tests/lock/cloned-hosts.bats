#!/usr/bin/env bats
# What vlock says about hosts that are restored from a snapshot, or that share their name.
# also on: valkey
# shellcheck disable=SC2016 # an inner shell expands the quoted code

load ../lib/helpers

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

@test "a run whose lease has expired on the server, but not by its own clock, is told of that cause" {
    [ "$(store_of_this_file)" = valkey ] || skip 'needs the socket of the one server'
    for row in '-n/locked $K' '-s/locked $K' '-n/run $K true' '-n/acquire $K'; do
        gives 79 run -t 1h "${row%/*}" "$K" -- sh -c 'kill -STOP $PPID; valkey-cli -s "$0" pexpireat "$K" 1
            env -u VLOCK_TOKEN -u VLOCK_HELD "$VLOCK_BIN" '"${row#*/}"'; kill -CONT $PPID; sleep 1000' "$SOCK"
        says 'or the lease expired'
        [[ $stderr != *evicted* ]] || says "this host's clock stood still"
    done
}

@test "a holder in another container, with the same host name and PID, is not declared to be the caller" {
    container=(unshare -pf --kill-child --mount-proc sh -c)
    "${container[@]}" true || skip 'this needs namespaces'
    entrypoint='"$VLOCK_BIN" run -w 3 "$K" -- sh -c "until [ -e go ]; do sleep 0.05; done"; exit'
    background "${container[@]}" "$entrypoint"
    until_true 30 "$VLOCK_BIN" locked "$K"
    observe "${container[@]}" "$entrypoint"
    [ "$status" -eq 75 ]
    hides --token-file
    touch go
    ends 0 $!
    # This holder is process 1, like the waiter's shell, so vlock cannot tell them apart.
    background "${container[@]}" ": >began; until [ -e held ]; do sleep 0.05; done; $entrypoint"
    until_true 30 test -e began
    observe "${container[@]}" '"$VLOCK_BIN" acquire -t 1h "$K"; : >held'
    ends 75 $!
    has err 'unless it is in another container'
}
